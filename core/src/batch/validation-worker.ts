/** The entry point of the {@link ValidationThread}'s worker. It answers jobs in order. */
import { parentPort, workerData } from 'node:worker_threads';
import { type RecordTimes, validateRecordTimes } from './validate.ts';

/** The position of a batch in the shared memory. */
export type Job = readonly [start: number, end: number];
/** `null` if the batch is invalid or too large. */
export type Answer = 'ready' | RecordTimes | null;

/** Limits how long one batch can delay the others. */
const MAX_DECOMPRESSED_BYTES = 4 * 1024 * 1024;

const memory = workerData as SharedArrayBuffer; // see `ValidationThread`
parentPort?.on('message', (job: Job) => parentPort?.postMessage(validate(job)));
parentPort?.postMessage('ready' satisfies Answer);

function validate([start, end]: Job): Answer {
  try {
    return validateRecordTimes(Buffer.from(memory, start, end - start), MAX_DECOMPRESSED_BYTES);
  } catch {
    return null;
  }
}
