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
  /** The last check that is waiting or running, by key. It never rejects. */
  readonly #checks = new Map<string, Promise<unknown>>();

  constructor(peers: Pick<Peers, 'callAll'> | undefined) {
    this.#peers = peers;
  }

  countOf(key: string): number {
    return this.#counts.get(key) ?? 0;
  }

  /** Adds one. @returns a promise only if there is a limit. It rejects with the refusal if the limit is reached. */
  take({ key, limit = -1, refusal }: Counted): Promise<void> | undefined {
    if (limit < 0) return void this.#add(key, 1);
    const taken = Promise.resolve(this.#checks.get(key)).then(async () => {
      const others = this.countOf(key) < limit ? await this.#peers?.callAll('usage', key) : undefined;
      if ((others ?? []).reduce((sum, count) => sum + count, this.countOf(key)) >= limit) throw refusal();
      this.#add(key, 1);
    });
    const forget = (): boolean => this.#checks.get(key) === check && this.#checks.delete(key);
    const check: Promise<unknown> = taken.then(forget, forget);
    this.#checks.set(key, check);
    return taken;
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
