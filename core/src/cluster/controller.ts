/**
 * Assigns shard owners. It is active on one node at a time. Every change is guarded by the `controller` row, so two
 * nodes that both believe they are the controller do no harm. A node is declared down when it has sent no heartbeat for
 * its failure timeout, by this node's clock, while Meta returned this node's own heartbeats. Neither a slow Meta nor a
 * pause of this node therefore makes a node look dead. The shards of a node that is down or impaired get new owners. A
 * round examines all topics only after a node has changed. Otherwise it examines those whose settings or owners have
 * changed.
 */

import { hasRole } from '../broker/roles.ts';
import { headKey, isUnsealed, type SegmentRow } from '../chain/chain.ts';
import { readChains, readHeads } from '../chain/read-chains.ts';
import { epochOfHead } from '../chain/stored-epochs.ts';
import {
  CONTROLLER_KEY,
  controllerCodec,
  type HeartbeatRow,
  NODES,
  nodeCodec,
  ownerCodec,
  shardName,
} from '../membership/rows.ts';
import { META_LIMITS, type MetaGuard } from '../meta/port.ts';
import { Pace } from '../runtime/async/pace.ts';
import type { Counter, Logger, Metrics, Random } from '../runtime/world.ts';
import type { Topic } from '../topic.ts';
import type { Balancer } from './balancer.ts';
import { DEFAULT_FAILURE_TIMEOUT_MS } from './health/failure-timeout.ts';
import type { ScanOptions } from './only-copies.ts';
import { Placement } from './placement.ts';

const MIN_OWN_HEARTBEATS = 2;
/** Owners assigned per commit. Each takes two guards and one row. */
const OWNERS_PER_COMMIT: number = Math.floor((META_LIMITS.operations - 1) / 3);
/** Number of topics whose segments are read concurrently. */
const TOPIC_CONCURRENCY = 64;
/** Commits per round trip to Meta. More would delay the heartbeats that queue behind them. */
const COMMITS_PER_CALL = 24;

export interface ControllerOptions extends ScanOptions {
  readonly random: Random;
  readonly logger: Logger;
  readonly balancer: Balancer;
  readonly metrics: Metrics;
  /** For a node that has no heartbeat with a timeout yet. */
  readonly failureTimeoutMs?: number;
  /** Registers a listener for topics that are created or altered. */
  onTopicChanged(listener: (topicId: string) => void): void;
  /** The node's last heartbeat. */
  lastHeartbeatOf(node: number): HeartbeatRow | undefined;
}

interface LastHeartbeat {
  readonly beat: string;
  /** Monotonic ms. */
  readonly at: number;
  readonly ownHeartbeats: number;
}

/**
 * A shard that needs an owner, as it was before its segments were read. Later changes are handled in the next round.
 */
interface UnassignedShard {
  readonly name: string;
  readonly index: number;
  /** The owner that is down or impaired. */
  readonly former: number | undefined;
  /** The epoch in the owner row. */
  readonly epoch: number;
  /** Higher than `epoch` for a shard that was restored, or written before the node became a cluster. */
  readonly headEpoch: number;
  readonly owner: MetaGuard;
  /** Guards against new segments: adding a segment row always changes the head. */
  readonly head: MetaGuard;
}

interface UnassignedTopic {
  readonly topic: Topic;
  readonly indexes: readonly number[];
}

interface Assignment {
  readonly shard: UnassignedShard;
  readonly node: number;
}

/** Where shards without an owner may go. */
interface Targets {
  readonly living: ReadonlySet<number>;
  /** The live nodes that are not impaired, or all of them if every one is. */
  readonly serving: ReadonlySet<number>;
  /** The serving nodes that should get shards. */
  readonly fit: readonly number[];
  readonly placement: Placement;
}

export class Controller {
  readonly #options: ControllerOptions;
  readonly #lastHeartbeats = new Map<number, LastHeartbeat>();
  /** Shards that are waiting for a node that is down, by name, with the state that this decision was based on. */
  readonly #waiting = new Map<string, string>();
  /** The ids of topics that may have shards without a serving owner. */
  readonly #pending = new Set<string>();
  #areAllPending = false;
  /** The number of removed nodes at the last check. */
  #removed = 0;
  #guard: MetaGuard | undefined;
  /** Each node's shard counts. Computed at most once between two full rounds, and updated as owners are assigned. */
  #placement: Placement | undefined;
  readonly #failovers: Counter;

  constructor(options: ControllerOptions) {
    this.#options = options;
    const onChange = (topicId?: string): void => {
      if (topicId === undefined) this.#areAllPending = true;
      else if (this.#guard !== undefined) this.#pending.add(topicId);
    };
    options.onTopicChanged(onChange);
    options.cluster.listen(onChange);
    this.#failovers = options.metrics.counter(
      'robust_cluster_failovers_total',
      'Shards that this node, as the controller, has taken from an owner that was down or impaired',
    );
  }

  /**
   * Detects silent nodes and takes over from a silent controller. As the controller, also assigns owners and balances
   * shards.
   * @param ownHeartbeats how many of this node's heartbeats have come back from Meta
   * @param overdueMs how late the next one is. The heartbeats of the others may be waiting to be read for as long
   */
  async round(session: string, ownHeartbeats: number, overdueMs: number): Promise<void> {
    this.#placement = undefined;
    const silent = this.#findSilentNodes(ownHeartbeats, overdueMs);
    const before = this.#guard;
    this.#guard = await this.#acquireRole(session, silent);
    this.#options.cluster.isController = this.#guard !== undefined;
    if (this.#guard === undefined) return;
    if (this.#guard.revision !== before?.revision) this.#areAllPending = true;
    for (const node of silent) await this.#markDown(node, this.#guard);
    await this.#assignOwners(this.#guard);
    await this.#options.balancer.round(this.#guard);
  }

  /** Assigns owners in these topics only, so that creating a topic does not scan all the others. */
  async place(topicIds: readonly string[]): Promise<void> {
    if (this.#guard !== undefined) await this.#assignOwners(this.#guard, topicIds);
  }

  /** Gives up the controller role so that another node can take it. */
  async leave(): Promise<void> {
    const { cluster, meta, random } = this.#options;
    const guard = this.#guard;
    this.#guard = undefined;
    cluster.isController = false;
    if (guard !== undefined) await meta.commit({ id: random.uuid(), guards: [guard], deletes: [CONTROLLER_KEY] });
  }

  #findSilentNodes(ownHeartbeats: number, overdueMs: number): number[] {
    const { cluster, clock, lastHeartbeatOf, failureTimeoutMs = DEFAULT_FAILURE_TIMEOUT_MS } = this.#options;
    const now = clock.monotonic();
    const silent: number[] = [];
    for (const node of this.#lastHeartbeats.keys())
      if (cluster.stateOf(node) === undefined) this.#lastHeartbeats.delete(node);
    for (const [id, { state, session }] of cluster.nodes()) {
      const node = Number(id);
      const { at, count, timeoutMs = failureTimeoutMs } = lastHeartbeatOf(node) ?? {};
      // a node that was declared down starts a new session, which also counts as a sign of life
      const beat = `${session} ${at} ${count}`;
      const last = this.#lastHeartbeats.get(node);
      if (last === undefined || last.beat !== beat || state !== 'up') {
        this.#lastHeartbeats.set(node, { beat, at: now, ownHeartbeats });
      } else if (
        now - overdueMs - last.at >= timeoutMs &&
        ownHeartbeats - last.ownHeartbeats >= MIN_OWN_HEARTBEATS &&
        node !== cluster.node
      ) {
        silent.push(node);
      }
    }
    return silent;
  }

  /** @returns the guard for the controller's changes, if this node is the controller */
  async #acquireRole(session: string, silent: readonly number[]): Promise<MetaGuard | undefined> {
    const { cluster, meta, random, logger } = this.#options;
    const holder = cluster.controller.get('');
    const guard = { key: CONTROLLER_KEY, revision: cluster.controller.revisionOf('') };
    if (holder?.node === cluster.node && holder.session === session) return guard;
    const isFree =
      holder === undefined ||
      silent.includes(holder.node) ||
      // a node that is cut off may be unable to read from Meta
      (cluster.impairmentOf(holder.node) === 'network' && cluster.impairmentOf(cluster.node) !== 'network') ||
      cluster.stateOf(holder.node) !== 'up';
    // the holder renews the role in each new session, whatever its roles: no other node takes it from a live one
    if (holder?.node !== cluster.node && (!isFree || this.#defersToMetaNode(silent))) return undefined;
    const result = await meta.commit({
      id: random.uuid(),
      guards: [guard],
      puts: [{ key: CONTROLLER_KEY, value: controllerCodec.encode({ node: cluster.node, session }) }],
    });
    if (!result.ok) return undefined;
    cluster.controller.take('', { node: cluster.node, session }, result.revision);
    logger.info({ node: cluster.node }, 'this node is now the controller');
    return { key: CONTROLLER_KEY, revision: result.revision };
  }

  /** Nodes with the meta role are preferred as controller. With etcd there may be none. */
  #defersToMetaNode(silent: readonly number[]): boolean {
    const { cluster } = this.#options;
    if (hasRole(cluster.traitsOf(cluster.node), 'meta')) return false;
    return cluster.living().some((node) => hasRole(node, 'meta') && !silent.includes(node.id));
  }

  async #markDown(node: number, guard: MetaGuard): Promise<void> {
    const { meta, random, logger } = this.#options;
    const key = `${NODES}${node}`;
    const found = await meta.get(key);
    if (found === undefined) return;
    const row = nodeCodec.decode(found.value, key);
    if (row.state !== 'up') return;
    const result = await meta.commit({
      id: random.uuid(),
      guards: [guard, { key, revision: found.revision }],
      puts: [{ key, value: nodeCodec.encode({ ...row, state: 'down', failures: (row.failures ?? 0) + 1 }) }],
    });
    if (result.ok) logger.warn({ node }, 'a node missed its heartbeats: reassigning its shards where possible');
  }

  async #assignOwners(guard: MetaGuard, topicIds?: readonly string[]): Promise<void> {
    const { cluster, meta, balancer } = this.#options;
    const up = cluster.upBrokers();
    if (up.length === 0) return;
    const living = new Set(up.map(({ node }) => node));
    const serving = new Set(preferred([...living], (node) => cluster.canServe(node)));
    const staying = preferred([...serving], (node) => cluster.acceptsShards(node));
    const fit = preferred(staying, (node) => !balancer.isOnProbation(node));
    const removed = [...cluster.nodes()].filter(([, { state }]) => state === 'removed').length;
    // shards no longer wait for a removed node
    if (removed !== this.#removed) this.#waiting.clear();
    this.#removed = removed;
    const unassigned = await this.#findUnassigned(topicIds ?? this.#takePending(), serving);
    if (unassigned.length === 0) return;
    this.#placement ??= new Placement(cluster);
    const targets = { living, serving, fit, placement: this.#placement };
    const assignments: Assignment[] = [];
    const load = async ({ topic, indexes }: UnassignedTopic) => {
      const shards = await this.#loadUnassigned(topic, indexes);
      return { topic, shards, chains: await readChains(meta, topic, indexes) };
    };
    for (let at = 0; at < unassigned.length; at += TOPIC_CONCURRENCY) {
      for (const { topic, shards, chains } of await Promise.all(unassigned.slice(at, at + TOPIC_CONCURRENCY).map(load)))
        for (const shard of shards) {
          const node = this.#choose(topic, shard, chains.get(shard.index) ?? [], targets);
          if (node !== undefined) assignments.push({ shard, node });
          if (assignments.length === COMMITS_PER_CALL * OWNERS_PER_COMMIT) await this.#commit(assignments, guard);
        }
      if (assignments.length > 0) await this.#commit(assignments, guard);
    }
  }

  #takePending(): string[] {
    const topicIds = this.#areAllPending ? Array.from(this.#options.topics(), ({ id }) => id) : [...this.#pending];
    this.#areAllPending = false;
    this.#pending.clear();
    return topicIds;
  }

  /** Returns the shards that need an owner, most urgent first. A topic stays pending until it has none of them. */
  async #findUnassigned(topicIds: readonly string[], serving: ReadonlySet<number>): Promise<UnassignedTopic[]> {
    const pace = new Pace(this.#options.clock);
    const unassigned: UnassignedTopic[] = [];
    for (const id of topicIds) {
      const topic = this.#options.topicById(id);
      if (topic === undefined) continue;
      const indexes: number[] = [];
      for (let index = 0; index < topic.shards; index++)
        if (this.#needsOwner(topic, index, serving)) indexes.push(index);
      if (indexes.length > 0) {
        unassigned.push({ topic, indexes });
        this.#pending.add(id);
      }
      await pace.step(topic.shards);
    }
    return unassigned.sort((a, b) => this.#priorityOf(a) - this.#priorityOf(b));
  }

  /**
   * Assignment priority: first internal topics, which brokers depend on, then new topics, which a client is waiting
   * for.
   */
  #priorityOf({ topic, indexes: [first = 0] }: UnassignedTopic): number {
    if (topic.internal) return 0;
    return this.#options.cluster.ownerOf(topic.id, first) === undefined ? 1 : 2;
  }

  /** Whether the shard has no owner, or an owner that cannot serve. */
  #needsOwner(topic: Topic, index: number, serving: ReadonlySet<number>): boolean {
    const { cluster } = this.#options;
    const owner = cluster.ownerOf(topic.id, index);
    if (owner !== undefined && serving.has(owner.node) && cluster.mayOwn(owner.node, topic)) return false;
    if (![...serving].some((node) => cluster.mayOwn(node, topic))) return false;
    if (owner === undefined) return true;
    return this.#waiting.get(shardName(topic.id, index)) !== this.#waitKey(topic, owner.epoch, owner.node);
  }

  /** A shard that is waiting for a node is not reconsidered until this value changes. */
  #waitKey({ settings }: Topic, epoch: number, owner = -1): string {
    return `${epoch} ${settings.engine} ${this.#options.cluster.stateOf(owner)}`;
  }

  async #loadUnassigned(topic: Topic, unassigned: readonly number[]): Promise<UnassignedShard[]> {
    const { cluster, meta } = this.#options;
    const topicId = topic.id;
    const before = unassigned.map((index) => ({
      index,
      name: shardName(topicId, index),
      former: cluster.ownerOf(topicId, index)?.node,
      epoch: cluster.ownerOf(topicId, index)?.epoch ?? 0,
      owner: cluster.ownerGuard(topicId, index),
    }));
    const heads = await readHeads(meta, topic, unassigned);
    return before.map((shard) => {
      const key = headKey(topicId, shard.index);
      const head = heads.get(key);
      return { ...shard, headEpoch: epochOfHead(head), head: { key, revision: head?.revision ?? 0 } };
    });
  }

  /**
   * Chooses the node whose disk holds the shard's segments, or else the one that placement prefers. Returns `undefined`
   * if the shard must wait for a node that is down or impaired, because an unsealed segment on that disk may still
   * grow, or because its records would end up on two disks.
   */
  #choose(
    topic: Topic,
    { name, epoch, former }: UnassignedShard,
    rows: readonly SegmentRow[],
    targets: Targets,
  ): number | undefined {
    const { cluster, engines } = this.#options;
    const { living, serving, fit, placement } = targets;
    const isLocal = engines.get(topic.settings.engine)?.capabilities.placement === 'node';
    const disks = rows.map((row) => ({
      row,
      disk: cluster.diskOf(row, engines.get(row.instance)?.capabilities.placement),
    }));
    const mustWaitForDisk = ({ row, disk }: (typeof disks)[number]): boolean =>
      disk !== undefined && (isLocal || isUnsealed(row)) && !living.has(disk) && cluster.stateOf(disk) !== 'removed';
    const home = disks.findLast(
      ({ row, disk }) => disk !== undefined && (isLocal || isUnsealed(row) ? living : serving).has(disk),
    )?.disk;
    if (disks.some(mustWaitForDisk) || (home !== undefined && home === former)) {
      this.#waiting.set(name, this.#waitKey(topic, epoch, former));
      return undefined;
    }
    const node = home ?? placement.chooseNode(fit, topic) ?? placement.chooseNode([...serving], topic);
    if (node !== undefined) placement.put(topic, node);
    return node;
  }

  /** Commits the assignments in one round trip, and empties the array. */
  async #commit(assignments: Assignment[], guard: MetaGuard): Promise<void> {
    const { meta, random } = this.#options;
    const groups: Assignment[][] = [];
    while (assignments.length > 0) groups.push(assignments.splice(0, OWNERS_PER_COMMIT));
    const results = await meta.commitEach(
      groups.map((group) => ({
        id: random.uuid(),
        guards: [guard, ...group.flatMap(({ shard: { owner, head } }) => [owner, head])],
        puts: group.map(({ shard: { owner, epoch, headEpoch }, node }) => ({
          key: owner.key,
          value: ownerCodec.encode({ node, epoch: Math.max(epoch, headEpoch) + 1 }),
        })),
      })),
    );
    const stored = groups.filter((_, at) => results[at]?.ok === true).flat();
    this.#failovers.value += stored.filter(({ shard }) => shard.former !== undefined).length;
  }
}

/** The nodes that pass the test, or all of them if none does. */
function preferred(nodes: readonly number[], test: (node: number) => boolean): readonly number[] {
  const passed = nodes.filter(test);
  return passed.length > 0 ? passed : nodes;
}
