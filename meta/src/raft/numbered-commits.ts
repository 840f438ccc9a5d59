import type { MetaCommitResult, MetaMutation } from '@robustmq/core';
import {
  checkMutation,
  META_LIMITS,
  META_OPEN_MUTATIONS,
  MetaClientSession,
  type SentMutation,
} from '@robustmq/core/internal/meta';

/** Maximum number of mutations in one log entry. */
export const MAX_GROUP = 1000;
/**
 * Maximum distance between the numbers of the oldest pending mutation and the newest. Beyond it, Meta would forget the
 * oldest one's result.
 */
const WINDOW = META_OPEN_MUTATIONS - MAX_GROUP;

interface Group {
  readonly mutations: readonly MetaMutation[];
  readonly resolve: (results: Promise<MetaCommitResult[]>) => void;
}

/** Commits mutations as one log entry. */
type Deliver = (mutations: readonly SentMutation[]) => Promise<MetaCommitResult[]>;

/**
 * The commits of one session. They are numbered so that duplicates apply once, and no more are in flight than Meta
 * retains results for.
 */
export class NumberedCommits {
  readonly #session: MetaClientSession;
  readonly #deliver: Deliver;
  /** Groups waiting for capacity in the window. */
  readonly #waiting: Group[] = [];
  /** The first mutation number of each pending group. */
  readonly #open = new Map<Group, number>();
  /** A lower bound of the numbers in `#open`. */
  #floor = 1;
  #last = 0;

  constructor(session: string, deliver: Deliver) {
    this.#session = new MetaClientSession(session);
    this.#deliver = deliver;
  }

  async commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    checkMutation(mutation);
    const [result] = await this.#send([mutation]);
    return result as MetaCommitResult; // there is one result per mutation
  }

  /** Commits in one log entry, or in several consecutive ones if the mutations exceed the limits of an entry. */
  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    const groups: MetaMutation[][] = [];
    let bytes = 0;
    for (const mutation of mutations) {
      const size = checkMutation(mutation);
      const group = groups.at(-1);
      if (group === undefined || group.length === MAX_GROUP || bytes + size > META_LIMITS.bytes) {
        groups.push([mutation]);
        bytes = size;
      } else {
        group.push(mutation);
        bytes += size;
      }
    }
    const results: MetaCommitResult[] = [];
    for (const group of groups) results.push(...(await this.#send(group)));
    return results;
  }

  #send(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    return new Promise((resolve) => {
      this.#waiting.push({ mutations, resolve });
      this.#sendWaiting();
    });
  }

  #sendWaiting(): void {
    for (let next = this.#waiting[0]; next !== undefined && this.#hasCapacity(next); next = this.#waiting[0]) {
      this.#waiting.shift();
      const group = next;
      const sent = group.mutations.map((mutation) => this.#session.send(mutation));
      const numbers = sent.map(({ number }) => number);
      const first = Math.min(...numbers);
      this.#last = Math.max(this.#last, ...numbers);
      this.#floor = Math.min(this.#floor, first); // a resent mutation keeps its old number
      this.#open.set(group, first);
      const done = this.#deliver(sent).finally(() => {
        this.#open.delete(group);
        this.#sendWaiting();
      });
      group.resolve(done);
    }
  }

  #hasCapacity({ mutations }: Group): boolean {
    const end = this.#last + mutations.length;
    if (end - this.#floor >= WINDOW) this.#floor = Math.min(this.#last + 1, ...this.#open.values());
    return end - this.#floor < WINDOW || this.#open.size === 0;
  }
}
