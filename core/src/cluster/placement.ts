import type { Topic } from '../adapter.ts';
import type { Cluster } from './cluster.ts';
import { parseShardName } from './rows.ts';

/** The imbalance in shards that is accepted to spread a topic over zones. It is too small for the balancer to undo. */
const ZONE_SLACK = 4;

/** Counts each node's shards, in total and per topic. A moving shard counts for its target node. */
export class Placement {
  readonly #cluster: Cluster;
  readonly #all = new Map<number, number>();
  /** By topic id. Computed on demand. */
  readonly #byTopic = new Map<string, Map<number, number>>();
  /** How the pending moves change each node's count, by topic id. */
  readonly #moving = new Map<string, Map<number, number>>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    for (const node of cluster.owned.nodes()) this.#all.set(node, cluster.owned.countOf(node));
    for (const [name, { to }] of cluster.moves()) {
      const from = cluster.ownerByName(name)?.node;
      if (from === undefined) continue;
      const { topicId } = parseShardName(name);
      const moving = this.#moving.get(topicId) ?? new Map();
      this.#moving.set(topicId, moving);
      for (const counts of [this.#all, moving]) {
        add(counts, to, 1);
        add(counts, from, -1);
      }
    }
  }

  of(node: number): number {
    return this.#all.get(node) ?? 0;
  }

  /**
   * Chooses among the nodes with roughly the fewest shards. Prefers the zone with the fewest shards of the topic, then
   * the node with the fewest shards in total, then the node with the fewest of the topic.
   * @param from the shard's current owner
   */
  chooseNode(candidates: readonly number[], topic: Topic, from?: number): number | undefined {
    const nodes = candidates.filter((node) => this.#cluster.mayOwn(node, topic));
    const own = this.#ofTopic(topic);
    const zoneOf = (node: number): string | undefined => this.#cluster.traitsOf(node).zone;
    const zones = new Map<string | undefined, number>();
    for (const [node, count] of own)
      if (this.#cluster.acceptsShards(node)) add(zones, zoneOf(node), node === from ? count - 1 : count);
    const inZone = (node: number): number => zones.get(zoneOf(node)) ?? 0;
    const fewest = Math.min(...nodes.map((node) => this.of(node)));
    return nodes
      .filter((node) => this.of(node) < fewest + ZONE_SLACK)
      .sort((a, b) => inZone(a) - inZone(b) || this.of(a) - this.of(b) || (own.get(a) ?? 0) - (own.get(b) ?? 0))[0];
  }

  /** Records that a shard of the topic was assigned or moved. */
  put(topic: Topic, to: number, from?: number): void {
    for (const counts of [this.#all, this.#ofTopic(topic)]) {
      add(counts, to, 1);
      if (from !== undefined) add(counts, from, -1);
    }
  }

  #ofTopic({ id }: Topic): Map<number, number> {
    let counts = this.#byTopic.get(id);
    if (counts === undefined) {
      counts = new Map(this.#moving.get(id));
      this.#byTopic.set(id, counts);
      const { owned } = this.#cluster;
      for (const node of owned.nodes()) add(counts, node, owned.shardsOf(node).get(id)?.size ?? 0);
    }
    return counts;
  }
}

function add<Key>(counts: Map<Key, number>, key: Key, count: number): void {
  counts.set(key, (counts.get(key) ?? 0) + count);
}
