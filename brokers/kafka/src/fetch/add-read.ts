/** Adds a partition's read to a round of a Fetch request. */
import { forEachBatch, type Isolation, type Shard, type ShardRead } from '@robustmq/core';
import type { Allocate } from '@robustmq/core/internal/engine';
import { readRecent } from '@robustmq/core/internal/shard';
import type { RequestContext } from '../api/api.ts';
import type { Services } from '../services.ts';
import { checkKnownEpochs } from './fetch-epochs.ts';
import { mustRespond, type PartitionFetch } from './partition-fetch.ts';

/** Copying 4 KiB counts as one step. */
export const STEP_BYTES_LOG = 12;
/** Up to this many offsets count as records, which saves an ordinary fetch from reading its batch headers. */
const MAX_UNCOUNTED_OFFSETS = 100_000;

export interface ReadRound {
  readonly context: RequestContext;
  /** The byte limit. The first batch of the response may exceed it. */
  readonly limit: number;
  /** After this time no further read from a store starts, provided that something was read. */
  readonly until: number;
  readonly isolation: Isolation;
  /** The bytes that earlier rounds have added to the response. */
  readonly earlier: number;
  readonly allocate: Allocate;
  /** The bytes read, which count against the limit. */
  read: number;
  /** The bytes left after filtering. */
  kept: number;
  /** The partitions that memory could not serve. */
  readonly near: PartitionFetch[];
  readonly archived: PartitionFetch[];
}

/** How much a round may still read. It shrinks when other fetches read while this one pauses. */
export function bytesLeft({ context, limit, earlier, read, kept }: ReadRound): number {
  return Math.min(limit - read, context.services.output.allowance(earlier + kept));
}

/** @returns false if the partition must be read from its store */
export function readFromMemory(
  context: RequestContext,
  one: PartitionFetch,
  shard: Shard,
  round: ReadRound,
  share: number = Number.POSITIVE_INFINITY,
): boolean {
  if (one.filtered !== undefined) return false;
  const maxBytes = Math.min(one.asked.partitionMaxBytes - one.bytes, share, bytesLeft(round));
  const read = readRecent(shard, one.from, maxBytes, round.isolation, round.allocate);
  if (read === undefined || !checkKnownEpochs(one, shard, read.offsets)) return false;
  one.isLate = false;
  one.isInMemory = true;
  if (!mustRespond(one) && fits(read, round)) addRead(context, one, shard, round, read, read);
  return true;
}

/** The memory for a read from a store. A filter copies what it keeps, so its reads would only drain the pool. */
export function allocatorFor({ filtered }: PartitionFetch, { output }: Services): Allocate | undefined {
  return filtered === undefined ? output.allocate : undefined;
}

export function fits({ bytes }: ShardRead, { limit, read, earlier }: ReadRound): boolean {
  return bytes <= limit - read || earlier + read === 0;
}

/** The last argument is what the response gets of the read. */
export function addRead(
  context: RequestContext,
  one: PartitionFetch,
  shard: Shard,
  round: ReadRound,
  read: ShardRead,
  { chunks, aborted, bytes }: Pick<ShardRead, 'chunks' | 'aborted' | 'bytes'>,
): void {
  context.fetches.served(shard, one.asked.currentLeaderEpoch, read.offsets.epoch);
  for (const chunk of chunks) context.buffers.adopt(chunk);
  one.chunks = one.chunks.length === 0 ? chunks : one.chunks.concat(chunks);
  if (aborted.length > 0) one.aborted = [...one.aborted, ...aborted];
  context.countRecords(
    read.next - one.from <= MAX_UNCOUNTED_OFFSETS ? read.next - one.from : recordsIn(read, one.from),
  );
  one.from = read.next;
  one.bytes += bytes;
  round.read += read.bytes;
  round.kept += bytes;
  context.holdOutput(bytes);
}

/** A read may span an offset gap, which would use up the consumer's quota for days. */
function recordsIn({ chunks, next }: ShardRead, from: number): number {
  let records = 0;
  for (const chunk of chunks)
    forEachBatch(chunk, ({ recordCount }) => {
      records += recordCount;
    });
  return Math.min(records, next - from);
}
