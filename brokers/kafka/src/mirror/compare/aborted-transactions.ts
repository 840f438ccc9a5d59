import { readHeader, type Topic } from '@robustmq/core';
import { endingOf, isControl } from '@robustmq/core/internal/batch';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import type { MirrorContext } from '../context.ts';
import type { Finding } from '../findings.ts';
import { completeHead } from '../late-records.ts';
import { type ComparedLog, Cursor } from './log-cursor.ts';
import { logOf } from './partition.ts';

const TIMEOUT_MS = 10_000;
const SHARDS_AT_ONCE = 8;
const MAX_LISTED = 5;
const MARGIN_OFFSETS = 100;

interface Aborted {
  readonly topic: Topic;
  readonly index: number;
  readonly producerId: number;
  readonly first: number;
  /** Of its first batch. */
  timestamp: number;
  /** The other partitions in which its producer has committed since. */
  readonly commits: Set<string>;
}

/**
 * Lists the transactions that a promotion has aborted. Partitions are copied independently, so the same transaction's
 * commit marker may have reached another of these topics' partitions.
 */
export async function abortedTransactions(context: MirrorContext, topics: readonly Topic[]): Promise<Finding[]> {
  const all: Aborted[] = [];
  const ends: { readonly topic: Topic; readonly index: number; readonly end: number }[] = [];
  for (const topic of topics)
    for (const [index, head] of (await context.mirrors.headsOf(topic)).entries()) {
      const { aborted = [], end } = await completeHead(context, topic, index, head);
      ends.push({ topic, index, end });
      for (const one of aborted) all.push({ ...one, topic, index, timestamp: 0, commits: new Set() });
    }
  if (all.length === 0) return [];
  const done = new AbortController();
  const search = findCommits({ ...context, signal: done.signal }, all, ends);
  const isComplete = await settlesWithin(context.clock, TIMEOUT_MS, search).catch(() => false);
  done.abort();
  return all.map(({ topic, index, producerId, first, commits }) => {
    const listed = [...commits].sort().slice(0, MAX_LISTED).join(', ') + (commits.size > MAX_LISTED ? ' and more' : '');
    const unchecked = isComplete ? '' : '. It may be split: not all partitions could be searched for its commit';
    const split =
      commits.size > 0 ? `. It is probably split: its producer has since committed in ${listed}` : unchecked;
    const message = `partition ${index} has aborted the open transaction of producer ${producerId} from offset ${first}${split}`;
    return {
      check: 'transactions',
      kind: 'different',
      topic: topic.name,
      at: { shard: index, offset: first },
      message,
    };
  });
}

async function findCommits(
  context: MirrorContext,
  all: readonly Aborted[],
  ends: readonly { readonly topic: Topic; readonly index: number; readonly end: number }[],
): Promise<void> {
  const { storage, clock } = context;
  const pace = new Pace(clock);
  const logAt = (topic: Topic, index: number): ComparedLog =>
    logOf(storage.shard(topic, index), { ...context, timeoutMs: TIMEOUT_MS });
  let since = Number.POSITIVE_INFINITY;
  for (const one of all) {
    const [batch] = (await logAt(one.topic, one.index).read(one.first, false)).batches;
    const timestamp = batch === undefined ? 0 : readHeader(batch).maxTimestamp;
    one.timestamp = timestamp > clock.wall() ? 0 : Math.max(timestamp, 0);
    since = Math.min(since, one.timestamp);
  }
  const byProducer = Map.groupBy(all, ({ producerId }) => producerId);
  const search = async ({ topic, index, end }: (typeof ends)[number]): Promise<void> => {
    const cursor = new Cursor(logAt(topic, index), 0);
    // the time index may pass over markers, so the search starts a little earlier
    const { offset = end } = (await storage.shard(topic, index).offsetForTimestamp(since)) ?? {};
    for (let at = Math.max(0, Math.min(offset, end) - MARGIN_OFFSETS); at < end; at = cursor.endOfPiece(at)) {
      const batch = await cursor.batchAt(at);
      await pace.step();
      if (batch === undefined || !isControl(readHeader(batch)) || endingOf(batch, 0) !== 'commit') continue;
      const { producerId, maxTimestamp } = readHeader(batch);
      for (const one of byProducer.get(producerId) ?? [])
        if (maxTimestamp >= one.timestamp && (one.topic !== topic || one.index !== index))
          one.commits.add(`${topic.name}/${index}`);
    }
  };
  await pace.map(ends, search, SHARDS_AT_ONCE);
}
