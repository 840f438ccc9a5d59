/** Keeps the segments that backups have left to a store, when their topic is about to lose those records. */
import type { Topic } from '../../adapter.ts';
import { type KnownRetention, knownRetentions, readKeep } from '../../chain/backed-up.ts';
import { firstAppendAt, type SegmentRow } from '../../chain/chain.ts';
import { readReferences, referencePut } from '../../chain/references.ts';
import { putAll } from '../../meta/put-all.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import type { ShardEnvironment } from '../environment.ts';
import type { LogView } from '../log-view.ts';
import { rowsPastRetention } from './pinned.ts';

/**
 * Call it before the rows leave the chain. Those that expire under the retention that a backup knows are not kept.
 * @param wall the time by which the rows have expired, since the deletion clock can step back
 */
export function keepInLog(
  log: LogView,
  rows: readonly SegmentRow[],
  wall: number = deletionTime(log.environment.clock),
): Promise<void> {
  const { environment, topic, index } = log;
  // an offset, because the chain may have been read again or trimmed by the time that the retentions are known
  const expiredTo = ({ retention }: KnownRetention): number =>
    Math.max(log.logStart, rowsPastRetention(log, retention, wall).at(-1)?.end ?? 0);
  return keep(environment, topic, new Map(rows.map((row) => [row, index])), expiredTo);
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

/** @param rows with the index of their shard */
export async function keep(
  { meta, random, clock, engines, shortage }: ShardEnvironment,
  { id: topicId, name }: Pick<Topic, 'id' | 'name'>,
  rows: ReadonlyMap<SegmentRow, number>,
  expiredTo = (_known: KnownRetention): number => 0,
): Promise<void> {
  const inStores = [...rows].filter(([{ state, bytes, instance }]) => {
    const mayKeep = engines.get(instance)?.engine.shelf !== undefined && !shortage.isStoreFull(instance);
    return mayKeep && state === 'SEALED' && bytes > 0;
  });
  if (inStores.length === 0) return;
  const since = Math.floor(clock.wall());
  const known = await knownRetentions(meta, topicId, deletionTime(clock));
  const kept = { name, since, until: since + ((await readKeep(meta))?.keepMs ?? 0) };
  const needs = known.map((one) => ({ until: one.until ?? Infinity, from: expiredTo(one) }));
  const puts = inStores
    .filter(([row]) => needs.some(({ until, from }) => firstAppendAt(row) <= until && row.end > from))
    .map(([row, shard]) => referencePut({ topicId, shard, row, kept }));
  await putAll({ meta, random }, puts);
}
