/** Keeps the segments that backups have left to a store, when their topic is about to lose those records. */

import { type KnownRetention, knownRetentions, readKeep } from '../../chain/backed-up.ts';
import { firstAppendAt, type SegmentRow } from '../../chain/chain.ts';
import { readReferences, referencePut } from '../../chain/references.ts';
import type { Put } from '../../meta/put-all.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import type { Topic } from '../../topic.ts';
import type { ShardEnvironment } from '../environment.ts';
import type { LogView } from '../log-view.ts';
import { rowsPastRetention } from './pinned.ts';

/**
 * Call it before the rows leave the chain. Those that expire under the retention that a backup knows are not kept.
 * @param wall the time by which the rows have expired, since the deletion clock can step back
 */
export async function keepInLog(
  log: LogView,
  rows: readonly SegmentRow[],
  wall: number = deletionTime(log.environment.clock),
): Promise<void> {
  const { environment, topic, index } = log;
  // an offset, because the chain may have been read again or trimmed by the time that the retentions are known
  const expiredTo = ({ retention }: KnownRetention): number =>
    Math.max(log.logStart, rowsPastRetention(log, retention, wall).at(-1)?.end ?? 0);
  const withShards = new Map(rows.map((row) => [row, index]));
  const { logStart } = log;
  // without an undo, the head does not say when an earlier removal ends
  const hasEarlier = rows.some(({ base }) => base < logStart) && (await environment.keepTime.refresh()) > 0;
  const puts = await keptRows(
    environment,
    topic,
    withShards,
    environment.clock.wall(),
    expiredTo,
    hasEarlier ? logStart : 0,
  );
  // guarded, so that a former owner cannot renew what its successor has kept
  await log.store.putAll(puts);
}

/** Backups copy a compacted topic, so the results of its passes are not kept in turn. */
export async function keepBeforeCompaction(log: LogView, rows: readonly SegmentRow[]): Promise<void> {
  const { meta, clock, engines } = log.environment;
  if (!rows.some(({ instance }) => engines.get(instance)?.engine.shelf)) return;
  const from = (await knownRetentions(meta, log.topic.id, deletionTime(clock))).at(-1)?.from;
  if (from === undefined) return;
  const sources = (await readReferences(meta)).flatMap(({ reference: { topicId, shard, row, kept } }) =>
    topicId === log.topic.id && shard === log.index && kept && kept.since >= from ? row : [],
  );
  const isResult = (row: SegmentRow) =>
    row.compacted && sources.some(({ base, end }) => base < row.end && end > row.base);
  await keepInLog(
    log,
    rows.filter((row) => !isResult(row)),
  );
}

/**
 * The references for those segments that backups need.
 * @param rows with the index of their shard. @param lostAt the wall time at which the topic loses them
 */
export async function keptRows(
  { meta, clock, engines, shortage }: ShardEnvironment,
  { id: topicId, name }: Pick<Topic, 'id' | 'name'>,
  rows: ReadonlyMap<SegmentRow, number>,
  lostAt: number,
  expiredTo = (_known: KnownRetention): number => 0,
  removedTo = 0,
): Promise<Put[]> {
  const inStores = [...rows].filter(([{ state, bytes, instance }]) => {
    const mayKeep = engines.get(instance)?.engine.shelf !== undefined && !shortage.isStoreFull(instance);
    return mayKeep && state === 'SEALED' && bytes > 0;
  });
  if (inStores.length === 0) return [];
  const since = Math.floor(lostAt);
  const known = await knownRetentions(meta, topicId, deletionTime(clock));
  const kept = { name, since, until: since + ((await readKeep(meta))?.keepMs ?? 0) };
  const needs = known.map((one) => ({ until: one.until ?? Infinity, from: expiredTo(one) }));
  return inStores
    .filter(([row]) => needs.some(({ until, from }) => firstAppendAt(row) <= until && row.end > from))
    .map(([row, shard]) => referencePut({ topicId, shard, row, kept, ...(row.base < removedTo && { removedTo }) }));
}
