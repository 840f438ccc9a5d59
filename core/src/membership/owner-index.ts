import { parseShardName } from './rows.ts';

const NO_SHARDS: ReadonlyMap<string, ReadonlySet<number>> = new Map();

/** The owner rows grouped by node, so that nothing has to scan all shards to find or count those of one node. */
export class OwnerIndex {
  readonly #nodes = new Map<number, { count: number; readonly topics: Map<string, Set<number>> }>();

  /** The nodes that own at least one shard. */
  nodes(): IterableIterator<number> {
    return this.#nodes.keys();
  }

  countOf(node: number): number {
    return this.#nodes.get(node)?.count ?? 0;
  }

  /** The node's shard indexes by topic id. Includes deleted topics whose owner rows have not been swept yet. */
  shardsOf(node: number): ReadonlyMap<string, ReadonlySet<number>> {
    return this.#nodes.get(node)?.topics ?? NO_SHARDS;
  }

  /** Records a shard's owner. `undefined`: its owner row was deleted. */
  set(name: string, node: number | undefined): void {
    const { topicId, index } = parseShardName(name);
    if (node !== undefined && this.shardsOf(node).get(topicId)?.has(index) === true) return;
    this.#remove(topicId, index);
    if (node === undefined) return;
    const owned = this.#nodes.get(node) ?? { count: 0, topics: new Map() };
    this.#nodes.set(node, owned);
    owned.topics.set(topicId, (owned.topics.get(topicId) ?? new Set()).add(index));
    owned.count++;
  }

  #remove(topicId: string, index: number): void {
    for (const [node, owned] of this.#nodes) {
      const indexes = owned.topics.get(topicId);
      if (indexes?.delete(index) !== true) continue;
      if (indexes.size === 0) owned.topics.delete(topicId);
      if (--owned.count === 0) this.#nodes.delete(node);
      return;
    }
  }
}
