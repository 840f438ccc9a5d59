import { isDeepStrictEqual } from 'node:util';
import { type Shard, StorageError } from '@robustmq/core';
import {
  BATCH_HEADER_BYTES,
  BATCH_LOG_OVERHEAD,
  BATCH_MAGIC,
  decodeRecordsAsync,
  int32At,
  isControl,
  nextOffset,
  readHeader,
  type StoredRecord,
} from '@robustmq/core/batch';
import { isSkipMarker } from '../fetch/skip-marker.ts';

const LENGTH_AT = 8;
const MAGIC_AT = 16;

export interface FetchedBatches {
  readonly batches: readonly Uint8Array[];
  /** The memory that they hold. */
  readonly bytes: number;
  /** The offset to fetch next. */
  readonly end: number;
  /** Of the last batch; -1 if there is none. */
  readonly timestamp: number;
}

/**
 * Splits a partition's records. Leaves out the piece of a batch at which Kafka ends a response, and the markers with
 * which a source of ours bridges a gap.
 * @throws BATCH_INVALID if the first batch is not of version 2
 */
export function splitBatches(records: Uint8Array, from: number): FetchedBatches {
  const batches: Uint8Array[] = [];
  let end = from;
  let timestamp = -1;
  for (let at = 0; at + MAGIC_AT < records.length; ) {
    const bytes = BATCH_LOG_OVERHEAD + int32At(records, at + LENGTH_AT);
    if (at + bytes > records.length) break;
    if (records[at + MAGIC_AT] !== BATCH_MAGIC || bytes < BATCH_HEADER_BYTES) {
      if (end > from) break;
      throw new StorageError('BATCH_INVALID', `the batch at offset ${from} is not in message format 2`);
    }
    const header = readHeader(records, at);
    if (!isSkipMarker(header)) {
      batches.push(records.subarray(at, at + bytes));
      timestamp = header.maxTimestamp;
    }
    end = Math.max(end, nextOffset(header));
    at += bytes;
  }
  return { batches, bytes: records.length, end, timestamp };
}

/** The batch that ends a log at `end`, unless it was deleted or the log ends with a gap. */
export async function lastBatchOf(shard: Shard, end: number): Promise<Uint8Array | undefined> {
  if (end <= (await shard.offsets()).logStart) return undefined;
  return (await shard.read(end - 1, { maxBytes: 1 })).chunks[0];
}

/** Whether two batches have different records at one offset. Compaction may have removed records from either. */
export async function contradicts(ours: Uint8Array, theirs: Uint8Array): Promise<boolean> {
  const isSameKind = isControl(readHeader(ours)) === isControl(readHeader(theirs));
  const byOffset = new Map((await decodeRecordsAsync(ours)).map((record) => [record.offset, record]));
  return (await decodeRecordsAsync(theirs)).some((record) => {
    const own = byOffset.get(record.offset);
    return own !== undefined && !(isSameKind && isDeepStrictEqual(contentOf(own), contentOf(record)));
  });
}

function contentOf({ timestamp, key, value }: StoredRecord): unknown {
  return [timestamp, key && Buffer.from(key), value && Buffer.from(value)];
}
