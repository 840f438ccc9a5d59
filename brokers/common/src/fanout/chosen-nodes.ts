import { type Clock, hasRole, type StorageAdapter } from '@robustmq/core';
import { reachableNodes } from '../net/reachable-nodes.ts';
import { murmur2 } from '../topics/partitioner.ts';

/** How long the list of nodes that are up is used. */
const LIST_MS = 200;
const MOST_KNOWN = 10_000;

export interface ChosenNodesOptions {
  readonly storage: Pick<StorageAdapter, 'nodes'>;
  readonly clock: Clock;
  /** This one. */
  readonly node: number;
}

/** Which node does what no log ties to one: each id has its own order of nodes, and the first that is up is it. All nodes come to the same, a moment after a change. */
export class ChosenNodes {
  readonly #options: ChosenNodesOptions;
  readonly #known = new Map<string, number>();
  #ids: readonly number[] = [];
  #until = Number.NEGATIVE_INFINITY;

  constructor(options: ChosenNodesOptions) {
    this.#options = options;
  }

  isUp(node: number): boolean {
    this.#list();
    return this.#ids.includes(node);
  }

  of(id: string): number {
    this.#list();
    let found = this.#known.get(id);
    if (found === undefined) {
      const rank = (node: number): number => murmur2(Buffer.from(`${id}/${node}`));
      found = this.#ids.reduce((best, node) => (rank(node) > rank(best) ? node : best));
      if (this.#known.size >= MOST_KNOWN) this.#known.clear();
      this.#known.set(id, found);
    }
    return found;
  }

  #list(): void {
    const { storage, node, clock } = this.#options;
    const now = clock.monotonic();
    if (now < this.#until) return;
    const ids = reachableNodes(storage)
      .filter((up) => hasRole(up, 'broker'))
      .map(({ id }) => id);
    this.#until = now + LIST_MS;
    if (ids.length > 0 && ids.join() === this.#ids.join()) return;
    this.#ids = ids.length > 0 ? ids : [node];
    this.#known.clear();
  }
}
