import { reachableNodes } from '@robustmq/broker-common/internal/net';
import { murmur2 } from '@robustmq/broker-common/internal/topics';
import type { Clock, StorageAdapter } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';

/** How long the list of live nodes is cached. */
const NODE_LIST_TTL_MS = 200;
const MAX_CACHED = 10_000;

export interface RendezvousHashOptions {
  readonly storage: Pick<StorageAdapter, 'placement'>;
  readonly clock: Clock;
  /** This node's id. */
  readonly node: number;
}

/**
 * Assigns work that is not tied to a log to a node, by rendezvous hashing: each id ranks the nodes, and the
 * highest-ranked live node wins. All nodes agree shortly after a membership change.
 */
export class RendezvousHash {
  readonly #options: RendezvousHashOptions;
  readonly #cache = new Map<string, number>();
  #ids: readonly number[] = [];
  #expiresAt = Number.NEGATIVE_INFINITY;

  constructor(options: RendezvousHashOptions) {
    this.#options = options;
  }

  isUp(node: number): boolean {
    this.#refreshNodes();
    return this.#ids.includes(node);
  }

  others(): number[] {
    this.#refreshNodes();
    return this.#ids.filter((id) => id !== this.#options.node);
  }

  of(id: string): number {
    this.#refreshNodes();
    let found = this.#cache.get(id);
    if (found === undefined) {
      const rank = (node: number): number => murmur2(Buffer.from(`${id}/${node}`));
      found = this.#ids.reduce((best, node) => (rank(node) > rank(best) ? node : best));
      if (this.#cache.size >= MAX_CACHED) this.#cache.clear();
      this.#cache.set(id, found);
    }
    return found;
  }

  #refreshNodes(): void {
    const { storage, node, clock } = this.#options;
    const now = clock.monotonic();
    if (now < this.#expiresAt) return;
    const ids = reachableNodes(storage)
      .filter((up) => hasRole(up, 'broker'))
      .map(({ id }) => id);
    this.#expiresAt = now + NODE_LIST_TTL_MS;
    if (ids.length > 0 && ids.join() === this.#ids.join()) return;
    this.#ids = ids.length > 0 ? ids : [node];
    this.#cache.clear();
  }
}
