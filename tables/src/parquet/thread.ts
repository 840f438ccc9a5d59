import { Worker } from 'node:worker_threads';
import type { Source } from '@robustmq/broker-common/internal/schemas';
import { type Clock, StorageError, type Timer } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';
import type { Answer, Job, Request, Results, SizeLimits, WorkerData } from './jobs.ts';

interface Task {
  readonly sourceOf: ((id: number) => Source | undefined) | undefined;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** After this long, a job returns the rows that it has, because other tables are waiting. */
const TURN_MS = 3000;
const TIMEOUT_MS = 120_000;
/** Longer than the default commit interval, so that an active table keeps the thread. */
const IDLE_MS = 300_000;
/** The old generation is as large as the registry's, so that every registered schema compiles. */
const HEAP = { maxOldGenerationSizeMb: 512, maxYoungGenerationSizeMb: 6 };

/** Starts the worker on demand. Ends it when it is idle, fails or hangs; the next job starts another. */
export class EncoderThread {
  readonly #clock: Clock;
  readonly #data: WorkerData;
  #worker: Worker | undefined;
  #task: Task | undefined;
  #idle: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock, limits: SizeLimits) {
    this.#clock = clock;
    this.#data = { limits, overdue: new Int32Array(new SharedArrayBuffer(4)) };
  }

  /** One call at a time. Takes ownership of the job's input. @throws CLOSED, TIMEOUT, IO_ERROR */
  async run<J extends Job>(job: J, sourceOf?: Task['sourceOf']): Promise<Results[J['kind']]> {
    if (this.#isClosed) throw closed();
    this.#idle?.cancel();
    const worker = this.#worker ?? this.#start();
    const { overdue } = this.#data;
    Atomics.store(overdue, 0, 0);
    const turn = this.#clock.timer(TURN_MS, () => Atomics.store(overdue, 0, 1));
    const timeout = this.#clock.timer(TIMEOUT_MS, () => {
      void this.#stop(new StorageError('TIMEOUT', `writing a Parquet file took longer than ${TIMEOUT_MS / 1000} s`));
    });
    try {
      worker.ref();
      return await new Promise((resolve, reject) => {
        // the worker answers each kind of job with the matching result
        this.#task = { sourceOf, resolve: resolve as Task['resolve'], reject };
        worker.postMessage(job satisfies Request, [job.input.buffer]);
      });
    } finally {
      this.#task = undefined;
      turn.cancel();
      timeout.cancel();
      if (this.#worker === worker) {
        worker.unref();
        this.#idle = this.#clock.timer(IDLE_MS, () => void this.#stop(closed()));
      }
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#stop(closed());
  }

  #start(): Worker {
    const url = new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url);
    // do not inherit the main thread's flags, such as a test runner's or a debugger's
    const worker = new Worker(url, {
      name: 'robustmq-tables',
      workerData: this.#data,
      resourceLimits: HEAP,
      execArgv: [],
    });
    const onFailure = (cause: unknown): void => {
      if (this.#worker === worker) void this.#stop(failed(cause));
    };
    worker.on('error', onFailure);
    worker.on('exit', (code) => onFailure(new Error(`the thread exited with code ${code}`)));
    worker.on('message', (answer: Answer) => {
      const task = this.#worker === worker ? this.#task : undefined;
      if ('result' in answer) task?.resolve(answer.result);
      else if ('error' in answer) task?.reject(failed(answer.error));
      else worker.postMessage({ kind: 'source', source: task?.sourceOf?.(answer.needs) } satisfies Request);
    });
    this.#worker = worker;
    return worker;
  }

  async #stop(error: Error): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    this.#idle?.cancel();
    this.#task?.reject(error);
    await worker?.terminate();
  }
}

function closed(): StorageError {
  return new StorageError('CLOSED', 'the node is stopping');
}

function failed(cause: unknown): StorageError {
  const details = { cause, outcome: 'none', retryable: true } as const;
  return new StorageError('IO_ERROR', `writing a Parquet file failed: ${errorMessage(cause)}`, details);
}
