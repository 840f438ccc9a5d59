import { isUtf8 } from 'node:buffer';
import { RecordReader } from '@robustmq/broker-common/internal/log';
import type { ShardRead, StoredRecord } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';
import type { ResponseStream } from '../../admin/response-stream.ts';
import { toJson } from './record-json.ts';

/**
 * Buffered text is flushed at this size, and larger values are encoded in slices of this size. Base64 needs it to be a
 * multiple of 3.
 */
const SLICE_BYTES = 3 * 64 * 1024;

/** Yields, in chunks, the records of a read that are visible to consumers, starting at `from`. */
export async function* recordsIn(
  read: Pick<ShardRead, 'chunks' | 'aborted'>,
  from: number,
  pace: Pace,
): AsyncGenerator<StoredRecord[]> {
  for (const reader = new RecordReader(read, from); reader.next !== undefined;) yield reader.take(pace);
}

/** Writes one line of JSON per record. Stops once the stream is aborted. */
export async function writeLines(
  records: readonly StoredRecord[],
  shard: number,
  out: ResponseStream,
  pace: Pace,
): Promise<void> {
  let text = '';
  for (const record of records)
    for (const part of partsOfLine(record, shard)) {
      text += part;
      if (text.length < SLICE_BYTES) continue;
      if (out.signal.aborted) return;
      await out.write(text);
      await pace.turn();
      text = '';
    }
  if (text !== '' && !out.signal.aborted) await out.write(text);
}

function* partsOfLine(record: StoredRecord, shard: number): Generator<string> {
  const { value } = record;
  if (value === null || value.length <= SLICE_BYTES) {
    yield `${JSON.stringify(toJson(record, shard))}\n`;
    return;
  }
  const decoder = isUtf8(value) ? new TextDecoder('utf-8', { ignoreBOM: true }) : undefined;
  const others = JSON.stringify({ ...toJson({ ...record, value: null }, shard), value: undefined });
  yield `${others.slice(0, -1)},"${decoder === undefined ? 'valueBase64' : 'value'}":"`;
  for (let at = 0; at < value.length; at += SLICE_BYTES) {
    const slice = value.subarray(at, at + SLICE_BYTES);
    yield decoder === undefined
      ? Buffer.from(slice).toString('base64')
      : JSON.stringify(decoder.decode(slice, { stream: true })).slice(1, -1);
  }
  yield '"}\n';
}
