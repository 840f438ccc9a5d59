import type { BrokerContext } from '@robustmq/core';
import { Backoff, KeyedLock, sleep } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import type { Peers } from './peers.ts';

const TIMEOUT_MS = 30_000;
const MAX_PAUSE_MS = 200;

/**
 * Serializes declarations and deletions of a queue name among all nodes that can reach each other. Meta cannot do this,
 * because in-memory queues are not stored in it. Two nodes that try at once both back off for a random time.
 * The policy changes of a virtual host are serialized in the same way.
 */
export class NameLocks {
  readonly #ctx: BrokerContext;
  readonly #peers: Peers | undefined;
  readonly #local = new KeyedLock();
  readonly #claimed = new Set<string>();

  constructor(ctx: BrokerContext, peers: Peers | undefined) {
    this.#ctx = ctx;
    this.#peers = peers;
  }

  isBusy(key: string): boolean {
    return this.#claimed.has(key);
  }

  hold<T>(key: string, work: () => Promise<T>): Promise<T> {
    return this.#local.run(key, () => this.#claim(key, work));
  }

  async #claim<T>(key: string, work: () => Promise<T>): Promise<T> {
    const { clock, random } = this.#ctx;
    const until = clock.monotonic() + TIMEOUT_MS;
    const backoff = new Backoff(10, MAX_PAUSE_MS);
    while (clock.monotonic() < until) {
      this.#claimed.add(key);
      try {
        if (!(await this.#peers?.callAll('isBusy', key))?.includes(true)) return await work();
      } finally {
        this.#claimed.delete(key);
      }
      await sleep(this.#ctx, Math.ceil(random.next() * backoff.next()));
    }
    throw new AmqpError('RESOURCE_LOCKED', 'another node is still changing this queue or policy; try again');
  }
}
