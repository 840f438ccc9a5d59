/** Reading a shard for consumers that skip the records that retention has removed. */
import { type BatchHeader, isStorageError, type ReadOptions, type Shard, type ShardRead } from '@robustmq/core';
import { batchesIn } from './records-in.ts';

/** `offsets` is absent if the read began below the start of the log. */
export type SkippingRead = Pick<ShardRead, 'chunks' | 'aborted' | 'next'> & Partial<Pick<ShardRead, 'offsets'>>;

/** Like `shard.read`, but a range removed by retention is returned as a read without records. */
export async function readSkippingTrimmed(shard: Shard, from: number, options: ReadOptions): Promise<SkippingRead> {
  try {
    return await shard.read(from, options);
  } catch (error) {
    const next = offsetAfterTrim(error);
    if (next === undefined) throw error;
    return { chunks: [], aborted: [], next };
  }
}

/** State that is derived from a log checks this header, because after a restore an offset may hold another record. */
export async function readHeaderAt(
  shard: Shard,
  offset: number,
  options: Omit<ReadOptions, 'maxBytes'>,
): Promise<BatchHeader | undefined> {
  const [batch] = batchesIn(await readSkippingTrimmed(shard, offset, { ...options, maxBytes: 1 }), offset);
  return batch?.header;
}

/** The offset to continue at if a read failed because retention removed its records, otherwise `undefined`. */
export function offsetAfterTrim(error: unknown): number | undefined {
  return isStorageError(error, 'OFFSET_TRIMMED') ? error.offsets?.start : undefined;
}
