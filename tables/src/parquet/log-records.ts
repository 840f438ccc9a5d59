import { nextOffset, type RecordHeader, readHeader } from '@robustmq/core';
import { RecordCursor } from '@robustmq/core/internal/batch';
import { free } from './growing-buffer.ts';
import type { BatchInput } from './jobs.ts';
import { MAX_TIMESTAMP, MIN_TIMESTAMP } from './layout.ts';

export interface LogRecord {
  readonly shard: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
  readonly error: string | undefined;
}

export function clampTimestamp(timestamp: number): number {
  return Math.min(Math.max(timestamp, MIN_TIMESTAMP), MAX_TIMESTAMP);
}

/** A record's bytes are valid until the next one is requested. */
export function* recordsOf({ input, shards }: BatchInput): Generator<LogRecord> {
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
