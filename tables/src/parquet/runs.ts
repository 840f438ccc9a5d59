/**
 * The thread's part of sorting records by day. A run is a zstd frame of records, and never outlives its commit:
 *
 *     length int32 | timestamp float64 | offset float64 | shard int32 | header count int32
 *       | key | value | error | headers
 *
 * The key and the later fields each begin with an int32 length, which is -1 for null.
 */
import { zstdDecompressSync } from 'node:zlib';
import type { RecordHeader } from '@robustmq/core';
import { MAX_SORTED_DAYS, type Run, SORT_PARTITIONS, type SplitResult } from '../data-file.ts';
import { dayOf } from '../days.ts';
import { compress } from './chunk.ts';
import { free, GrowingBuffer } from './growing-buffer.ts';
import { clampTimestamp, type LogRecord } from './log-records.ts';

const AT = { timestamp: 4, offset: 12, shard: 20, headerCount: 24, key: 28 } as const;

/** Takes at least one record, and stops after `maxBytes`. */
export function splitIntoRuns(records: Iterable<LogRecord>, maxBytes: number): SplitResult {
  const buffers = new Map<number, GrowingBuffer>();
  const days = new Set<number>();
  let [rows, bytes] = [0, 0];
  const finish = (): SplitResult => ({ runs: [...buffers].map((entry) => takeRun(...entry)), days, rows });
  for (const record of records) {
    if (bytes >= maxBytes || days.size >= MAX_SORTED_DAYS)
      return { ...finish(), stoppedAt: { shard: record.shard, offset: record.offset } };
    const day = dayOf(clampTimestamp(record.timestamp));
    const partition = Math.abs(day) % SORT_PARTITIONS;
    const buffer = buffers.get(partition) ?? new GrowingBuffer();
    if (buffer.length === 0) buffers.set(partition, buffer);
    bytes += writeRecord(buffer, record);
    days.add(day);
    rows++;
  }
  return finish();
}

/** Day by day, without the first `skip`. The same runs always give the same order, and a day keeps the log's order. */
export function* recordsByDay(runs: readonly Uint8Array[], skip: number): Generator<LogRecord> {
  const parts = runs.map((run) => zstdDecompressSync(run));
  const all = Buffer.concat(parts);
  for (const part of parts) free(part);
  const startsByDay = new Map<number, number[]>();
  for (let at = 0; at < all.length; at += all.readInt32LE(at)) {
    const day = dayOf(clampTimestamp(all.readDoubleLE(at + AT.timestamp)));
    const starts = startsByDay.get(day);
    if (starts === undefined) startsByDay.set(day, [at]);
    else starts.push(at);
  }
  try {
    let index = 0;
    for (const starts of startsByDay.values()) for (const at of starts) if (index++ >= skip) yield readRecord(all, at);
  } finally {
    free(all);
  }
}

function takeRun(partition: number, buffer: GrowingBuffer): Run {
  // a copy has a buffer of its own, which can be transferred
  const run = { partition, content: new Uint8Array(compress(buffer.bytes)), uncompressedBytes: buffer.length };
  buffer.clear();
  return run;
}

/** @returns its length */
function writeRecord(to: GrowingBuffer, { timestamp, offset, shard, key, value, error, headers }: LogRecord): number {
  const start = to.extend(AT.key);
  writeField(to, key);
  writeField(to, value);
  writeField(to, error === undefined ? null : Buffer.from(error));
  for (const header of headers) {
    writeField(to, Buffer.from(header.key));
    writeField(to, header.value);
  }
  to.view.setInt32(start, to.length - start, true);
  to.view.setFloat64(start + AT.timestamp, timestamp, true);
  to.view.setFloat64(start + AT.offset, offset, true);
  to.view.setInt32(start + AT.shard, shard, true);
  to.view.setInt32(start + AT.headerCount, headers.length, true);
  return to.length - start;
}

function writeField(to: GrowingBuffer, bytes: Uint8Array | null): void {
  const at = to.extend(4);
  to.view.setInt32(at, bytes?.length ?? -1, true);
  if (bytes !== null) to.append(bytes);
}

function readRecord(all: Buffer, start: number): LogRecord {
  let at = start + AT.key;
  const field = (): Buffer | null => {
    const length = all.readInt32LE(at);
    at += 4 + Math.max(0, length);
    return length < 0 ? null : all.subarray(at - length, at);
  };
  const [key, value, error] = [field(), field(), field()?.toString()];
  const headers: RecordHeader[] = [];
  for (let left = all.readInt32LE(start + AT.headerCount); left > 0; left--)
    headers.push({ key: `${field()}`, value: field() });
  const [offset, timestamp] = [all.readDoubleLE(start + AT.offset), all.readDoubleLE(start + AT.timestamp)];
  return { shard: all.readInt32LE(start + AT.shard), offset, timestamp, key, value, headers, error };
}
