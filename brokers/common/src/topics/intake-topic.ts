import { type Clock, isStorageError, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { restoredEndsOf } from '@robustmq/core/internal/topics';
import { retryUntil } from '../retry-until.ts';
import { NO_MQTT_NAME } from './name-claims.ts';

/**
 * Marks the intake topic (the `later.topic` setting). All its records from {@link intakeStartOf} on were validated.
 */
export const INTAKE_ANNOTATION = 'later.intake';
const STARTS_ANNOTATION = 'later.intake-from';

const TIMEOUT_MS = 10_000;

/**
 * The error for writing to the intake topic, which accepts only validated records from Kafka producers. `undefined` for
 * any other topic.
 */
export function intakeRefusal({ name, annotations }: Topic): StorageError | undefined {
  if (annotations?.[INTAKE_ANNOTATION] === undefined) return undefined;
  return new StorageError('TOPIC_INVALID', `${name} takes only the delayed messages of Kafka producers`, {
    hint: 'Name the topic that the message is for',
  });
}

export function intakeStartOf({ annotations }: Topic, shard: number): number {
  return JSON.parse(annotations?.[STARTS_ANNOTATION] ?? '[]')[shard] ?? 0;
}

/**
 * Creates the topic to which Kafka producers send delayed messages, or marks an existing one. It must be empty, because
 * the targets of older records were never authorized. Records from an archive are skipped, since it does not say which
 * of them were delivered or cancelled.
 * @throws TOPIC_INVALID, META_UNAVAILABLE
 */
export async function openIntake(
  { storage, clock }: { readonly storage: StorageAdapter; readonly clock: Clock },
  name: string,
): Promise<void> {
  const overrides = { annotations: { [INTAKE_ANNOTATION]: 'true' }, cleanup: 'delete' } as const;
  const initial = { ...overrides, annotations: { ...overrides.annotations, ...NO_MQTT_NAME } };
  await retryUntil(clock, clock.monotonic() + TIMEOUT_MS, async () => {
    try {
      const topic = storage.topic(name) ?? (await storage.createTopic(name, { overrides: initial }));
      if (topic.annotations?.[INTAKE_ANNOTATION] !== undefined) return;
      const ends = await Promise.all(storage.shards(topic).map((shard) => shard.offsets()));
      const starts = restoredEndsOf(topic);
      const annotations = {
        ...overrides.annotations,
        ...(starts.length > 0 && { [STARTS_ANNOTATION]: JSON.stringify(starts) }),
      };
      if (ends.every((offsets, shard) => lagFrom(starts[shard] ?? 0, { ...offsets, logStart: 0 }) === 0))
        await storage.alterTopic(name, { ...overrides, annotations });
      else if (storage.topic(name)?.annotations?.[INTAKE_ANNOTATION] === undefined)
        throw new StorageError('TOPIC_INVALID', `later.topic names ${name}, which has other records`, {
          hint: 'Name a topic that does not exist yet',
        });
    } catch (cause) {
      // another node is doing the same
      if (!isStorageError(cause, 'TOPIC_EXISTS', 'META_GUARD_FAILED')) throw cause;
      throw new StorageError('META_UNAVAILABLE', `${name} is being changed`, { cause });
    }
  });
}
