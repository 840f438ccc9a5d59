import { Worker } from 'node:worker_threads';
import type { Clock } from '../world.ts';
import type { RecordTimes } from './validate.ts';
import type { Answer, Job } from './validation-worker.ts';

/** The memory that holds the waiting batches. */
const RING_BYTES = 8 * 1024 * 1024;
const MAX_JOBS = 64;
const RESTART_DELAY_MS = 10_000;

interface PendingJob {
  readonly start: number;
  readonly end: number;
  resolve(times: RecordTimes | undefined): void;
}

/**
 * Validates the records of batches on a worker thread, which starts with the first batch. The thread only confirms
 * valid batches. The caller validates all others itself, so errors and limits do not depend on the thread.
 *
 * Batches are copied to the thread, which is worthwhile only if they are compressed.
 */
export class ValidationThread {
  readonly #clock: Clock;
  readonly #onError: (error: unknown) => void;
  readonly #ring = Buffer.from(new SharedArrayBuffer(RING_BYTES));
  /** In the order of their answers. */
  readonly #jobs: PendingJob[] = [];
  #worker: Worker | undefined;
  #state: 'new' | 'starting' | 'ready' | 'closed' = 'new';
  #mayStartAt = 0;

  /** `onError` is called if the thread fails. A batch that arrives after a delay starts a new one. */
  constructor(clock: Clock, onError: (error: unknown) => void) {
    this.#clock = clock;
    this.#onError = onError;
  }

  /**
   * Returns undefined if the thread is not running or its queue is full. The promise never rejects: it resolves to
   * undefined if the batch is invalid or too large, or the thread has stopped.
   */
  validate(batch: Uint8Array): Promise<RecordTimes | undefined> | undefined {
    if (this.#state === 'new' && this.#clock.monotonic() >= this.#mayStartAt) this.#start();
    const start = this.#state === 'ready' ? this.#findSpace(batch.length) : undefined;
    if (start === undefined) return undefined;
    const end = start + batch.length;
    // `set` copies into shared memory one byte or word at a time
    this.#ring.fill(batch, start, end);
    this.#worker?.postMessage([start, end] satisfies Job);
    return new Promise((resolve) => this.#jobs.push({ start, end, resolve }));
  }

  async close(): Promise<void> {
    this.#state = 'closed';
    for (const job of this.#jobs.splice(0)) job.resolve(undefined);
    await this.#worker?.terminate();
  }

  #start(): void {
    this.#state = 'starting';
    const file = import.meta.url.endsWith('.ts') ? './validation-worker.ts' : './validation-worker.js';
    try {
      this.#worker = new Worker(new URL(file, import.meta.url), {
        name: 'robustmq-validation',
        workerData: this.#ring.buffer,
        // do not inherit the main thread's flags, such as a test runner's or a debugger's
        execArgv: [],
      })
        .on('message', (answer: Answer) => this.#onAnswer(answer))
        .on('error', (error) => this.#fail(error));
    } catch (error) {
      this.#fail(error);
    }
  }

  #findSpace(bytes: number): number | undefined {
    if (this.#jobs.length === MAX_JOBS || bytes > RING_BYTES) return undefined;
    const next = this.#jobs.at(-1)?.end ?? 0;
    const start = next + bytes <= RING_BYTES ? next : 0;
    return this.#jobs.some((job) => job.start < start + bytes && start < job.end) ? undefined : start;
  }

  #onAnswer(answer: Answer): void {
    if (answer !== 'ready') this.#jobs.shift()?.resolve(answer ?? undefined);
    else if (this.#state === 'starting') this.#state = 'ready';
  }

  #fail(error: unknown): void {
    if (this.#state === 'closed') return;
    // a late answer must not be taken for that of the next thread
    this.#worker?.removeAllListeners('message');
    void this.close();
    this.#state = 'new';
    this.#mayStartAt = this.#clock.monotonic() + RESTART_DELAY_MS;
    this.#onError(error);
  }
}
