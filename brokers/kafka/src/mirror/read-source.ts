import { StorageError } from '@robustmq/core';
import { ERRORS } from '../error-codes.ts';
import { checkErrorCode, sourceUnavailable } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';
import { batchesOfResponse, type Obstacle } from './fetched-batches.ts';
import { listOffsets, type Route } from './source-view.ts';

export const READ_BYTES = 1_048_576;
const FETCH_WAIT_MS = 500;
/** A source answers without records while it throttles the client, or loads them from an archive. */
const MAX_EMPTY_FETCHES = 60;

export interface SourceRead {
  readonly batches: readonly Uint8Array[];
  readonly next: number;
  /** Set if the source has deleted the offset. */
  readonly logStart?: number;
  /** Set if a damaged batch was omitted. */
  readonly damage?: Obstacle | undefined;
  readonly aborted?: readonly { readonly producerId: number; readonly firstOffset: number }[];
}

interface ReadOptions {
  readonly client: SourceClient;
  readonly signal: AbortSignal;
  readonly isCommitted?: boolean;
  /** Whether to read a damaged batch as a hole. By default it fails with BATCH_INVALID. */
  mayOmit?(damage: Obstacle): boolean;
}

/** Reads one partition, apart from the fetchers. `next` is `from` only at the end of what can be read. */
export async function readSource(options: ReadOptions, route: Route, from: number): Promise<SourceRead> {
  const { client, signal, isCommitted = false } = options;
  const { topic, topicId, partition, leader } = route;
  const action = `read ${topic}/${partition} at offset ${from}`;
  const topics = [{ topic, topicId, partitions: [{ partition, fetchOffset: from, partitionMaxBytes: READ_BYTES }] }];
  const request = { maxWaitMs: FETCH_WAIT_MS, minBytes: 1, isolationLevel: Number(isCommitted), topics };
  for (let attempt = 0; attempt < MAX_EMPTY_FETCHES; attempt++) {
    const response = await client.fetch(leader, request, signal);
    checkErrorCode(response.errorCode, action);
    const fetched = response.responses[0]?.partitions[0];
    if (fetched === undefined) continue;
    if (fetched.errorCode === ERRORS.OFFSET_OUT_OF_RANGE) {
      const logStart = await offsetAtSource(client, route, 'start');
      if (logStart > from) return { batches: [], next: logStart, logStart };
    }
    checkErrorCode(fetched.errorCode, action);
    const { batches, end, damage } = await batchesOfResponse(fetched.records ?? new Uint8Array(), from, fetched);
    if (damage !== undefined && !options.mayOmit?.(damage))
      throw new StorageError('BATCH_INVALID', `${topic}/${partition} has ${damage.what} at offset ${from}`);
    const limit = isCommitted ? fetched.lastStableOffset : fetched.highWatermark;
    if (end > from || (limit >= 0 && from >= limit))
      return { batches, next: end, damage, aborted: fetched.abortedTransactions ?? [] };
  }
  throw sourceUnavailable(`the source could not ${action}: it keeps answering without records`);
}

export async function offsetAtSource(
  client: SourceClient,
  route: Route,
  which: 'start' | 'stable' | 'end',
): Promise<number> {
  return (await listOffsets(client, [{ ...route, leaderEpoch: -1 }], which))(route);
}
