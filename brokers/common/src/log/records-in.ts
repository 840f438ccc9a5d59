import { type BatchHeader, type Logger, nextOffset, type ShardRead, type StoredRecord } from '@robustmq/core';
import { checkShape, DecodeYielder, MAX_DECOMPRESSED_BYTES, RecordCursor } from '@robustmq/core/internal/batch';
import type { Pace } from '@robustmq/core/internal/runtime';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import type { OnOmitted } from './omissions.ts';

/** For a batch up to this size, synchronous decompression is tried first. */
const MAX_SYNC_BATCH_BYTES = 16_384;
/** Output limit of synchronous decompression. A few kilobytes of zstd can expand to 64 MiB. */
const MAX_SYNC_DECOMPRESSED_BYTES = 1024 * 1024;
/**
 * One call of `RecordReader.take` returns after this many decoding steps (see `RecordCursor.steps`) or bytes of
 * records.
 */
const PIECE_STEPS = 8192;
const PIECE_BYTES = 8 * 1024 * 1024;
/** When work is divided into slices, this many headers count as one extra record. */
const HEADERS_PER_RECORD = 16;

/** Shared by all readers. One read can hold thousands of batches that each decompress to a megabyte. */
const yielder = new DecodeYielder();

/** The batches with records at or above `from`, excluding transaction markers and aborted batches. */
export function* batchesIn(
  read: Pick<ShardRead, 'chunks' | 'aborted'>,
  from: number,
): Generator<{ readonly chunk: Uint8Array; readonly at: number; readonly header: BatchHeader }, undefined> {
  for (const chunk of read.chunks)
    for (let at = 0; at < chunk.length;) {
      const header = checkShape(chunk, at);
      if (nextOffset(header) > from && isVisibleToReaders(header, read)) yield { chunk, at, header };
      at += header.bytes;
    }
}

/** Opens a batch without letting a slow codec block the event loop. @throws BATCH_INVALID */
export function openBatch(
  chunk: Uint8Array,
  at: number,
  { bytes }: Pick<BatchHeader, 'bytes'>,
  maxDecompressedBytes: number = MAX_DECOMPRESSED_BYTES,
): RecordCursor | Promise<RecordCursor> {
  try {
    if (bytes <= MAX_SYNC_BATCH_BYTES)
      return paced(new RecordCursor(chunk, at, Math.min(MAX_SYNC_DECOMPRESSED_BYTES, maxDecompressedBytes)));
  } catch {
    // corrupt or just large: the asynchronous path finds out which
  }
  return RecordCursor.open(chunk, at, maxDecompressedBytes).then(paced);
}

function paced(cursor: RecordCursor): RecordCursor | Promise<RecordCursor> {
  const growth = cursor.bytes.length - cursor.header.bytes;
  return (growth > 0 ? yielder.after(growth)?.then(() => cursor) : undefined) ?? cursor;
}

export function recordOf(cursor: RecordCursor): StoredRecord {
  const { offset, timestamp, key, value } = cursor;
  return { offset, timestamp, key, value, headers: cursor.headers() };
}

/** Like {@link recordOf}, for a record that goes to a consumer. */
export function deliveredRecordOf(cursor: RecordCursor, omitted: OnOmitted | undefined): StoredRecord {
  const record = recordOf(cursor);
  if (record.headers.length < cursor.headerCount) omitted?.('headers');
  return record;
}

export interface RecordReaderOptions {
  readonly omitted?: OnOmitted;
  readonly maxDecompressedBytes?: number;
  /** If set, a batch that cannot be decoded is logged and skipped. */
  readonly logger?: Logger;
}

/**
 * The records of {@link batchesIn} as objects, in pieces of bounded size: a small read of compressed batches can hold
 * millions.
 */
export class RecordReader {
  /** The offset at which the next piece begins, or `undefined` when the read is exhausted. */
  next: number | undefined;
  #from: number;
  readonly #batches: ReturnType<typeof batchesIn>;
  readonly #options: RecordReaderOptions;
  #cursor: RecordCursor | undefined;

  constructor(read: Pick<ShardRead, 'chunks' | 'aborted'>, from: number, options: RecordReaderOptions = {}) {
    this.next = from;
    this.#from = from;
    this.#batches = batchesIn(read, from);
    this.#options = options;
  }

  /** Leaves out the records below this offset, without creating their objects. */
  skipTo(offset: number): void {
    this.#from = offset;
  }

  /** @throws BATCH_INVALID, unless it has a logger */
  async take(pace: Pace, maxSteps: number = PIECE_STEPS): Promise<StoredRecord[]> {
    const { maxDecompressedBytes, logger, omitted } = this.#options;
    const records: StoredRecord[] = [];
    let [steps, bytes] = [0, 0];
    for (;;) {
      const batch = this.#cursor === undefined ? this.#batches.next().value : undefined;
      const before = records.length;
      try {
        const opened = batch ? openBatch(batch.chunk, batch.at, batch.header, maxDecompressedBytes) : this.#cursor;
        if (opened === undefined) break;
        const cursor = opened instanceof Promise ? await opened : opened;
        this.#cursor = cursor;
        while (cursor.next()) {
          const turn = pace.step(cursor.steps);
          if (turn !== undefined) await turn;
          if (cursor.offset < this.#from) continue;
          records.push(deliveredRecordOf(cursor, omitted));
          steps += cursor.steps;
          bytes += cursor.end - cursor.start;
          if (steps < maxSteps && bytes < PIECE_BYTES) continue;
          this.next = cursor.offset + 1;
          return records;
        }
      } catch (err) {
        if (logger === undefined) throw err;
        const baseOffset = (batch ?? this.#cursor)?.header.baseOffset;
        logger.warn({ err, baseOffset }, 'skipping a batch whose records cannot be decoded');
        omitted?.('batch');
        records.length = before;
        await pace.turn();
      }
      this.#cursor = undefined;
    }
    this.next = undefined;
    return records;
  }

  /** All remaining records, for a caller that knows their number is bounded. @throws as {@link take} */
  async takeAll(pace: Pace): Promise<StoredRecord[]> {
    const pieces: StoredRecord[][] = [];
    while (this.next !== undefined) pieces.push(await this.take(pace));
    return pieces.flat();
  }
}

/** The end index of a slice that begins at `from`: after `maxRecords` records, or fewer if they have many headers. */
export function sliceEnd(records: readonly StoredRecord[], from: number, maxRecords: number): number {
  let end = from;
  for (let left = maxRecords; left > 0 && end < records.length; end++)
    left -= 1 + Math.floor((records[end]?.headers.length ?? 0) / HEADERS_PER_RECORD);
  return end;
}
