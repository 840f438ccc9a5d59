/** Turns records into rows. */
import type { RecordHeader } from '@robustmq/core';
import type { EncodeResult } from '../data-file.ts';
import { dayOf, MIN_PLAUSIBLE_MS } from '../days.ts';
import type { TypedValue, ValueDecoder } from '../values/value-decoder.ts';
import { DayFiles } from './day-files.ts';
import type { Cell } from './file-writer.ts';
import { type EncodeJob, partsOf, type WorkerData } from './jobs.ts';
import { clampTimestamp, type LogRecord, recordsOf } from './log-records.ts';
import { recordsByDay } from './runs.ts';

const UNTYPED: TypedValue = { keepsBytes: true };

export async function encode(
  job: EncodeJob,
  { limits, overdue }: WorkerData,
  decoder: ValueDecoder | undefined,
): Promise<EncodeResult> {
  const files = new DayFiles(job.columns, limits);
  const isFromLog = 'shards' in job;
  let undecoded = 0;
  let ambiguous = 0;
  const finish = (): EncodeResult => ({ files: files.finish(), columns: files.columns, undecoded, ambiguous });
  const stopAt = ({ shard, offset }: LogRecord): EncodeResult => ({ ...finish(), stoppedAt: { shard, offset } });
  for (const record of isFromLog ? recordsOf(job) : recordsByDay(partsOf(job), job.skip)) {
    const { shard, offset, key, value, headers } = record;
    const isImplausible = record.timestamp >= -1 && record.timestamp < MIN_PLAUSIBLE_MS;
    const timestamp = (isImplausible ? job.fallbackTimestamp : undefined) ?? clampTimestamp(record.timestamp);
    const day = dayOf(timestamp);
    if (isFromLog && files.isScatteredWith(day)) return { ...stopAt(record), isScattered: true };
    if (!files.isEmpty && (!files.hasRoomFor(day) || Atomics.load(overdue, 0) === 1)) return stopAt(record);
    const decoding = decoder && value && record.error === undefined ? decoder.decode(value, record) : UNTYPED;
    const typed = decoding instanceof Promise ? await decoding : decoding;
    if (decoder && decoder.columns !== files.columns && !files.evolve(decoder.columns)) return stopAt(record);
    let error = record.error ?? typed.error;
    if (timestamp !== record.timestamp) {
      const problem = isImplausible ? 'unset or not in milliseconds' : 'outside the years 1 to 9999';
      error = `the timestamp ${record.timestamp} is ${problem}${error ? `; ${error}` : ''}`;
    }
    if (error !== undefined) undecoded++;
    if (typed.isAmbiguous) ambiguous++;
    const micros = Number.isSafeInteger(timestamp * 1000) ? timestamp * 1000 : BigInt(timestamp) * 1000n;
    const bytes = typed.keepsBytes ? value : null;
    files.add(day, [shard, offset, micros, key, bytes, headers.map(headerCell), error, typed.data]);
  }
  return finish();
}

function headerCell({ key, value }: RecordHeader): Cell {
  return [key, value];
}
