import { JobThread } from '../runtime/async/job-thread.ts';
import type { Clock } from '../runtime/world.ts';
import type { RecordTimes } from './validate.ts';
import type { Answer, Job } from './validation-worker.ts';

/** The memory that holds the waiting batches. */
const RING_BYTES = 8 * 1024 * 1024;
const MAX_JOBS = 64;
const RESTART_DELAY_MS = 10_000;
/** Shorter than a producer's request timeout, so that the caller still has time to validate the batch. */
const TIMEOUT_MS = 15_000;

/**
 * Validates the records of batches on a worker thread, which starts with the first batch. The thread only confirms
 * valid batches. The caller validates all others itself, so errors and limits do not depend on the thread.
 *
 * Batches are copied to the thread, which is worthwhile only if they are compressed.
 */
export class ValidationThread {
  readonly #clock: Clock;
  readonly #thread: JobThread<Job, Answer>;
  readonly #ring = Buffer.from(new SharedArrayBuffer(RING_BYTES));
  /** In the order of their answers. */
  readonly #jobs: Job[] = [];
  #mayStartAt = 0;

  /** `onError` is called if the thread fails. A batch that arrives after a delay starts a new one. */
  constructor(clock: Clock, onError: (error: unknown) => void) {
    this.#clock = clock;
    this.#thread = new JobThread({
      name: 'validation',
      what: 'validating a batch',
      entry: [import.meta.url, 'validation-worker'],
      workerData: { ring: this.#ring.buffer },
      timeoutMs: TIMEOUT_MS,
      onFailure: (error) => {
        this.#mayStartAt = clock.monotonic() + RESTART_DELAY_MS;
        onError(error);
      },
    });
  }

  /**
   * Returns undefined if the thread is not running or its queue is full. The promise never rejects: it resolves to
   * undefined if the batch is invalid or too large, or the thread has stopped.
   */
  validate(batch: Uint8Array): Promise<RecordTimes | undefined> | undefined {
    if (!this.#thread.isReady) {
      // an empty job starts the thread, so that no batch waits for that
      if (!this.#thread.isBusy && this.#clock.monotonic() >= this.#mayStartAt) void this.#run([0, 0]);
      return undefined;
    }
    const start = this.#findSpace(batch.length);
    if (start === undefined) return undefined;
    const end = start + batch.length;
    // `set` copies into shared memory one byte or word at a time
    this.#ring.fill(batch, start, end);
    return this.#run([start, end]);
  }

  close(): Promise<void> {
    return this.#thread.close();
  }

  #run(job: Job): Promise<Answer> {
    this.#jobs.push(job);
    return new Promise((resolve) => {
      const finish = (times: Answer): void => {
        this.#jobs.shift();
        resolve(times);
      };
      this.#thread.submit({ job, resolve: finish, reject: () => finish(undefined) });
    });
  }

  #findSpace(bytes: number): number | undefined {
    if (this.#jobs.length === MAX_JOBS || bytes > RING_BYTES) return undefined;
    const next = this.#jobs.at(-1)?.[1] ?? 0;
    const start = next + bytes <= RING_BYTES ? next : 0;
    return this.#jobs.some((job) => job[0] < start + bytes && start < job[1]) ? undefined : start;
  }
}
