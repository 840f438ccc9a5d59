import { KeyedLock } from '@robustmq/core/internal/runtime';
import type { Peers } from './peers.ts';

/** One counted thing, such as the connections of a virtual host. */
export interface Counted {
  readonly key: string;
  /** Undefined or negative: no limit. */
  readonly limit: number | undefined;
  refusal(): Error;
}

/**
 * Counts what is open on this node, and checks limits against the sum over all responsive nodes. Nothing is stored, so
 * the counts of a failed node end with it. A node checks one request per key at a time, so simultaneous requests can
 * exceed a limit by at most one for each other node.
 */
export class Usage {
  readonly #peers: Pick<Peers, 'callAll'> | undefined;
  readonly #counts = new Map<string, number>();
  readonly #checks = new KeyedLock();

  constructor(peers: Pick<Peers, 'callAll'> | undefined) {
    this.#peers = peers;
  }

  countOf(key: string): number {
    return this.#counts.get(key) ?? 0;
  }

  /** Adds one. @returns a promise only if there is a limit. It rejects with the refusal if the limit is reached. */
  take({ key, limit = -1, refusal }: Counted): Promise<void> | undefined {
    if (limit < 0) return void this.#add(key, 1);
    return this.#checks.run(key, async () => {
      const others = this.countOf(key) < limit ? await this.#peers?.callAll('usage', key) : undefined;
      if ((others ?? []).reduce((sum, count) => sum + count, this.countOf(key)) >= limit) throw refusal();
      this.#add(key, 1);
    });
  }

  release(key: string): void {
    this.#add(key, -1);
  }

  #add(key: string, change: number): void {
    const count = this.countOf(key) + change;
    if (count === 0) this.#counts.delete(key);
    else this.#counts.set(key, count);
  }
}
