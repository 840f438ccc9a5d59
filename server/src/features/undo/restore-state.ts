/** Restores a topic's schemas, and the positions of its Kafka groups. */
import { Schemas } from '@robustmq/broker-common';
import { internalRegistry, restoreSchemas } from '@robustmq/broker-common/internal';
import { isPositionIn, restorePositions } from '@robustmq/broker-kafka/internal/mirror';
import { isStorageError, type Topic } from '@robustmq/core';
import { type FoundTopic, savedRecords, savedRows } from '@robustmq/core/internal/snapshot';
import type { AdminContext } from '../../admin/context.ts';
import { pluralize } from '../cost/format.ts';

const MAX_NAMED = 10;

/** @returns sentences about the result */
export async function restoreState(
  context: AdminContext,
  from: FoundTopic,
  to: Topic,
  isDryRun: boolean,
): Promise<string[]> {
  const { clock, services } = context;
  const { saved } = from;
  const notes: string[] = [];
  const rows = await savedRows(from, 'schema/');
  const registry = rows.size > 0 && internalRegistry(await services.get(Schemas).registry());
  const subjects = registry ? await restoreSchemas(registry, rows, { ...saved, internal: false }, isDryRun) : [];
  for (const [subject, why] of [...subjects].slice(0, MAX_NAMED))
    notes.push(
      why ? `Not restored: schemas of ${subject}, because ${why}.` : `With the deleted schemas of ${subject}.`,
    );
  const positions = await savedRecords(from, '__groups', (key) => isPositionIn(saved.id, key), clock);
  try {
    const groups = await restorePositions(positions, to, { storage: context.storage(), clock, isDryRun });
    const names = [...groups.slice(0, MAX_NAMED), ...(groups.length > MAX_NAMED ? ['...'] : [])].join(', ');
    if (groups.length > 0) notes.push(`With the positions of ${pluralize(groups.length, 'Kafka group')}: ${names}.`);
  } catch (error) {
    if (!isStorageError(error, 'NOT_SUPPORTED')) throw error;
    notes.push(`Not restored: the positions of Kafka groups, because ${error.message}.`);
  }
  return notes;
}
