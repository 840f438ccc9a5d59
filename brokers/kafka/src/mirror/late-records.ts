/** Reads what the source of a promoted topic has and the topic lacks. */
import type { Topic } from '@robustmq/core';
import { isControl, isTransactional, nextOffset, readHeader } from '@robustmq/core/batch';
import type { MirrorHead } from '@robustmq/core/internal';
import type { SourceClient } from './client/source-client.ts';
import { hiddenBatches } from './hidden-batches.ts';
import { readSource } from './read-source.ts';
import type { Route, SourceView } from './source-view.ts';

export interface LatePage {
  /** Written after the promotion, or aborted by it. */
  readonly batches: readonly Uint8Array[];
  readonly next: number;
  /** Late offsets that the source has already deleted. */
  readonly deleted: number;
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
  const read = await readSource(options, route, from);
  const hidden = options.isCommitted ? hiddenBatches(read) : new Set();
  const abortedFrom = new Map(aborted.map(({ producerId, first }) => [producerId, first]));
  const batches = read.batches.filter((batch) => {
    const header = readHeader(batch);
    if (isControl(header) || header.recordCount === 0 || hidden.has(batch)) return false;
    return nextOffset(header) > ((isTransactional(header) ? abortedFrom.get(header.producerId) : undefined) ?? end);
  });
  // each aborted transaction gets a marker at the source too
  return {
    batches,
    next: read.next,
    deleted: Math.max(0, (read.logStart ?? 0) - Math.max(from, end + aborted.length)),
  };
}
