/**
 * Compares where partitions start and end. The source may be in use, so each offset of the copy must lie between the
 * source's offsets from before and after it was read.
 */
import type { ShardOffsets, Topic } from '@robustmq/core';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import { followsLogStart } from '@robustmq/core/internal/topics';
import type { SourceClient } from '../client/source-client.ts';
import type { Finding } from '../findings.ts';
import { listOffsets, type Route } from '../source-view.ts';
import type { Partition } from './partition.ts';

export type Bounds = Pick<ShardOffsets, 'logStart' | 'lastStable' | 'committed' | 'keptFrom'>;
/** @throws why the partition's bounds are not known */
export type BoundsOf = (partition: Partition) => Bounds;

export async function boundsAtSource(client: SourceClient, partitions: readonly Partition[]): Promise<BoundsOf> {
  const routes = new Map<Partition, Route>();
  await Promise.allSettled(partitions.map(async (one) => routes.set(one, one.route)));
  const all = [...routes.values()];
  const [startOf, endOf] = await Promise.all([listOffsets(client, all, 'start'), listOffsets(client, all, 'end')]);
  // after the end, or a new record would look like an open transaction
  const stableOf = await listOffsets(client, all, 'stable');
  return (partition) => {
    const route = routes.get(partition) ?? partition.route;
    return { logStart: startOf(route), lastStable: Math.min(stableOf(route), endOf(route)), committed: endOf(route) };
  };
}

export async function hasReached(partition: Partition, ours: Bounds, theirs: Bounds): Promise<boolean> {
  return (
    ours.committed >= theirs.committed &&
    // the mirror has yet to follow an undo
    !(ours.keptFrom !== undefined && ours.logStart > theirs.logStart) &&
    Math.max(ours.lastStable, theirs.logStart) >= theirs.lastStable &&
    (ours.logStart >= theirs.logStart ||
      keepsHistory(partition.topic) ||
      (await partition.readerBelow(theirs.logStart)) !== undefined)
  );
}

export async function compareStarts(
  partition: Partition,
  before: Bounds,
  ours: Bounds,
  after: Bounds,
): Promise<Finding[]> {
  const missing = await partition.firstRecord('source', after.logStart, Math.min(ours.logStart, after.committed));
  if (missing !== undefined) {
    const why = partition.topic.mirror?.hasOwnRetention ? ". The topic's own retention has deleted them" : '';
    const what = `lacks offsets ${missing} to ${ours.logStart - 1}, which the source has${why}. To copy them again, delete the topic here`;
    return [partition.finding('different', missing, what)];
  }
  const to = Math.min(before.logStart, ours.committed);
  if (ours.logStart >= to) return [];
  const what = `keeps offsets ${ours.logStart} to ${to - 1}, which the source has deleted`;
  if (keepsHistory(partition.topic)) return [partition.finding('note', ours.logStart, what)];
  const reader = await partition.readerBelow(to);
  if (reader !== undefined) return [partition.finding('note', ours.logStart, `${what}, for ${reader}`)];
  const kept = await partition.firstRecord('copy', ours.logStart, to);
  return kept === undefined ? [] : [partition.finding('different', kept, what)];
}

/** The ranges that an operator has skipped, for as long as the source has them. */
export async function compareSkipped(partition: Partition): Promise<Finding[]> {
  const findings: Finding[] = [];
  // a damaged batch cannot be read
  for (const { shard, from, to } of partition.topic.mirror?.skipped ?? [])
    if (shard === partition.index && (await partition.firstRecord('source', from, to).catch(() => from)) !== undefined)
      findings.push(partition.finding('different', from, `lacks offsets ${from} to ${to - 1}, which were skipped`));
  return findings;
}

/** @param isFinal nothing is copied afterwards, so whatever the source has not finished would be lost */
export function compareEnds(
  partition: Partition,
  before: Bounds,
  ours: Bounds,
  after: Bounds,
  isFinal: boolean,
): Finding[] {
  const { committed: end } = ours;
  if (end < before.committed || end > after.committed)
    return [
      partition.finding(
        'different',
        Math.min(end, after.committed),
        `ends at offset ${end} here, but at ${after.committed} at the source`,
      ),
    ];
  if (isFinal && after.committed > before.committed)
    return [partition.finding('different', end, 'is still written at the source. Stop its producers', 'clients')];
  const open = (kind: Finding['kind'], offset: number, where: string): Finding[] => [
    partition.finding(kind, offset, `has an open transaction from offset ${offset} ${where}`, 'transactions'),
  ];
  if (Math.max(ours.lastStable, before.logStart) < before.lastStable)
    return open('different', ours.lastStable, 'here, which the source has ended');
  if (after.lastStable >= before.committed) return [];
  if (isFinal)
    return open('different', after.lastStable, 'at the source. Let its producer end it, or wait until it times out');
  if (ours.lastStable > after.lastStable) return open('different', after.lastStable, 'only at the source');
  return open('note', after.lastStable, 'on both sides');
}

/** A table holds back the records that it has not taken, and a promotion deletes nothing. */
function keepsHistory(topic: Topic): boolean {
  return (
    !followsLogStart(topic) || topic.mirror?.state === 'promoting' || tableSettingsOf(topic.settings) !== undefined
  );
}
