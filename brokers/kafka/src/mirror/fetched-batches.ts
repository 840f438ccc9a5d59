import { isDeepStrictEqual } from 'node:util';
import { forEachBatch, isStorageError, nextOffset, readHeader, type Shard, type StoredRecord } from '@robustmq/core';
import {
  BATCH_LOG_OVERHEAD,
  BATCH_MAGIC,
  convertMessages,
  DecodeYielder,
  decodeRecordsAsync,
  endingOf,
  hasDeleteHorizon,
  int32At,
  int64At,
  isControl,
  withSafeTimestamps,
} from '@robustmq/core/internal/batch';
import { isSkipMarker } from '../fetch/skip-marker.ts';

const LENGTH_AT = 8;
const MAGIC_AT = 16;
/** Converting a byte takes about as long as decompressing this many. */
const CONVERSION_COST = 16;

export interface FetchedBatches {
  readonly batches: readonly Uint8Array[];
  /** The memory that they hold. */
  readonly bytes: number;
  /** The offset to fetch next. */
  readonly end: number;
  /** Of the last batch; -1 if there is none. */
  readonly timestamp: number;
  /** The first batch is damaged. There are then no batches, and `end` is after it. */
  readonly damage?: Obstacle;
}

/** Offsets `[from, to)` that cannot be copied. */
export interface Obstacle {
  readonly from: number;
  readonly to: number;
  /** Completes "the partition has". */
  readonly what: string;
}

interface SplitOptions {
  readonly highWatermark?: number;
  /** Messages of old formats are not joined across this offset. */
  readonly stopAt?: number;
}

/**
 * Splits a partition's records into checked batches of the current format, up to a damaged one. Leaves out the piece of
 * a batch at which Kafka ends a response, and the markers with which a source of ours bridges a gap.
 */
export async function batchesOfResponse(
  records: Uint8Array,
  from: number,
  { highWatermark = Number.MAX_SAFE_INTEGER, stopAt = from }: SplitOptions = {},
): Promise<FetchedBatches> {
  const batches: Uint8Array[] = [];
  const yielder = new DecodeYielder();
  let [end, timestamp, total] = [from, -1, 0];
  for (let at = 0, size = 0; at + MAGIC_AT < records.length; at += size) {
    size = BATCH_LOG_OVERHEAD + int32At(records, at + LENGTH_AT);
    if (at + size > records.length) break;
    try {
      let batch = records.subarray(at, at + Math.max(0, size));
      if (isOldFormat(records, at)) {
        ({ batch, bytesRead: size } = await convertMessages(records.subarray(at), stopAt));
        await yielder.after(CONVERSION_COST * size);
      } else {
        const safe = withSafeTimestamps(batch);
        batch = safe instanceof Promise ? await safe : safe;
      }
      const header = readHeader(batch);
      // consumers pass over these too
      if (nextOffset(header) <= from) continue;
      if (isControl(header)) endingOf(batch, 0);
      if (!isSkipMarker(header)) {
        batches.push(batch);
        timestamp = header.maxTimestamp;
        total += batch.length;
      }
      end = Math.max(end, nextOffset(header));
    } catch (error) {
      if (!isStorageError(error, 'BATCH_INVALID')) throw error;
      if (end > from) break;
      const claimed = size > MAGIC_AT ? endOfDamaged(records, at, size) : from + 1;
      // a source that trusts a damaged header also sends the batch for later offsets
      if (claimed <= from && at + size + MAGIC_AT < records.length) continue;
      const to = Math.max(from + 1, Math.min(claimed, highWatermark));
      const damage = { from, to, what: `a batch that cannot be decoded (${error.message})` };
      return { batches, bytes: 0, end: to, timestamp, damage };
    }
  }
  return { batches, bytes: Math.max(records.length, total), end, timestamp };
}

/** Splits a chunk of our own log, from the batch that contains `from`. Leaves out the markers that fill holes. */
export function splitBatches(chunk: Uint8Array, from: number): Pick<FetchedBatches, 'batches'> {
  const batches: Uint8Array[] = [];
  forEachBatch(chunk, (header, at) => {
    if (nextOffset(header) > from && !isSkipMarker(header)) batches.push(chunk.subarray(at, at + header.bytes));
  });
  return { batches };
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
    // compaction turns an expired record into a tombstone
    if (
      own?.key &&
      record.key &&
      (own.value === null) !== (record.value === null) &&
      hasDeleteHorizon(readHeader(own.value === null ? ours : theirs))
    )
      return Buffer.compare(own.key, record.key) !== 0;
    return own !== undefined && !(isSameKind && isDeepStrictEqual(contentOf(own), contentOf(record)));
  });
}

function contentOf({ timestamp, key, value }: StoredRecord): unknown {
  return [timestamp, key && Buffer.from(key), value && Buffer.from(value)];
}

function isOldFormat(records: Uint8Array, at: number): boolean {
  return (records[at + MAGIC_AT] ?? BATCH_MAGIC) < BATCH_MAGIC;
}

/** The damage may be in the header, so the next batch's offset is better evidence. */
function endOfDamaged(records: Uint8Array, at: number, size: number): number {
  if (records[at + size + MAGIC_AT] === BATCH_MAGIC) return int64At(records, at + size);
  return isOldFormat(records, at) ? int64At(records, at) + 1 : nextOffset(readHeader(records, at));
}
