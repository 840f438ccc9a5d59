/**
 * Moves shards between live nodes: every movable shard off a draining node, some off a node that has many more than
 * the others, and some out of a zone that has more than its share of a topic. A shard whose records are on its owner's
 * disk is not moved.
 */

import type { Cluster } from '../membership/cluster.ts';
import { shardName } from '../membership/rows.ts';
import type { MetaGuard } from '../meta/port.ts';
import type { Topic } from '../topic.ts';
import { planFirstShare } from './first-share.ts';
import type { ScanOptions } from './only-copies.ts';
import { Placement } from './placement.ts';
import { planZoneSpread } from './zone-spread.ts';

/** Maximum number of moves in progress. */
const MAX_CONCURRENT_MOVES = 20;
/** The same while a disposable broker is new or stopping, since it has only seconds. */
const MAX_URGENT_MOVES = 200;
const MOVES_PER_COMMIT = 50;
/** A disposable broker is new from the first of these times after it has registered until the second. */
const NEWCOMER_MS = { from: 1000, until: 60_000 };
/** After a move is requested, the shard is not moved again for this long. */
const COOLDOWN_MS = 600_000;
/** Cooldown on a draining node: whatever prevented the last move may have cleared. */
const DRAIN_COOLDOWN_MS = 10_000;
/** A node that has just returned gets no shards from overloaded nodes for this long, since it may fail again. */
const SETTLING_PERIOD_MS = 60_000;
/** `SETTLING_PERIOD_MS` doubles with each further failure of the node, at most this many times. */
const MAX_DOUBLINGS = 5;
/** A node is overloaded when it exceeds the mean by both this fraction and this number of shards. */
const OVERLOAD_THRESHOLD = { part: 0.1, count: 5 };

export interface Move {
  readonly name: string;
  readonly to: number;
  /** The shard's records are stored on its owner. */
  readonly isLocal: boolean;
}

interface PlanConstraints {
  readonly capacity: number;
  /** Whether shards may move only to give each zone its share of the topic. */
  maySpread(topic: Topic): boolean;
  isSettled(node: number): boolean;
  isInCooldown(name: string, isDraining: boolean): boolean;
}

export class Balancer {
  readonly #options: ScanOptions;
  /** When each node's current session was first seen, in monotonic ms. */
  readonly #seen = new Map<number, { readonly session: string; readonly since: number }>();
  /** When a move was last requested for each shard, oldest first. */
  readonly #requested = new Map<string, { readonly at: number; readonly from: number | undefined }>();
  /** Set while the cluster is unchanged since a plan without moves, so that a lasting imbalance costs nothing. */
  #inputsOfEmptyPlan: string | undefined;

  constructor(options: ScanOptions & { onTopicChanged(listener: () => void): void }) {
    this.#options = options;
    const onChange = (): void => {
      this.#inputsOfEmptyPlan = undefined;
    };
    options.cluster.listen(onChange);
    options.onTopicChanged(onChange);
  }

  /** Runs one balancing round on the controller. `guard` ensures that this node is still the controller. */
  async round(guard: MetaGuard): Promise<void> {
    const { cluster, clock } = this.#options;
    const now = clock.monotonic();
    const nodes = cluster.upBrokers();
    for (const { node, session } of nodes)
      if (this.#seen.get(node)?.session !== session) this.#seen.set(node, { session, since: now });
    for (const node of this.#seen.keys()) if (cluster.stateOf(node) === undefined) this.#seen.delete(node);
    const moves = [...cluster.moves()];
    const recordRequest = (name: string): void =>
      void this.#requested.set(name, { at: now, from: cluster.ownerByName(name)?.node });
    for (const [name] of moves) if (!this.#requested.has(name)) recordRequest(name);
    const overdue = new Set<string>();
    for (const [name, { at }] of this.#requested) {
      if (now - at < COOLDOWN_MS) break;
      overdue.add(name);
      this.#requested.delete(name);
    }
    const isObsolete = ([name, { to }]: (typeof moves)[number]): boolean =>
      overdue.has(name) || !cluster.acceptsShards(to) || !isOwnedByOtherLiveNode(cluster, name, to);
    const obsolete = moves.filter(isObsolete);
    await cluster.cancelMoves(obsolete.map(([name]) => name));
    const newcomers = nodes.flatMap(({ node }) => (this.#isNewcomer(node) ? node : []));
    const isUrgent =
      newcomers.length > 0 || nodes.some(({ node, isDraining }) => isDraining && cluster.isDisposable(node));
    const freeSlots = (isUrgent ? MAX_URGENT_MOVES : MAX_CONCURRENT_MOVES) - (moves.length - obsolete.length);
    if (freeSlots <= 0) return;
    const isSettled = (node: number): boolean => this.#isSettled(node);
    const isInCooldown = (name: string, isDraining: boolean): boolean => {
      const request = this.#requested.get(name);
      if (request === undefined) return false;
      // a shard that has just arrived on a draining node may be moved again immediately
      return isDraining
        ? request.from === cluster.ownerByName(name)?.node && now - request.at < DRAIN_COOLDOWN_MS
        : now - request.at < COOLDOWN_MS;
    };
    const settled = nodes.flatMap(({ node }) => (isSettled(node) ? node : []));
    const inputs = `${this.#requested.size} ${settled} ${newcomers}`;
    const dependsOnTime = newcomers.length > 0 || nodes.some(({ isDraining }) => isDraining);
    if (inputs === this.#inputsOfEmptyPlan && !dependsOnTime) return;
    // the first share of a new broker ignores zones, and could undo the spread
    const maySpread = (topic: Topic): boolean => newcomers.length === 0 && !isPlacedManually(cluster, topic);
    const constraints = { capacity: freeSlots, maySpread, isSettled, isInCooldown };
    let planned = this.#planFirstShare(newcomers, constraints);
    if (planned.length === 0) planned = this.#plan(constraints);
    this.#inputsOfEmptyPlan = planned.length === 0 ? inputs : undefined;
    while (planned.length > 0) {
      const some = planned.splice(0, MOVES_PER_COMMIT);
      const movable = await this.#withoutLocalData(some);
      if (movable.length > 0 && !(await cluster.ask(movable, [guard]))) return;
      for (const { name } of some) {
        this.#requested.delete(name);
        recordRequest(name);
      }
    }
  }

  /**
   * The node has failed repeatedly, and has not yet run long enough since. It should get shards only if no other node
   * can take them.
   */
  isOnProbation(node: number): boolean {
    return this.#options.cluster.failuresOf(node) > 1 && !this.#isSettled(node);
  }

  /** A disposable broker that has just joined. It has never failed, so it need not prove that it stays up. */
  #isNewcomer(node: number): boolean {
    const { cluster, clock } = this.#options;
    if (!cluster.isDisposable(node) || !cluster.acceptsShards(node) || cluster.failuresOf(node) > 0) return false;
    const ageMs = clock.monotonic() - (this.#seen.get(node)?.since ?? Number.POSITIVE_INFINITY);
    return ageMs >= NEWCOMER_MS.from && ageMs < NEWCOMER_MS.until;
  }

  #isSettled(node: number): boolean {
    const { cluster, clock } = this.#options;
    if (this.#isNewcomer(node)) return true;
    const seen = this.#seen.get(node);
    const isCurrent = cluster.upBrokers().some((one) => one.node === node && one.session === seen?.session);
    const doublings = Math.min(Math.max(cluster.failuresOf(node) - 1, 0), MAX_DOUBLINGS);
    return seen !== undefined && isCurrent && clock.monotonic() - seen.since >= SETTLING_PERIOD_MS * 2 ** doublings;
  }

  /** Plans the moves that would balance the nodes now, ignoring cooldowns. */
  async planRebalance(): Promise<Move[]> {
    const pinned = new Set<string>();
    for (;;) {
      const planned = this.#plan({
        capacity: Number.POSITIVE_INFINITY,
        maySpread: () => true,
        isSettled: () => true,
        isInCooldown: (name) => pinned.has(name),
      });
      const movable = new Set(await this.#withoutLocalData(planned));
      if (movable.size === planned.length) return planned;
      for (const move of planned) if (!movable.has(move)) pinned.add(move.name);
    }
  }

  /** Filters out shards that have records on their owner's disk, since the owner would refuse to move them. */
  async #withoutLocalData(moves: readonly Move[]): Promise<Move[]> {
    const movable: Move[] = [];
    for (const move of moves) {
      const hasSegments = async (): Promise<boolean> =>
        (await this.#options.meta.list({ prefix: `chain/${move.name}/`, limit: 1 })).entries.length > 0;
      if (!move.isLocal || !(await hasSegments())) movable.push(move);
    }
    return movable;
  }

  /** Shards that have moved recently may move again, since brokers often join one after the other. */
  #planFirstShare(newcomers: readonly number[], { capacity, isInCooldown }: PlanConstraints): Move[] {
    const { cluster } = this.#options;
    const [anyNewcomer] = newcomers;
    if (anyNewcomer === undefined) return [];
    const nodes = cluster.upBrokers();
    const placement = new Placement(cluster);
    // the shards of a draining node move first, and may fill the newcomers up
    const isBusyDraining = nodes.some(
      ({ node, isDraining }) => isDraining && cluster.isDisposable(node) && placement.of(node) > 0,
    );
    if (isBusyDraining) return [];
    const moving = new Set([...cluster.moves()].map(([name]) => name));
    const isExcluded = (name: string, topic: Topic): boolean =>
      moving.has(name) || isInCooldown(name, true) || !cluster.mayOwn(anyNewcomer, topic);
    return planFirstShare({
      placement,
      newcomers,
      brokers: nodes.flatMap(({ node, isDraining }) => (isDraining ? [] : node)),
      capacity,
      shardsOf: (node) => this.#movable(node, isExcluded),
    }).map((move) => ({ ...move, isLocal: false }));
  }

  #plan({ capacity: freeSlots, maySpread, isSettled, isInCooldown }: PlanConstraints): Move[] {
    const { cluster } = this.#options;
    const nodes = cluster.upBrokers();
    const eligible = nodes.filter(({ isDraining }) => !isDraining).map(({ node }) => node);
    const settled = eligible.filter(isSettled);
    if (eligible.length === 0 || nodes.length === 1) return [];
    const placement = new Placement(cluster);
    const mean = eligible.reduce((sum, node) => sum + placement.of(node), 0) / eligible.length;
    const isOverloaded = (node: number): boolean =>
      placement.of(node) > mean * (1 + OVERLOAD_THRESHOLD.part) &&
      placement.of(node) >= mean + OVERLOAD_THRESHOLD.count;
    const moves: Move[] = [];
    for (const { node: from, isDraining } of nodes) {
      if (!isDraining && !isOverloaded(from)) continue;
      const targets = settled.length > 0 || !isDraining ? settled : eligible;
      if (!targets.some((node) => isDraining || placement.of(node) < mean)) continue;
      for (const { topic, name } of this.#movable(from, (shard) => isInCooldown(shard, isDraining))) {
        const underloaded = targets.filter((node) => placement.of(node) < mean);
        const to = placement.chooseNode(
          isDraining ? targets : placement.keepingSpread(underloaded, topic, from),
          topic,
          from,
        );
        if (moves.length >= freeSlots) break;
        if (to === undefined) continue;
        if (!isDraining && placement.of(from) <= Math.ceil(mean)) break;
        placement.put(topic, to, from);
        moves.push({ name, to, isLocal: this.#isLocal(topic) });
      }
    }
    if (!placement.hasZones) return moves;
    const planned = new Set(moves.map(({ name }) => name));
    const isExcluded = (name: string): boolean => planned.has(name) || isInCooldown(name, false);
    const needsSpread = (topic: Topic): boolean =>
      !this.#isLocal(topic) && !placement.isSpread(topic) && maySpread(topic);
    const sources = new Map(eligible.map((node) => [node, this.#movable(node, isExcluded, needsSpread)]));
    const spread = planZoneSpread(placement, sources, settled, freeSlots - moves.length);
    return [...moves, ...spread.map((move) => ({ ...move, isLocal: false }))];
  }

  #isLocal(topic: Topic): boolean {
    return this.#options.engines.get(topic.settings.engine)?.capabilities.placement !== 'cluster';
  }

  /** Yields the node's movable shards, each time from the topic that has the most of them left. */
  *#movable(
    node: number,
    isExcluded: (name: string, topic: Topic) => boolean,
    isWanted: (topic: Topic) => boolean = () => true,
  ): Generator<{ topic: Topic; name: string }> {
    const { cluster, topicById } = this.#options;
    const left = [...cluster.owned.shardsOf(node)].flatMap(([id, indexes]) => {
      const topic = topicById(id);
      return topic === undefined || !isWanted(topic) ? [] : { topic, count: indexes.size, indexes: indexes.values() };
    });
    left.sort((a, b) => b.count - a.count);
    // each pass takes one shard from every topic that has `level` shards left
    for (let level = left[0]?.count ?? 0; level > 0; level--)
      for (const { topic, count, indexes } of left) {
        if (count < level) break;
        const name = shardName(topic.id, indexes.next().value ?? -1);
        if (cluster.assignedNodeOf(name) === node && !isExcluded(name, topic)) yield { topic, name };
      }
  }
}

/** One shard counts for its whole topic, because moving another shard back would also undo the operator's move. */
function isPlacedManually(cluster: Cluster, { id, shards }: Topic): boolean {
  for (let index = 0; index < shards; index++) if (cluster.manualNodeOf(id, index) !== undefined) return true;
  return false;
}

/** Whether the shard is owned by a node that is up and is not the target. */
function isOwnedByOtherLiveNode(cluster: Cluster, name: string, to: number): boolean {
  const owner = cluster.ownerByName(name)?.node;
  return owner !== undefined && owner !== to && cluster.stateOf(owner) === 'up';
}
