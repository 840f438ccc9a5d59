/** The entry point of a worker of the {@link ValidationThreads}. It answers jobs in order. */
import { type JobRequest, onRequest, respond } from '../runtime/async/job-worker.ts';
import { systemClock } from '../runtime/system.ts';
import { checkCrc, peekShape } from './check.ts';
import { peekRecordTimes } from './validate.ts';

export interface ValidationJob {
  readonly memory: ArrayBuffer;
  /** The start and the length of each batch. */
  readonly ranges: readonly number[];
}

export interface Validated {
  readonly memory: ArrayBuffer;
  /** The earliest and the latest timestamp of each batch. Both are NaN unless its CRC and its records are valid. */
  readonly times: number[];
}

/** These limit how long one job can delay the others. */
const MAX_DECOMPRESSED_BYTES = 4 * 1024 * 1024;
const MAX_JOB_MS = 500;

onRequest(({ id, job: { memory, ranges } }: JobRequest<ValidationJob>) => {
  const times = new Array<number>(ranges.length).fill(Number.NaN);
  const until = systemClock.monotonic() + MAX_JOB_MS;
  for (let at = 0; at < ranges.length && systemClock.monotonic() < until; at += 2) {
    if (ranges[at + 1] === 0) continue;
    const batch = Buffer.from(memory, ranges[at], ranges[at + 1]);
    try {
      checkCrc(batch, 0, peekShape(batch));
      ({ min: times[at], max: times[at + 1] } = peekRecordTimes(batch, MAX_DECOMPRESSED_BYTES));
    } catch {
      // the main thread finds the reason
    }
  }
  respond<Validated>({ id, result: { memory, times } }, [memory]);
});
