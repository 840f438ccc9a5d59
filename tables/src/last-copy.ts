/** Lets a table catch up before its topic is deleted. */
import { StorageError, sleep, type Topic } from '@robustmq/core';
import { NO_TABLE, tableSettingsOf } from '@robustmq/core/internal';
import { withRestMissed } from './accounting.ts';
import { type LogEnds, readLogEnds, totalLag } from './backlog.ts';
import type { TableContext } from './context.ts';
import { keyOf, type ShardRanges } from './table-row.ts';
import { sourceOf, type TableKey, type Writers } from './writers.ts';

/** Shorter than the 30 s after which Kafka's clients give up on a request. */
const STALL_TIMEOUT_MS = 20_000;
/** A backfill's commit can store files for this long before the lag falls. */
const COMMIT_TIMEOUT_MS = 600_000;
const POLL_INTERVAL_MS = 100;

/** Call it while appends to the topic are fenced. */
export async function deleteWhenCopied(
  context: TableContext,
  writers: Writers,
  topic: Topic,
  remove: () => Promise<void>,
): Promise<void> {
  const table = { topicId: topic.id, store: tableSettingsOf(topic.settings)?.to ?? NO_TABLE };
  const readEnds = (): Promise<LogEnds> => readLogEnds(context, context.storage.topicById(topic.id) ?? topic);
  let ends = await readEnds();
  if (ends.failure !== undefined || lagOf(context, table, ends) > 0) {
    await catchUp(context, writers, table, ends);
    // a node that was not fenced may have appended more
    ends = await readEnds();
    if (lagOf(context, table, ends) > 0)
      await context.rows.update(keyOf(table), (row) => ({ ...row, rangesAtDeletion: rangesOf(ends) }));
  }
  await remove();
  await recordRest(context, topic, table, ends);
}

function rangesOf({ offsets }: LogEnds): ShardRanges {
  return Array.from(offsets, (each) => (each === undefined ? null : [each.logStart, each.committed]));
}

export function lagOf({ rows }: TableContext, table: TableKey, ends: LogEnds): number {
  const head = rows.head(keyOf(table));
  return totalLag(ends, head === undefined || head.isDropping ? {} : head.next);
}

/**
 * This node copies even if another one writes the table. That is safe, and needs nothing from the other node.
 * It gives up if the table has stopped advancing, or the topic no longer writes to it.
 */
async function catchUp(context: TableContext, writers: Writers, table: TableKey, target: LogEnds): Promise<void> {
  const { storage, clock, signal } = context;
  const writer = writers.writerOf(table);
  let [ends, lastLag, advancedAt] = [target, -1, 0];
  let [lastActivity, activeAt] = [writer.activity, 0];
  while (!signal.aborted) {
    const source = sourceOf(storage, table);
    if (source === undefined) return;
    if (ends.failure !== undefined) ends = await readLogEnds(context, source.topic, ends);
    const lag = lagOf(context, table, ends);
    if (lag === 0 && ends.failure === undefined && !writer.isPublishing) return;
    const [now, { activity }] = [clock.monotonic(), writer];
    if (lag !== lastLag) [lastLag, advancedAt, activeAt] = [lag, now, now];
    if (activity && activity !== lastActivity) [lastActivity, activeAt] = [activity, now];
    if (now - activeAt >= STALL_TIMEOUT_MS || now - advancedAt >= COMMIT_TIMEOUT_MS) return;
    if (lag > 0) writer.copyNow(source);
    await sleep(context, POLL_INTERVAL_MS);
  }
  throw new StorageError(
    'CLOSED',
    'the topic was not deleted, because the node stopped before its table had caught up',
  );
}

/** Never rejects, since the topic has been deleted. */
async function recordRest(
  { rows, counters, logger }: TableContext,
  topic: Topic,
  table: TableKey,
  ends: LogEnds,
): Promise<void> {
  const key = keyOf(table);
  const head = rows.head(key) ?? { next: {}, missed: 0 };
  const missed = withRestMissed(head, rangesOf(ends)).missed - head.missed;
  if (missed === 0 && ends.failure === undefined) return;
  counters.missed.value += missed;
  logger.warn({ topic: topic.name, missed, err: ends.failure }, 'the topic was deleted before its table had caught up');
  await rows
    .update(key, (row) => ({ ...withRestMissed(row, rangesOf(ends)), rangesAtDeletion: undefined }))
    .catch((err: unknown) => logger.warn({ topic: topic.name, err }, 'the missed offsets cannot be recorded'));
}
