import { Worker } from 'node:worker_threads';
import { AmqpError } from '../errors.ts';
import type { Job, JobResult } from './name-filter-worker.ts';

const MAX_PATTERN_LENGTH = 2000;
const MAX_WAITING_PER_USER = 256;

/**
 * Matches the `use_regex` patterns of lists, on a thread that starts with the first of them. Users take turns, so a
 * slow pattern delays another user's list by at most one timeout.
 */
export class NameFilter {
  /** In the order of their results. */
  readonly #jobs: { resolve(result: JobResult): void; reject(error: Error): void }[] = [];
  readonly #byUser = new Map<string, { last: Promise<unknown>; waiting: number }>();
  #worker: Worker | undefined;
  #isClosed = false;

  /** Ignores case, as RabbitMQ does. @returns 1 for each name that matches */
  async matches(user: string, job: Job): Promise<Uint8Array> {
    if (job.pattern.length > MAX_PATTERN_LENGTH)
      throw new AmqpError('PRECONDITION_FAILED', `a regular expression may have ${MAX_PATTERN_LENGTH} characters`);
    const turns = this.#byUser.get(user) ?? { last: Promise.resolve(), waiting: 0 };
    if (turns.waiting === MAX_WAITING_PER_USER)
      throw new AmqpError('INTERNAL_ERROR', 'too many of your regular expressions are waiting: try again');
    this.#byUser.set(user, turns);
    turns.waiting++;
    const running = turns.last.then(() => this.#run(job));
    turns.last = running.catch(() => {});
    try {
      const result = await running;
      if (typeof result === 'string') throw new AmqpError('PRECONDITION_FAILED', result);
      return result;
    } finally {
      if (--turns.waiting === 0) this.#byUser.delete(user);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#stop('the node is stopping');
  }

  #run(job: Job): Promise<JobResult> {
    if (this.#isClosed) throw new AmqpError('INTERNAL_ERROR', 'the node is stopping');
    this.#worker ??= this.#start();
    this.#worker.postMessage(job);
    return new Promise((resolve, reject) => this.#jobs.push({ resolve, reject }));
  }

  #start(): Worker {
    const file = import.meta.url.endsWith('.ts') ? './name-filter-worker.ts' : './name-filter-worker.js';
    // do not inherit the main thread's flags, such as a test runner's or a debugger's
    const worker = new Worker(new URL(file, import.meta.url), { name: 'robustmq-name-filter', execArgv: [] });
    return worker
      .on('message', (result: JobResult) => this.#worker === worker && this.#jobs.shift()?.resolve(result))
      .on('error', (error) => void this.#stop(`the thread that matches regular expressions has failed: ${error}`));
  }

  async #stop(why: string): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    for (const { reject } of this.#jobs.splice(0)) reject(new AmqpError('INTERNAL_ERROR', why));
    await worker?.terminate();
  }
}
