import { type Clock, type SchemaClient, StorageError } from '@robustmq/core';
import { JobThread, lruCache, type Task } from '@robustmq/core/internal/runtime';
import type { Source } from './format.ts';
import type { ClientJob, Job, Recall, Results } from './jobs.ts';
import { SCHEMA_LIMITS } from './schema.ts';

/** A schema as a worker identifies it. A stored schema's key is from `workerKeyOf`. */
export interface Keyed {
  readonly key: number;
  source(): Source;
}

type SchemaTask = Task<ClientJob, unknown>;

/** Beyond this many waiting jobs, only clients with no waiting job are accepted. */
const MAX_WAITING = 100_000;
/** How long a client's jobs stay on the second worker after one of them was slow. */
const SLOW_CLIENT_PENALTY_MS = 60_000;
const MAX_SLOW_CLIENTS = 10_000;

/**
 * Runs jobs on users' schemas off the main thread. Clients take turns, and those with slow jobs share a second worker.
 * A pattern or a `$ref` can run forever, and only ending its worker interrupts it.
 */
export class SchemaThread {
  readonly #clock: Clock;
  readonly #worker: JobThread<ClientJob, unknown>;
  readonly #slowWorker: JobThread<ClientJob, unknown>;
  readonly #slowUntil = lruCache<string, number>(MAX_SLOW_CLIENTS);
  readonly #waitingByClient = new Map<string, number>();
  #waiting = 0;

  /** `keptSchemas`: how many stay compiled. */
  constructor(clock: Clock, keptSchemas = 2000) {
    this.#clock = clock;
    const onSlow = ({ client }: ClientJob): void => {
      if (!this.#isSlow(client)) this.#worker.notify({ recall: client } satisfies Recall);
      this.#slowUntil.set(client, clock.monotonic() + SLOW_CLIENT_PENALTY_MS);
    };
    const requeue = (tasks: SchemaTask[], failed: ClientJob): void => {
      for (const task of tasks) if (task.job.client !== failed.client) this.#dispatch(task);
      for (const task of tasks) if (task.job.client === failed.client) this.#dispatch(task);
    };
    const options = {
      name: 'schemas',
      what: 'the schema check',
      entry: [import.meta.url, 'worker'],
      workerData: { keptSchemas, compileMs: SCHEMA_LIMITS.compileMs },
      clock,
      tickMs: 100,
      idleMs: 60_000,
      timeoutHint:
        'Try again. If it persists on an idle node, simplify the schema, for example a pattern that backtracks',
      onSlow,
      requeue,
    } as const;
    this.#worker = new JobThread(options);
    this.#slowWorker = new JobThread(options);
  }

  /** @throws JobFailed; TIMEOUT, BACKPRESSURE, CLOSED, IO_ERROR */
  async run<J extends Job>(
    job: J,
    schemas: readonly Keyed[],
    limitMs: number,
    sender?: SchemaClient,
  ): Promise<Results[J['kind']]> {
    const client = clientKey(sender);
    if (this.#waiting >= MAX_WAITING && this.#waitingByClient.has(client))
      throw new StorageError('BACKPRESSURE', 'too many schema checks are waiting');
    this.#adjustWaitingCount(client, 1);
    try {
      return await new Promise((resolve, reject) => {
        const task: SchemaTask = {
          job: { client, job, limitMs },
          supply: (key) => sourceOf(schemas, key),
          // the worker answers each kind of job with the matching result type, or with null after a recall
          resolve: (result) => (result === null ? this.#dispatch(task) : resolve(result as Results[J['kind']])),
          reject,
        };
        this.#dispatch(task);
      });
    } finally {
      this.#adjustWaitingCount(client, -1);
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#worker.close(), this.#slowWorker.close()]);
  }

  #dispatch(task: SchemaTask): void {
    (this.#isSlow(task.job.client) ? this.#slowWorker : this.#worker).submit(task);
  }

  #isSlow(client: string): boolean {
    const until = this.#slowUntil.get(client);
    return until !== undefined && this.#clock.monotonic() < until;
  }

  #adjustWaitingCount(client: string, change: number): void {
    const count = (this.#waitingByClient.get(client) ?? 0) + change;
    if (count === 0) this.#waitingByClient.delete(client);
    else this.#waitingByClient.set(client, count);
    this.#waiting += change;
  }
}

/** The key for fair scheduling. Extra connections or client ids do not increase a client's share. */
export function clientKey(client: SchemaClient | undefined): string {
  return client === undefined ? '' : `${client.name}\n${client.host ?? ''}`;
}

/** Undefined if a schema that it refers to was deleted while the job waited. */
function sourceOf(schemas: readonly Keyed[], key: number): Source | undefined {
  try {
    return schemas.find((one) => one.key === key)?.source();
  } catch {
    return undefined;
  }
}
