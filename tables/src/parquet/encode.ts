/** Turns batches into rows. */
import { nextOffset, RecordCursor, type RecordHeader, readHeader } from '@robustmq/core/batch';
import type { EncodeResult } from '../data-file.ts';
import { dayOf } from '../days.ts';
import type { TypedValue, ValueDecoder } from '../values/value-decoder.ts';
import { DayFiles } from './day-files.ts';
import type { Cell } from './file-writer.ts';
import { free } from './growing-buffer.ts';
import type { EncodeJob, WorkerData } from './jobs.ts';
import { MAX_TIMESTAMP, MIN_TIMESTAMP } from './layout.ts';

interface LogRecord {
  readonly shard: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  readonly error: string | undefined;
}

const UNTYPED: TypedValue = { keepsBytes: true };

export async function encode(
  job: EncodeJob,
  { limits, overdue }: WorkerData,
  decoder: ValueDecoder | undefined,
): Promise<EncodeResult> {
  const files = new DayFiles(job.columns, limits);
  let undecoded = 0;
  const finish = (): EncodeResult => ({ files: files.finish(), columns: files.columns, undecoded });
  const stopAt = ({ shard, offset }: LogRecord): EncodeResult => ({ ...finish(), stoppedAt: { shard, offset } });
  for (const record of recordsOf(job)) {
    const { shard, offset, key, value, headers } = record;
    const timestamp = Math.min(Math.max(record.timestamp, MIN_TIMESTAMP), MAX_TIMESTAMP);
    const day = dayOf(timestamp);
    if (!files.isEmpty && (!files.hasRoomFor(day) || Atomics.load(overdue, 0) === 1)) return stopAt(record);
    const decoding = decoder && value && record.error === undefined ? decoder.decode(value, record) : UNTYPED;
    const typed = decoding instanceof Promise ? await decoding : decoding;
    if (decoder && decoder.columns !== files.columns && !files.evolve(decoder.columns)) return stopAt(record);
    let error = record.error ?? typed.error;
    if (timestamp !== record.timestamp)
      error = `the timestamp ${record.timestamp} is outside the years 1 to 9999${error ? `; ${error}` : ''}`;
    if (error !== undefined) undecoded++;
    const micros = Number.isSafeInteger(timestamp * 1000) ? timestamp * 1000 : BigInt(timestamp) * 1000n;
    const bytes = typed.keepsBytes ? value : null;
    files.add(day, [shard, offset, micros, key, bytes, headers.map(headerCell), error, typed.data]);
  }
  return finish();
}

/** A record's bytes are valid until the next one is requested. */
function* recordsOf({ input, shards }: EncodeJob): Generator<LogRecord> {
  let at = 0;
  for (const { shard, from, batchCount } of shards)
    for (let left = batchCount; left > 0; left--) {
      const header = readHeader(input, at);
      const batch = input.subarray(at, at + header.bytes);
      at += header.bytes;
      if (nextOffset(header) <= from) continue;
      const cursor = openBatch(batch);
      if (typeof cursor === 'string') {
        const offset = Math.max(from, header.baseOffset);
        yield { shard, offset, timestamp: header.maxTimestamp, key: null, value: batch, headers: [], error: cursor };
        continue;
      }
      while (cursor.next()) {
        if (cursor.offset < from) continue;
        const { offset, timestamp, key, value, headerCount } = cursor;
        const headers = cursor.headers();
        const error =
          headers.length < headerCount ? `only ${headers.length} of ${headerCount} headers are kept` : undefined;
        yield { shard, offset, timestamp, key, value, headers, error };
      }
      if (cursor.bytes.buffer !== input.buffer) free(cursor.bytes);
    }
}

/** Returns the reason if any record of the batch is malformed. */
function openBatch(batch: Uint8Array): RecordCursor | string {
  try {
    const cursor = new RecordCursor(batch);
    while (cursor.next());
    cursor.rewind();
    return cursor;
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'BATCH_INVALID')) throw error;
    return `the batch cannot be decoded, so the value is the whole batch: ${error.message}`;
  }
}

function headerCell({ key, value }: RecordHeader): Cell {
  return [key, value];
}
