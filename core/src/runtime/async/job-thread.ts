import { extname } from 'node:path';
import { type ResourceLimits, Worker } from 'node:worker_threads';
import { errorMessage } from '../error-message.ts';
import { StorageError } from '../errors.ts';
import { systemClock } from '../system.ts';
import type { Clock, Timer } from '../world.ts';
import { type JobResponse, STEP } from './job-worker.ts';

export interface JobThreadOptions<Job, Result> {
  /** The `thread` label of the memory metrics. */
  readonly name: string;
  /** The subject of error messages, such as "the schema check". */
  readonly what: string;
  /** The caller's `import.meta.url`, and the worker's file next to it. A packed build has another extension. */
  readonly entry: readonly [base: string, nameWithoutExtension: string];
  readonly workerData?: object;
  readonly heap?: ResourceLimits;
  /** The real clock by default, because a thread does not run faster on a virtual one. */
  readonly clock?: Clock;
  /** The precision of the time limits. They count ticks, so a pause of the whole process is not charged to a job. */
  readonly tickMs?: number;
  /** All jobs fail if the thread is silent for this long, outside a step with its own limit. */
  readonly timeoutMs?: number;
  readonly timeoutHint?: string;
  readonly idleMs?: number;
  /** Called when a crash or a hang has failed all jobs. */
  onFailure?(cause: unknown): void;
  /** Called when a step of this job has used a tenth of its time limit, or run out of memory. */
  onSlow?(job: Job): void;
  /** Receives the tasks that waited behind a failed step. By default they go to the next thread in order. */
  requeue?(tasks: Task<Job, Result>[], failed: Job): void;
}

export interface Task<Job, Result> {
  readonly job: Job;
  readonly transfer?: ArrayBuffer[];
  /** Answers the worker's `ask`. Must not throw. */
  supply?(key: number): unknown;
  resolve(result: Result): void;
  reject(error: Error): void;
}

/** The job has failed because of its input, so a retry would fail too. */
export class JobFailed extends Error {}

const DEFAULTS = { clock: systemClock, tickMs: 1000, timeoutMs: 60_000, idleMs: 300_000 };
const HEAP_MB = 512;
const MAX_ID = 2 ** 31 - 1;

/**
 * A worker thread that starts with the first job, and ends when it is idle, crashes, hangs or exceeds its heap. The
 * next job starts another. The caller limits how many jobs wait. `internal/job-worker.ts` is the other side.
 */
export class JobThread<Job, Result> {
  readonly #options: JobThreadOptions<Job, Result> & typeof DEFAULTS;
  readonly #tasks = new Map<number, Task<Job, Result>>();
  #worker: Worker | undefined;
  #tick: Timer | undefined;
  #lastId = 0;
  #silentMs = 0;
  #isReady = false;
  #isClosed = false;

  constructor(options: JobThreadOptions<Job, Result>) {
    this.#options = { ...DEFAULTS, ...options };
  }

  /** Whether the thread is running and has responded, so that a job does not wait for its start. */
  get isReady(): boolean {
    return this.#isReady;
  }

  get isBusy(): boolean {
    return this.#tasks.size > 0;
  }

  /** @throws JobFailed; CLOSED, TIMEOUT, IO_ERROR */
  run(job: Job, options?: Pick<Task<Job, Result>, 'transfer' | 'supply'>): Promise<Result> {
    return new Promise((resolve, reject) => this.submit({ job, resolve, reject, ...options }));
  }

  /** Like {@link run}, with callbacks. */
  submit(task: Task<Job, Result>): void {
    if (this.#isClosed) return void task.reject(closedError());
    if (!this.isBusy) this.#silentMs = 0;
    this.#lastId = (this.#lastId % MAX_ID) + 1;
    this.#tasks.set(this.#lastId, task);
    try {
      this.#worker ??= this.#start();
      if (this.#tasks.size === 1) this.#worker.ref();
      this.#worker.postMessage({ id: this.#lastId, job: task.job }, task.transfer);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Sends a request that has no response, if the thread is running. */
  notify(request: object): void {
    this.#worker?.postMessage(request);
  }

  /** Rejects the waiting jobs and all later ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const worker = this.#worker;
    for (const task of this.#stop()) task.reject(closedError());
    await worker?.terminate();
  }

  #start(): Worker {
    const { name, entry, workerData, heap } = this.#options;
    const [base, file] = entry;
    const step = new Int32Array(new SharedArrayBuffer(12));
    const resourceLimits = { maxOldGenerationSizeMb: HEAP_MB, ...heap };
    const worker = new Worker(new URL(file + extname(base), base), {
      name: `robustmq-${name}`,
      workerData: { ...workerData, step },
      resourceLimits,
      // do not inherit the main thread's flags, such as a test runner's or a debugger's
      execArgv: [],
    });
    const onError = (cause: NodeJS.ErrnoException): void => {
      if (this.#worker !== worker) return;
      const task = this.#tasks.get(Atomics.load(step, STEP.job));
      if (task === undefined || cause.code !== 'ERR_WORKER_OUT_OF_MEMORY') return void this.#fail(cause);
      this.#failStep(task, new JobFailed(`it takes more than ${resourceLimits.maxOldGenerationSizeMb} MB of memory`));
    };
    this.#watch(step, 0);
    return worker
      .on('message', (response: JobResponse<Result>) => this.#worker === worker && this.#onResponse(response))
      .on('error', onError)
      .on('exit', (code) => onError(new Error(`the thread exited with code ${code}`)));
  }

  #onResponse(response: JobResponse<Result>): void {
    this.#silentMs = 0;
    this.#isReady = true;
    const task = this.#tasks.get(response.id);
    if ('needs' in response) return void this.notify({ supplied: task?.supply?.(response.needs) });
    this.#tasks.delete(response.id);
    if (!this.isBusy) this.#worker?.unref();
    if ('result' in response) task?.resolve(response.result);
    else task?.reject(new JobFailed(errorMessage(response.error), { cause: response.error }));
  }

  #watch(step: Int32Array, lastCount: number): void {
    const { clock, tickMs, timeoutMs, timeoutHint: hint, idleMs, what, onSlow } = this.#options;
    this.#tick = clock.timer(tickMs, () => {
      // read in the reverse order of `startStep`, so that a new step is never charged for the previous one
      const task = this.#tasks.get(Atomics.load(step, STEP.job));
      const limitMs = task === undefined ? timeoutMs : Atomics.load(step, STEP.limitMs);
      const count = Atomics.load(step, STEP.count);
      this.#silentMs = count === lastCount ? this.#silentMs + tickMs : 0;
      this.#watch(step, count);
      if (!this.isBusy) {
        if (this.#silentMs >= idleMs) this.#stop();
      } else if (this.#silentMs >= limitMs) {
        const message = `${what} took longer than ${limitMs / 1000} s`;
        const error = new StorageError('TIMEOUT', message, { outcome: 'none', ...(hint && { hint }) });
        if (task === undefined) this.#fail(error, error);
        else this.#failStep(task, error);
      } else if (task !== undefined && this.#silentMs >= limitMs / 10) onSlow?.(task.job);
    });
  }

  #fail(cause: unknown, error = threadError(this.#options.what, cause)): void {
    for (const task of this.#stop()) task.reject(error);
    this.#options.onFailure?.(cause);
  }

  #failStep(failed: Task<Job, Result>, error: Error): void {
    const { onSlow, requeue } = this.#options;
    const rest = this.#stop().filter((task) => task !== failed);
    onSlow?.(failed.job);
    failed.reject(error);
    if (requeue !== undefined) requeue(rest, failed.job);
    else for (const task of rest) this.submit(task);
  }

  /** Returns the unfinished tasks. */
  #stop(): Task<Job, Result>[] {
    const tasks = [...this.#tasks.values()];
    this.#tasks.clear();
    this.#tick?.cancel();
    void this.#worker?.terminate();
    this.#worker = undefined;
    this.#isReady = false;
    return tasks;
  }
}

export function threadError(what: string, cause: unknown): StorageError {
  const details = { cause, outcome: 'none', retryable: true } as const;
  return new StorageError('IO_ERROR', `${what} failed: ${errorMessage(cause)}`, details);
}

function closedError(): StorageError {
  return new StorageError('CLOSED', 'the node is stopping');
}
