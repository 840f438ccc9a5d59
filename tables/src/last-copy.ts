/** Lets a table catch up before its topic is deleted. */
import { StorageError, type Topic } from '@robustmq/core';
import { errorMessage, sleep } from '@robustmq/core/internal/runtime';
import { tableSettingsOf } from '@robustmq/core/internal/settings';
import { withOldGaps, withRestMissed } from './accounting.ts';
import { hasBlockedRecords, type LogEnds, readLogEnds, totalLag } from './backlog.ts';
import type { TableContext } from './context.ts';
import { keyOf, type ShardRanges } from './table-row.ts';
import type { TopicFence } from './topic-fence.ts';
import { sourceOf, type TableKey, type Writers } from './writers.ts';

/** Shorter than the 30 s after which Kafka's clients give up on a request. */
const STALL_TIMEOUT_MS = 20_000;
/** A backfill's commit can store files for this long before the lag falls. */
const COMMIT_TIMEOUT_MS = 600_000;
const POLL_INTERVAL_MS = 100;
/** The ends move if a transaction commits, and without limit if a node was not fenced. */
const MAX_PASSES = 3;

/** @throws BACKPRESSURE if the table cannot catch up */
export async function deleteWhenCopied(
  context: TableContext,
  writers: Writers,
  fence: TopicFence,
  topic: Topic,
  remove: () => Promise<void>,
): Promise<void> {
  const store = tableSettingsOf(topic.settings)?.to;
  const readEnds = (): Promise<LogEnds> => readLogEnds(context, context.storage.topicById(topic.id) ?? topic);
  const finish = async (tables: readonly TableKey[], ends: LogEnds): Promise<void> => {
    for (const table of tables)
      if (missedAt(context, table, ends) > 0)
        await context.rows.update(keyOf(table), (row) => ({
          ...withOldGaps(row, ends),
          rangesAtDeletion: rangesOf(ends),
        }));
    await remove();
    for (const table of tables) await recordRest(context, topic, table, ends);
  };
  if (store === undefined) {
    const stopped = [...context.rows.headsByTopic(topic.name)].filter(
      (head) => head.topicId === topic.id && !head.isDropping,
    );
    return await (stopped.length === 0 ? remove() : fence.during(topic, async () => finish(stopped, await readEnds())));
  }
  const table = { topicId: topic.id, store };
  // producers continue until the table has shown that it can catch up
  await catchUp(context, writers, table, await readEnds(), 'stable');
  await fence.during(topic, async () => {
    let ends = await readEnds();
    for (let passes = 0; passes < MAX_PASSES && (await obstacleOf(context, topic, table, ends)); passes++) {
      await catchUp(context, writers, table, ends, 'committed');
      ends = await readEnds();
    }
    await finish([table], ends);
  });
}

/** Why a deletion could cost the table committed records. */
async function obstacleOf(
  context: TableContext,
  topic: Topic,
  table: TableKey,
  ends: LogEnds,
): Promise<string | undefined> {
  if (ends.failure !== undefined) return errorMessage(ends.failure);
  const lag = lagOf(context, table, ends);
  if (lag > 0) return `it lacks ${lag} offsets`;
  return await hasBlockedRecords(context, topic, ends).then(
    (isBlocked) => (isBlocked ? 'committed records wait behind an open transaction' : undefined),
    errorMessage,
  );
}

function missedAt({ rows }: TableContext, table: TableKey, ends: LogEnds): number {
  const head = rows.head(keyOf(table)) ?? { next: {}, missed: 0 };
  return withRestMissed(withOldGaps(head, ends), rangesOf(ends)).missed - head.missed;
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
 * It returns early if the topic no longer writes to the table.
 */
async function catchUp(
  context: TableContext,
  writers: Writers,
  table: TableKey,
  target: LogEnds,
  extent: 'stable' | 'committed',
): Promise<void> {
  const { storage, clock, signal } = context;
  const writer = writers.writerOf(table);
  let [ends, lastLag, advancedAt] = [target, -1, 0];
  let [lastActivity, activeAt] = [writer.activity, 0];
  while (!signal.aborted) {
    const source = sourceOf(storage, table);
    if (source === undefined) return;
    if (ends.failure !== undefined) ends = await readLogEnds(context, source.topic, ends);
    const lag = lagOf(context, table, ends);
    const isDone = extent === 'stable' && lag === 0 && ends.failure === undefined;
    const obstacle = isDone ? undefined : await obstacleOf(context, source.topic, table, ends);
    if (obstacle === undefined && !writer.isPublishing) return;
    const [now, { activity }] = [clock.monotonic(), writer];
    if (lag !== lastLag) [lastLag, advancedAt, activeAt] = [lag, now, now];
    if (activity && activity !== lastActivity) [lastActivity, activeAt] = [activity, now];
    if (now - activeAt >= STALL_TIMEOUT_MS || now - advancedAt >= COMMIT_TIMEOUT_MS) {
      if (obstacle === undefined) return;
      const { name } = source.topic;
      throw new StorageError(
        'BACKPRESSURE',
        `topic ${name} was not deleted, because its table cannot catch up: ${obstacle}${writer.problem ? `; ${writer.problem}` : ''}`,
        {
          hint: `Try again later. To give up those rows, first run: robust-server topic alter ${name} --table-to none`,
        },
      );
    }
    if (lag > 0) writer.copyNow(source);
    // the open transaction may have ended
    else if (obstacle !== undefined && ends.failure === undefined) ends = await readLogEnds(context, source.topic);
    await sleep(context, POLL_INTERVAL_MS);
  }
  throw new StorageError(
    'CLOSED',
    'the topic was not deleted, because the node stopped before its table had caught up',
  );
}

/** Never rejects, since the topic has been deleted. */
async function recordRest(context: TableContext, topic: Topic, table: TableKey, ends: LogEnds): Promise<void> {
  const { rows, counters, logger } = context;
  const missed = missedAt(context, table, ends);
  if (missed === 0 && ends.failure === undefined) return;
  counters.missed.value += missed;
  logger.warn({ topic: topic.name, missed, err: ends.failure }, 'the topic was deleted before its table had caught up');
  await rows
    .update(keyOf(table), (row) => ({
      ...withRestMissed(withOldGaps(row, ends), rangesOf(ends)),
      rangesAtDeletion: undefined,
    }))
    .catch((err: unknown) => logger.warn({ topic: topic.name, err }, 'the missed offsets cannot be recorded'));
}
