/**
 * Moves shards between live nodes: every movable shard off a draining node, and some off a node that has many more than
 * the others. A shard whose records are on its owner's disk is not moved.
 */
import type { Topic } from '../adapter.ts';
import type { MetaGuard } from '../meta/port.ts';
import type { Cluster } from './cluster.ts';
import type { ScanOptions } from './only-copies.ts';
import { Placement } from './placement.ts';
import { shardName } from './rows.ts';

/** Maximum number of moves in progress. */
const MAX_CONCURRENT_MOVES = 20;
/** After a move is requested, the shard is not moved again for this long. */
const COOLDOWN_MS = 600_000;
/** Cooldown on a draining node: whatever prevented the last move may have cleared. */
const DRAIN_COOLDOWN_MS = 10_000;
/** A node that has just returned gets no shards from overloaded nodes for this long, since it may fail again. */
const SETTLED_MS = 60_000;
/** That wait doubles with each further failure of the node, this many times at most. */
const MAX_DOUBLINGS = 5;
/** A node is overloaded when it exceeds the mean by both this fraction and this number of shards. */
const OVERLOAD_THRESHOLD = { part: 0.1, count: 5 };

export interface Move {
  readonly name: string;
  readonly to: number;
  /** The shard's records are stored on its owner. */
  readonly isLocal: boolean;
}

interface Limits {
  readonly capacity: number;
  isSettled(node: number): boolean;
  isResting(name: string, isDraining: boolean): boolean;
}

export class Balancer {
  readonly #options: ScanOptions;
  /** When each node's current session was first seen, in monotonic ms. */
  readonly #seen = new Map<number, { readonly session: string; readonly since: number }>();
  /** When a move was last requested for each shard, oldest first. */
  readonly #requested = new Map<string, { readonly at: number; readonly from: number | undefined }>();

  constructor(options: ScanOptions) {
    this.#options = options;
  }

  /** Runs one balancing round on the controller. `guard` ensures that this node is still the controller. */
  async round(guard: MetaGuard): Promise<void> {
    const { cluster, clock } = this.#options;
    const now = clock.monotonic();
    const nodes = cluster.upBrokers();
    for (const { node, session } of nodes)
      if (this.#seen.get(node)?.session !== session) this.#seen.set(node, { session, since: now });
    const moves = [...cluster.moves()];
    const ask = (name: string): void =>
      void this.#requested.set(name, { at: now, from: cluster.ownerByName(name)?.node });
    for (const [name] of moves) if (!this.#requested.has(name)) ask(name);
    const overdue = new Set<string>();
    for (const [name, { at }] of this.#requested) {
      if (now - at < COOLDOWN_MS) break;
      overdue.add(name);
      this.#requested.delete(name);
    }
    const isObsolete = ([name, { to }]: (typeof moves)[number]): boolean =>
      overdue.has(name) || !cluster.takesShards(to) || !isOwned(cluster, name, to);
    const obsolete = moves.filter(isObsolete);
    await cluster.cancelMoves(obsolete.map(([name]) => name));
    const room = MAX_CONCURRENT_MOVES - (moves.length - obsolete.length);
    if (room <= 0) return;
    const isSettled = (node: number): boolean => this.#isSettled(node);
    const isResting = (name: string, isDraining: boolean): boolean => {
      const asked = this.#requested.get(name);
      if (asked === undefined) return false;
      // one that has just arrived on a draining node leaves again at once
      return isDraining
        ? asked.from === cluster.ownerByName(name)?.node && now - asked.at < DRAIN_COOLDOWN_MS
        : now - asked.at < COOLDOWN_MS;
    };
    const planned = this.#plan({ capacity: room, isSettled, isResting });
    const free = await this.#withoutData(planned);
    if (free.length > 0 && !(await cluster.ask(free, [guard]))) return;
    for (const { name } of planned) {
      this.#requested.delete(name);
      ask(name);
    }
  }

  /**
   * The node has failed repeatedly, and has not yet run long enough since. It should get shards only if no other node
   * can take them.
   */
  isOnProbation(node: number): boolean {
    return this.#options.cluster.failuresOf(node) > 1 && !this.#isSettled(node);
  }

  #isSettled(node: number): boolean {
    const { cluster, clock } = this.#options;
    const seen = this.#seen.get(node);
    const isCurrent = cluster.upBrokers().some((one) => one.node === node && one.session === seen?.session);
    const doublings = Math.min(Math.max(cluster.failuresOf(node) - 1, 0), MAX_DOUBLINGS);
    return seen !== undefined && isCurrent && clock.monotonic() - seen.since >= SETTLED_MS * 2 ** doublings;
  }

  /** Plans the moves that would balance the nodes now, ignoring cooldowns. */
  async evenOut(): Promise<Move[]> {
    const bound = new Set<string>();
    for (;;) {
      const planned = this.#plan({
        capacity: Number.POSITIVE_INFINITY,
        isSettled: () => true,
        isResting: (name) => bound.has(name),
      });
      const free = new Set(await this.#withoutData(planned));
      if (free.size === planned.length) return planned;
      for (const move of planned) if (!free.has(move)) bound.add(move.name);
    }
  }

  /** Filters out shards that have records on their owner's disk, since the owner would refuse to move them. */
  async #withoutData(moves: readonly Move[]): Promise<Move[]> {
    const free: Move[] = [];
    for (const move of moves) {
      const isBound = async (): Promise<boolean> =>
        (await this.#options.meta.list({ prefix: `chain/${move.name}/`, limit: 1 })).entries.length > 0;
      if (!move.isLocal || !(await isBound())) free.push(move);
    }
    return free;
  }

  #plan({ capacity: room, isSettled, isResting }: Limits): Move[] {
    const { cluster } = this.#options;
    const nodes = cluster.upBrokers();
    const fit = nodes.filter(({ isDraining }) => !isDraining).map(({ node }) => node);
    const settled = fit.filter(isSettled);
    if (fit.length === 0 || nodes.length === 1) return [];
    const placement = new Placement(cluster);
    const mean = fit.reduce((sum, node) => sum + placement.of(node), 0) / fit.length;
    const isFull = (node: number): boolean =>
      placement.of(node) > mean * (1 + OVERLOAD_THRESHOLD.part) &&
      placement.of(node) >= mean + OVERLOAD_THRESHOLD.count;
    const moves: Move[] = [];
    for (const { node: from, isDraining } of nodes) {
      if (!isDraining && !isFull(from)) continue;
      const targets = settled.length > 0 || !isDraining ? settled : fit;
      for (const { topic, name } of this.#movable(from, (shard) => isResting(shard, isDraining))) {
        const to = placement.best(
          isDraining ? targets : targets.filter((node) => placement.of(node) < mean),
          topic,
          from,
        );
        if (moves.length >= room || to === undefined) break;
        if (!isDraining && placement.of(from) <= Math.ceil(mean)) break;
        placement.put(topic, to, from);
        const isLocal = this.#options.engines.get(topic.settings.engine)?.capabilities.placement !== 'cluster';
        moves.push({ name, to, isLocal });
      }
    }
    return moves;
  }

  /** Yields the node's movable shards, each time from the topic that has the most of them left. */
  *#movable(node: number, isResting: (name: string) => boolean): Generator<{ topic: Topic; name: string }> {
    const { cluster, topics } = this.#options;
    const left: { topic: Topic; names: string[] }[] = [];
    for (const topic of topics()) {
      const names = Array.from({ length: topic.shards }, (_, index) => shardName(topic.id, index)).filter(
        (name) => cluster.assignedNodeOf(name) === node && !isResting(name),
      );
      if (names.length > 0) left.push({ topic, names });
    }
    while (left.length > 0) {
      const most = left.reduce((a, b) => (b.names.length > a.names.length ? b : a));
      const name = most.names.pop();
      if (name === undefined) return;
      yield { topic: most.topic, name };
    }
  }
}

/** Whether the shard is owned by a node that is up and is not the target. */
function isOwned(cluster: Cluster, name: string, to: number): boolean {
  const owner = cluster.ownerByName(name)?.node;
  return owner !== undefined && owner !== to && cluster.stateOf(owner) === 'up';
}
