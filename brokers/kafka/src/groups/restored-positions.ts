/** Gives a restored topic the positions that groups had in its original. */
import { SEPARATOR } from '@robustmq/broker-common/internal/state';
import { type Clock, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';
import { LocalGroups } from '../mirror/local-groups.ts';
import { splitIntoSteps } from './offset-commit.ts';
import { readRecord } from './records.ts';

const TIMEOUT_MS = 10_000;

/** Whether this key of `__groups` is that of a committed offset in the topic, also under a filtered name. */
export function isPositionIn(topicId: string, key: string): boolean {
  const [letter, , part = ''] = key.split(SEPARATOR);
  return letter === 'o' && part.startsWith(topicId);
}

/**
 * Stores them as a mirror does, which works while the group has members.
 * @param saved the records for which {@link isPositionIn} is true
 * @returns the groups that have got them, and those that `skipsActive` has left out because they have members
 * @throws NOT_SUPPORTED without a Kafka broker on this node
 */
export async function restorePositions(
  saved: ReadonlyMap<string, Uint8Array>,
  { id, name }: Topic,
  options: {
    readonly storage: StorageAdapter;
    readonly clock: Clock;
    readonly isDryRun: boolean;
    readonly skipsActive: boolean;
  },
): Promise<Record<'restored' | 'active', string[]>> {
  const positions = [...saved].flatMap(([key, value]) => {
    const record = readRecord({ key, value });
    if (record.kind !== 'offset' || record.committed === null) return [];
    const { group, topicId, partition, committed } = record;
    const { offset, metadata } = committed;
    return { group, topicId: id + topicId.slice(id.length), topic: name, partition, offset, metadata, leaderEpoch: -1 };
  });
  const byGroup = Map.groupBy(positions, ({ group }) => group);
  const groups = new LocalGroups({ ...options, config: { timeoutMs: TIMEOUT_MS } });
  const active: string[] = [];
  for (const group of options.skipsActive ? byGroup.keys() : []) if (await groups.hasMembers(group)) active.push(group);
  for (const group of active) byGroup.delete(group);
  for (const [group, own] of options.isDryRun ? [] : byGroup)
    for (const offsets of splitIntoSteps(
      group,
      own.map(({ group: _, ...offset }) => offset),
    )) {
      const error = (await groups.store(group, { offsets })).find(
        (one) => one !== 'NONE' && one !== 'UNKNOWN_MEMBER_ID',
      );
      if (error !== undefined)
        throw new StorageError('NOT_SUPPORTED', `the group ${group} refused its positions: ${error}`);
    }
  return { restored: [...byGroup.keys()], active };
}
