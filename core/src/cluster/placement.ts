import type { Cluster } from '../membership/cluster.ts';
import { parseShardName } from '../membership/rows.ts';
import type { Topic } from '../topic.ts';

/** The imbalance in shards that is accepted to prefer one of several zones that have room for a shard. */
const ZONE_SLACK = 4;

type Zone = string | undefined;

/** Derived from one version of the nodes' rows. */
interface Layout {
  readonly nodesVersion: number;
  /** The brokers that accept shards. */
  readonly brokers: readonly number[];
  readonly hasZones: boolean;
  /** Each zone's share. Computed on demand, and again for an altered topic, which is a new object. */
  readonly shares: WeakMap<Topic, Map<Zone, number>>;
}

/**
 * Counts each node's shards, in total and per topic. A moving shard counts for its target node.
 *
 * A zone's share of a topic is proportional to its number of brokers. Keeping each zone within one shard of its share
 * comes before the nodes' totals, so that consumers in every zone find shards there.
 */
export class Placement {
  readonly #cluster: Cluster;
  readonly #all = new Map<number, number>();
  /** By topic id. Computed on demand. */
  readonly #byTopic = new Map<string, Map<number, number>>();
  /** How the pending moves change each node's count, by topic id. */
  readonly #moving = new Map<string, Map<number, number>>();
  #cachedLayout: Layout | undefined;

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

  /** Whether the brokers that accept shards are in several zones. */
  get hasZones(): boolean {
    return this.#layout.hasZones;
  }

  of(node: number): number {
    return this.#all.get(node) ?? 0;
  }

  /**
   * Chooses among the nodes with roughly the fewest shards, in the zones that lack their share. Prefers the zone with
   * the fewest shards of the topic, then the node with the fewest in total, then the node with the fewest of the topic.
   * @param from the shard's current owner
   */
  chooseNode(candidates: readonly number[], topic: Topic, from?: number): number | undefined {
    const allowed = candidates.filter((node) => this.#cluster.mayOwn(node, topic));
    const zones = this.#byZone(topic, from);
    const needs = allowed.map((node) => needOf(this.#excess(topic, zones, node)));
    const greatest = Math.max(...needs);
    const nodes = allowed.filter((_, at) => needs[at] === greatest);
    const own = this.#ofTopic(topic);
    const inZone = (node: number): number => zones.get(this.#zoneOf(node)) ?? 0;
    const fewest = Math.min(...nodes.map((node) => this.of(node)));
    return nodes
      .filter((node) => this.of(node) < fewest + ZONE_SLACK)
      .sort((a, b) => inZone(a) - inZone(b) || this.of(a) - this.of(b) || (own.get(a) ?? 0) - (own.get(b) ?? 0))[0];
  }

  /** The candidates to which a shard can move without taking a zone a whole shard away from its share. */
  keepingSpread(candidates: readonly number[], topic: Topic, from: number): readonly number[] {
    if (!this.hasZones) return candidates;
    const zones = this.#byZone(topic);
    const mayLeave = this.#excess(topic, zones, from) > 0;
    return candidates.filter(
      (to) => this.#zoneOf(to) === this.#zoneOf(from) || (mayLeave && this.#excess(topic, zones, to) < 0),
    );
  }

  /** Whether each zone is less than one shard away from its share of the topic. */
  isSpread(topic: Topic): boolean {
    if (topic.shards === 1) return true;
    const zones = this.#byZone(topic);
    return this.#layout.brokers.every((node) => Math.abs(this.#excess(topic, zones, node)) < 1);
  }

  /** The candidates to which a shard should move, because either zone is at least one shard away from its share. */
  improvingSpread(candidates: readonly number[], topic: Topic, from: number): readonly number[] {
    const zones = this.#byZone(topic);
    const excess = (node: number): number => this.#excess(topic, zones, node);
    if (excess(from) <= 0) return [];
    return candidates.filter((to) => (excess(from) >= 1 ? excess(to) < 0 : excess(to) <= -1));
  }

  /** Records that a shard of the topic was assigned or moved. */
  put(topic: Topic, to: number, from?: number): void {
    for (const counts of [this.#all, this.#ofTopic(topic)]) {
      add(counts, to, 1);
      if (from !== undefined) add(counts, from, -1);
    }
  }

  get #layout(): Layout {
    const cluster = this.#cluster;
    const { nodesVersion } = cluster;
    if (this.#cachedLayout?.nodesVersion !== nodesVersion) {
      const brokers = cluster.upBrokers().flatMap(({ node }) => (cluster.acceptsShards(node) ? node : []));
      const hasZones = new Set(brokers.map((node) => this.#zoneOf(node))).size > 1;
      this.#cachedLayout = { nodesVersion, brokers, hasZones, shares: new WeakMap() };
    }
    return this.#cachedLayout;
  }

  #zoneOf(node: number): Zone {
    return this.#cluster.traitsOf(node).zone;
  }

  /** Counts the topic's shards in each zone, without one that leaves the node `from`. */
  #byZone(topic: Topic, from?: number): Map<Zone, number> {
    const zones = new Map<Zone, number>();
    for (const [node, count] of this.#ofTopic(topic))
      if (this.#cluster.acceptsShards(node)) add(zones, this.#zoneOf(node), node === from ? count - 1 : count);
    return zones;
  }

  /** By how many shards the node's zone exceeds its share of the topic. */
  #excess(topic: Topic, counts: ReadonlyMap<Zone, number>, node: number): number {
    if (!this.hasZones) return 0;
    let shares = this.#layout.shares.get(topic);
    if (shares === undefined) {
      const brokers = this.#layout.brokers.filter((broker) => this.#cluster.mayOwn(broker, topic));
      const zones = new Map<Zone, number>();
      for (const broker of brokers) add(zones, this.#zoneOf(broker), 1);
      shares = new Map([...zones].map(([zone, count]) => [zone, (topic.shards * count) / brokers.length]));
      this.#layout.shares.set(topic, shares);
    }
    const zone = this.#zoneOf(node);
    return (counts.get(zone) ?? 0) - (shares.get(zone) ?? 0);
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

/** Ranks a zone: it lacks a whole shard, a fraction of one, or nothing. */
function needOf(excess: number): number {
  if (excess <= -1) return 2;
  return excess < 0 ? 1 : 0;
}

function add<Key>(counts: Map<Key, number>, key: Key, count: number): void {
  counts.set(key, (counts.get(key) ?? 0) + count);
}
