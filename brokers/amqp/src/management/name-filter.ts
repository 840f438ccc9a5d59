import { errorMessage, JobThread } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { Job, JobResult } from './name-filter-worker.ts';

const MAX_PATTERN_LENGTH = 2000;
const MAX_WAITING_PER_USER = 256;

/**
 * Matches the `use_regex` patterns of lists, on a thread that starts with the first of them. Users take turns, so a
 * slow pattern delays another user's list by at most one timeout.
 */
export class NameFilter {
  readonly #thread = new JobThread<Job, JobResult>({
    name: 'name-filter',
    what: 'matching a regular expression',
    entry: [import.meta.url, 'name-filter-worker'],
  });
  readonly #byUser = new Map<string, { last: Promise<unknown>; waiting: number }>();

  /** Ignores case, as RabbitMQ does. @returns 1 for each name that matches */
  async matches(user: string, job: Job): Promise<Uint8Array> {
    if (job.pattern.length > MAX_PATTERN_LENGTH)
      throw new AmqpError('PRECONDITION_FAILED', `a regular expression may have ${MAX_PATTERN_LENGTH} characters`);
    const turns = this.#byUser.get(user) ?? { last: Promise.resolve(), waiting: 0 };
    if (turns.waiting === MAX_WAITING_PER_USER)
      throw new AmqpError('INTERNAL_ERROR', 'too many of your regular expressions are waiting: try again');
    this.#byUser.set(user, turns);
    turns.waiting++;
    const running = turns.last.then(() => this.#thread.run(job));
    turns.last = running.catch(() => {});
    try {
      const result = await running.catch((error) => {
        throw new AmqpError('INTERNAL_ERROR', errorMessage(error));
      });
      if (typeof result === 'string') throw new AmqpError('PRECONDITION_FAILED', result);
      return result;
    } finally {
      if (--turns.waiting === 0) this.#byUser.delete(user);
    }
  }

  close(): Promise<void> {
    return this.#thread.close();
  }
}
