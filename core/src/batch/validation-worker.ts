/** The entry point of the {@link ValidationThread}'s worker. It answers jobs in order. */
import { workerData } from 'node:worker_threads';
import { serveJobs } from '../runtime/async/job-worker.ts';
import { type RecordTimes, validateRecordTimes } from './validate.ts';

/** The position of a batch in the shared memory. */
export type Job = readonly [start: number, end: number];
/** Undefined if the batch is invalid or too large. */
export type Answer = RecordTimes | undefined;

/** Limits how long one batch can delay the others. */
const MAX_DECOMPRESSED_BYTES = 4 * 1024 * 1024;

const memory: SharedArrayBuffer = workerData.ring;
serveJobs(validate);

function validate([start, end]: Job): Answer {
  try {
    return validateRecordTimes(Buffer.from(memory, start, end - start), MAX_DECOMPRESSED_BYTES);
  } catch {
    return undefined;
  }
}
