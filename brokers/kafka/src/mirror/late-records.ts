/** Reads what the source of a promoted topic has and the topic lacks. */
import { readSkippingTrimmed } from '@robustmq/broker-common/internal/log';
import { nextOffset, readHeader, type Topic } from '@robustmq/core';
import { isControl, isTransactional } from '@robustmq/core/internal/batch';
import type { MirrorHead } from '@robustmq/core/internal/shard';
import type { SourceClient } from './client/source-client.ts';
import { inTime, type MirrorContext } from './context.ts';
import { contradicts, lastBatchOf, type Obstacle } from './fetched-batches.ts';
import { hiddenBatches } from './hidden-batches.ts';
import { readSource } from './read-source.ts';
import type { Route, SourceView } from './source-view.ts';

const READ_TIMEOUT_MS = 10_000;

export interface LatePage {
  /** Written after the promotion, or aborted by it. */
  readonly batches: readonly Uint8Array[];
  readonly next: number;
  /** Offsets that may have been late, and that the source has already deleted. */
  readonly deleted: number;
  /** A batch that cannot be read, and may be late. The page then has no others. */
  readonly damage: Obstacle | undefined;
}

/** Includes partitions that were added later. Undefined if the source no longer shows the topic that was copied. */
export function routesOfPromoted(view: SourceView, { name: topic, promoted }: Topic): Route[] | undefined {
  const listed = view.topics.get(topic);
  if (promoted?.clusterId !== view.clusterId || listed === undefined) return undefined;
  const { topicId, partitions } = listed;
  if (promoted.topicId !== '' && promoted.topicId !== topicId) return undefined;
  return partitions.map(({ partitionIndex: partition, leaderId: leader, leaderEpoch }) => ({
    topic,
    topicId,
    partition,
    leader,
    leaderEpoch,
  }));
}

export type PromotedHead = MirrorHead & { readonly end: number };

/** Reads the aborted transactions from the log if the head lacks them, as it does after a restore. */
export async function completeHead(
  { storage, clock, signal }: MirrorContext,
  topic: Topic,
  index: number,
  head: MirrorHead = {},
): Promise<PromotedHead> {
  const { end = topic.promoted?.ends[index] ?? 0 } = head;
  if (head.aborted !== undefined || end === 0) return { ...head, end };
  const reading = readSkippingTrimmed(storage.shard(topic, index), end, { maxBytes: 1, isolation: 'stable', signal });
  const aborted = (await inTime(clock, READ_TIMEOUT_MS, 'the shard', reading)).aborted.filter(
    ({ first, last }) => first < end && last >= end,
  );
  return { ...head, end, aborted: aborted.sort((a, b) => a.first - b.first) };
}

/** Why offsets no longer tell which records are late, if the last one below `end` differs between the two sides. */
export async function findDivergence(
  { storage, clock, signal }: MirrorContext,
  client: SourceClient,
  topic: Topic,
  route: Route,
  end: number,
): Promise<string | undefined> {
  if (end === 0) return undefined;
  const ours = await inTime(
    clock,
    READ_TIMEOUT_MS,
    'the shard',
    lastBatchOf(storage.shard(topic, route.partition), end),
  );
  const theirs = ours && (await readSource({ client, signal, mayOmit: () => true }, route, end - 1)).batches[0];
  // after `end`, each side has its own records
  if (
    ours === undefined ||
    theirs === undefined ||
    readHeader(ours).baseOffset >= end ||
    !(await contradicts(ours, theirs))
  )
    return undefined;
  return `the source has replaced copied records below offset ${end} of partition ${route.partition}, so its late records cannot be found. Read and resend them yourself`;
}

/** The first offset at the source that may be late, and has not been copied. */
export function lateFrom({ lateEnd, aborted, end = 0 }: MirrorHead): number {
  return lateEnd ?? aborted?.[0]?.first ?? end;
}

export async function readLate(
  options: { readonly client: SourceClient; readonly signal: AbortSignal; readonly isCommitted: boolean },
  route: Route,
  { end = 0, aborted = [] }: MirrorHead,
  from: number,
): Promise<LatePage> {
  const read = await readSource({ ...options, mayOmit: () => true }, route, from);
  const hidden = options.isCommitted ? hiddenBatches(read) : new Set();
  const abortedFrom = new Map(aborted.map(({ producerId, first }) => [producerId, first]));
  const batches = read.batches.filter((batch) => {
    const header = readHeader(batch);
    if (isControl(header) || header.recordCount === 0 || hidden.has(batch)) return false;
    return nextOffset(header) > ((isTransactional(header) ? abortedFrom.get(header.producerId) : undefined) ?? end);
  });
  const { logStart = 0, next, damage } = read;
  // nothing tells any more whether the source committed these
  const undecided = Math.max(0, Math.min(logStart, end) - from);
  // each aborted transaction gets a marker at the source too
  return { batches, next, damage, deleted: undecided + Math.max(0, logStart - Math.max(from, end + aborted.length)) };
}
