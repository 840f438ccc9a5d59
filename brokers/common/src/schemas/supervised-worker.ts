import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { type Clock, StorageError, type Timer } from '@robustmq/core';
import type { Source } from './format.ts';
import type { Answer, Job, Request, WorkerData } from './jobs.ts';
import { SCHEMA_LIMITS } from './schema.ts';

/** A schema as a worker identifies it. The key of a stored schema is its id. */
export interface Keyed {
  readonly key: number;
  source(): Source;
}

export interface Task {
  readonly job: Job;
  /** The worker requests these if it has not compiled them. */
  readonly schemas: readonly Keyed[];
  readonly client: string;
  readonly limitMs: number;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** The job has failed because of its schema or payload, so a retry would fail too. */
export class JobFailed extends Error {}

export interface WorkerOptions {
  readonly clock: Clock;
  /** How many schemas stay compiled. */
  readonly keptSchemas: number;
  /** Called when a job of this client has used a tenth of its time limit, or run out of memory. */
  readonly onSlow: (client: string) => void;
  /** Receives a task that has not started, after it was recalled or its worker was replaced. */
  readonly onReturned: (task: Task) => void;
}

interface RunningWorker {
  readonly worker: Worker;
  readonly port: MessagePort;
  readonly activity: Int32Array;
}

/** Time is counted in ticks of the event loop, so a pause of the whole node is not charged to a job. */
const TICK_MS = 100;
const IDLE_MS = 60_000;
const HEAP_MB = 512;
const MAX_ID = 2 ** 31 - 1;

/**
 * A worker thread that is terminated when a job takes too long: a pattern or a `$ref` can run forever, and nothing else
 * interrupts it. Only the time spent running a job or compiling its schemas counts. The thread starts with the first
 * job, and exits after a minute without one.
 */
export class SupervisedWorker {
  readonly #options: WorkerOptions;
  readonly #tasks = new Map<number, Task>();
  #lastId = 0;
  #running: RunningWorker | undefined;
  #tick: Timer | undefined;
  /** The value of `activity` at the last tick. Undefined if the worker has responded since. */
  #lastActivity: number | undefined;
  #unchangedMs = 0;

  constructor(options: WorkerOptions) {
    this.#options = options;
  }

  run(task: Task): void {
    const { port } = this.#running ?? this.#start();
    if (this.#tasks.size === 0) this.#lastActivity = undefined;
    const id = (this.#lastId % MAX_ID) + 1;
    this.#lastId = id;
    this.#tasks.set(id, task);
    port.postMessage({ id, client: task.client, job: task.job } satisfies Request);
  }

  /** Takes back the client's tasks that have not started, and passes them to `onReturned`. */
  recall(client: string): void {
    this.#running?.port.postMessage({ recall: client } satisfies Request);
  }

  /** Rejects all tasks. */
  async stop(error: Error): Promise<void> {
    for (const { reject } of this.#tasks.values()) reject(error);
    await this.#terminate();
  }

  #start(): RunningWorker {
    const { port1: port, port2 } = new MessageChannel();
    const activity = new Int32Array(new SharedArrayBuffer(4));
    const workerData: WorkerData = { port: port2, activity, keptSchemas: this.#options.keptSchemas };
    const worker = new Worker(
      new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url),
      {
        name: 'robustmq-schemas',
        workerData,
        transferList: [port2],
        resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
        // do not inherit the main thread's flags, such as a test runner's or a debugger's
        execArgv: [],
      },
    );
    const running = { worker, port, activity };
    port.on('message', (answer: Answer) => this.#running === running && this.#onResponse(answer, port));
    worker.on('error', (cause: NodeJS.ErrnoException) => {
      if (this.#running !== running) return;
      const failedTask = this.#tasks.get(Math.abs(Atomics.load(activity, 0)));
      if (failedTask !== undefined && cause.code === 'ERR_WORKER_OUT_OF_MEMORY')
        return this.#replaceWorker(failedTask, new JobFailed(`it takes more than ${HEAP_MB} MB of memory`));
      const details = { cause, outcome: 'none', retryable: true } as const;
      void this.stop(new StorageError('IO_ERROR', `the schema worker thread failed: ${cause.message}`, details));
    });
    this.#running = running;
    this.#tick = this.#options.clock.timer(TICK_MS, () => this.#watch(running));
    return running;
  }

  #onResponse(answer: Answer, port: MessagePort): void {
    this.#lastActivity = undefined;
    const task = this.#tasks.get(answer.id);
    if ('needs' in answer) {
      port.postMessage({ source: sourceOf(task, answer.needs) } satisfies Request);
      return;
    }
    if (task === undefined) return;
    this.#tasks.delete(answer.id);
    if ('result' in answer) task.resolve(answer.result);
    else if ('error' in answer) task.reject(new JobFailed(answer.error));
    else this.#options.onReturned(task);
  }

  #watch(running: RunningWorker): void {
    const activity = Atomics.load(running.activity, 0);
    this.#unchangedMs = activity === this.#lastActivity ? this.#unchangedMs + TICK_MS : 0;
    this.#lastActivity = activity;
    this.#tick = this.#options.clock.timer(TICK_MS, () => this.#watch(running));
    const task = this.#tasks.get(Math.abs(activity));
    if (task === undefined) {
      if (this.#unchangedMs >= IDLE_MS) void this.stop(timeout('the schema worker thread did not start'));
      return;
    }
    const limitMs = activity < 0 ? SCHEMA_LIMITS.compileMs : task.limitMs;
    if (this.#unchangedMs >= limitMs)
      this.#replaceWorker(task, timeout(`the schema check took longer than ${limitMs / 1000} s`));
    else if (this.#unchangedMs >= limitMs / 10) this.#options.onSlow(task.client);
  }

  /** Fails the running task and requeues the others, with those of the same client last. */
  #replaceWorker(failedTask: Task, error: Error): void {
    const rest = [...this.#tasks.values()].filter((task) => task !== failedTask);
    void this.#terminate();
    this.#options.onSlow(failedTask.client);
    failedTask.reject(error);
    for (const task of rest) if (task.client !== failedTask.client) this.#options.onReturned(task);
    for (const task of rest) if (task.client === failedTask.client) this.#options.onReturned(task);
  }

  async #terminate(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    this.#tasks.clear();
    this.#tick?.cancel();
    running?.port.close();
    await running?.worker.terminate();
  }
}

/**
 * The source of one of the task's schemas. Undefined if a schema that it refers to was deleted while the task waited.
 */
function sourceOf(task: Task | undefined, key: number): Source | undefined {
  try {
    return task?.schemas.find((one) => one.key === key)?.source();
  } catch {
    return undefined;
  }
}

function timeout(message: string): StorageError {
  return new StorageError('TIMEOUT', message, {
    outcome: 'none',
    hint: 'Try again. If it persists on an idle node, simplify the schema, for example a pattern that backtracks',
  });
}
