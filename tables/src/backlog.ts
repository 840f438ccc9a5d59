import {
  type Clock,
  forEachBatch,
  type ShardOffsets,
  type StorageAdapter,
  StorageError,
  type Topic,
} from '@robustmq/core';
import { endingOf, isControl, isTransactional } from '@robustmq/core/internal/batch';
import { lagFrom } from '@robustmq/core/internal/broker';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { withoutExpired } from '@robustmq/core/internal/shard';
import type { TableHead } from './table-row.ts';

/** The offsets of a topic's shards at one time. */
export interface LogEnds {
  /** By shard. Undefined if its owner does not answer. */
  readonly offsets: readonly (ShardOffsets | undefined)[];
  /** Why the first of those shards has no offsets. */
  readonly failure: unknown;
}

const SHARDS_AT_ONCE = 32;
const OWNER_TIMEOUT_MS = 5000;
const READ_BYTES = 512 * 1024;

/** A shard starts after the expired records that stay for readers. With `known`, asks only for those that it lacks. */
export async function readLogEnds(
  { storage, clock }: { readonly storage: StorageAdapter; readonly clock: Clock },
  topic: Topic,
  known?: LogEnds,
): Promise<LogEnds> {
  let failure: unknown;
  const silentNodes = new Set<number>();
  const offsetsOf = async (index: number): Promise<ShardOffsets | undefined> => {
    if (known?.offsets[index] !== undefined) return known.offsets[index];
    try {
      const { node, unavailable } = storage.ownerOf(topic, index);
      if (unavailable !== undefined) throw unavailable;
      if (silentNodes.has(node)) return undefined;
      const offsets = storage.shard(topic, index).offsets();
      if (await settlesWithin(clock, OWNER_TIMEOUT_MS, offsets)) return withoutExpired(await offsets);
      silentNodes.add(node);
      throw new StorageError('TIMEOUT', `node ${node} has not reported the offsets of shard ${index}`);
    } catch (error) {
      failure ??= error;
      return undefined;
    }
  };
  const offsets = await new Pace(clock).map(Array(topic.shards).keys(), offsetsOf, SHARDS_AT_ONCE);
  return { offsets, failure };
}

/** By shard, the number of stable offsets that the table lacks, excluding gaps. */
export function lagsOf({ offsets }: LogEnds, next: TableHead['next']): (number | undefined)[] {
  return offsets.map(
    (ends, shard) =>
      ends && lagFrom(next[shard] ?? ends.logStart, { ...ends, logStart: 0, committed: ends.lastStable }),
  );
}

/** Counts only the shards whose owners answered. */
export function totalLag(ends: LogEnds, next: TableHead['next']): number {
  return lagsOf(ends, next).reduce((sum: number, lag) => sum + (lag ?? 0), 0);
}

/** Whether committed records follow an open transaction, where the table cannot read them yet. */
export async function hasBlockedRecords(
  { storage, clock }: { readonly storage: StorageAdapter; readonly clock: Clock },
  topic: Topic,
  { offsets }: LogEnds,
): Promise<boolean> {
  let isFound = false;
  for (const [index, { logStart = 0, lastStable = 0, committed = 0 } = {}] of offsets.entries())
    for (let from = Math.max(logStart, lastStable); from < committed && !isFound;) {
      const reading = storage.shard(topic, index).read(from, { maxBytes: READ_BYTES });
      const read = (await settlesWithin(clock, OWNER_TIMEOUT_MS, reading)) ? await reading : undefined;
      if (read === undefined || read.next <= from)
        throw new StorageError('TIMEOUT', `shard ${index} has not returned offset ${from}`);
      for (const chunk of read.chunks)
        forEachBatch(chunk, (header, at) => {
          isFound ||= isControl(header) ? endingOf(chunk, at) === 'commit' : !isTransactional(header);
        });
      from = read.next;
    }
  return isFound;
}

/** Also true without a lag, if the table has yet to pass a gap or has no position in a shard. */
export function isBehind({ offsets }: LogEnds, next: TableHead['next']): boolean {
  return offsets.some((ends, shard) => ends !== undefined && (next[shard] ?? -1) < ends.lastStable);
}

/** How many offsets in [from, to) belong to segments that the shard has lost. */
export function lostBetween({ offsets }: LogEnds, shard: number, from: number, to: number): number {
  const ends = offsets[shard];
  return ends === undefined || to <= from ? 0 : to - from - lagFrom(from, { ...ends, logStart: from, committed: to });
}
