import { type Clock, type SchemaClient, StorageError } from '@robustmq/core';
import { lruSet } from '../access/lru-set.ts';
import type { Job, Results } from './jobs.ts';
import { type Keyed, SupervisedWorker, type Task } from './supervised-worker.ts';

/** Beyond this many waiting jobs, only clients with no waiting job are accepted. */
const MAX_WAITING = 100_000;
/** How long a client's jobs stay on the second worker after one of them was slow. */
const SLOW_CLIENT_PENALTY_MS = 60_000;
const MAX_SLOW_CLIENTS = 10_000;

/**
 * Runs jobs on users' schemas off the main thread. Clients take turns, and those with slow jobs share a second worker.
 */
export class SchemaThread {
  readonly #clock: Clock;
  readonly #worker: SupervisedWorker;
  readonly #slowWorker: SupervisedWorker;
  readonly #slowUntil = new Map<string, number>();
  readonly #waitingByClient = new Map<string, number>();
  #waiting = 0;
  #isClosed = false;

  /** `keptSchemas`: how many stay compiled. */
  constructor(clock: Clock, keptSchemas = 2000) {
    this.#clock = clock;
    const onSlow = (client: string): void => {
      if (!this.#isSlow(client)) this.#worker.recall(client);
      lruSet(this.#slowUntil, client, clock.monotonic() + SLOW_CLIENT_PENALTY_MS, MAX_SLOW_CLIENTS);
    };
    const options = { clock, keptSchemas, onSlow, onReturned: (task: Task) => this.#dispatch(task) };
    this.#worker = new SupervisedWorker(options);
    this.#slowWorker = new SupervisedWorker(options);
  }

  /** @throws JobFailed; TIMEOUT, BACKPRESSURE, CLOSED, IO_ERROR */
  async run<J extends Job>(
    job: J,
    schemas: readonly Keyed[],
    limitMs: number,
    sender?: SchemaClient,
  ): Promise<Results[J['kind']]> {
    const client = clientKey(sender);
    if (this.#isClosed) throw closedError();
    if (this.#waiting >= MAX_WAITING && this.#waitingByClient.has(client))
      throw new StorageError('BACKPRESSURE', 'too many schema checks are waiting');
    this.#adjustWaitingCount(client, 1);
    try {
      return await new Promise((resolve, reject) =>
        // the cast is safe because the worker answers each kind of job with the matching result type
        this.#dispatch({ job, schemas, client, limitMs, resolve: resolve as Task['resolve'], reject }),
      );
    } finally {
      this.#adjustWaitingCount(client, -1);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#worker.stop(closedError()), this.#slowWorker.stop(closedError())]);
  }

  #dispatch(task: Task): void {
    (this.#isSlow(task.client) ? this.#slowWorker : this.#worker).run(task);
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

function closedError(): StorageError {
  return new StorageError('CLOSED', 'the node is stopping');
}
