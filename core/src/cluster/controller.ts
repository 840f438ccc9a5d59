/**
 * Names the owners of shards, on one node of the cluster at a time. Every change is guarded by the row `controller`, so that two nodes that both
 * believe to be the one do no harm. A node is down when it was silent for its failure timeout, by this node's clock, while Meta took this node's own
 * beats: a slow Meta makes nobody look dead. The shards of a node that is down or impaired get other owners.
 */
import type { Topic } from '../adapter.ts';
import { META_LIMITS, type Meta, type MetaEntry, type MetaGuard } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { Pace } from '../pace.ts';
import { headKey, isUnsealed, type SegmentRow, segmentCodec } from '../shard/chain.ts';
import { epochOfHead } from '../shard/stored-epochs.ts';
import type { EngineInstance } from '../storage-options.ts';
import type { Clock, Counter, Logger, Metrics, Random } from '../world.ts';
import type { Balancer } from './balancer.ts';
import type { Cluster } from './cluster.ts';
import { DEFAULT_FAILURE_TIMEOUT_MS } from './health/failure-timeout.ts';
import { Placement } from './placement.ts';
import { hasRole } from './roles.ts';
import { type BeatRow, CONTROLLER_KEY, controllerCodec, NODES, nodeCodec, ownerCodec, shardName } from './rows.ts';

const OWN_BEATS = 2;
/** Owners named by one commit: each is two guards and a row. */
const AT_ONCE: number = Math.floor((META_LIMITS.operations - 1) / 3);
/** Whose segments are read side by side. */
const TOPICS_AT_ONCE = 16;

export interface ControllerOptions {
  readonly cluster: Cluster;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly balancer: Balancer;
  readonly metrics: Metrics;
  /** For nodes of earlier releases, whose heartbeats name no timeout. */
  readonly failureTimeoutMs?: number;
  topics(): Iterable<Topic>;
  topicById(id: string): Topic | undefined;
  /** The node's last heartbeat. */
  beatOf(node: number): BeatRow | undefined;
}

interface Heard {
  readonly beat: string;
  /** Monotonic ms. */
  readonly at: number;
  readonly ownBeats: number;
}

/** A shard that needs an owner, as it was before its segments were looked at: what has changed since is looked at in the next round. */
interface Needy {
  readonly name: string;
  readonly index: number;
  /** The owner that is down or impaired. */
  readonly former: number | undefined;
  /** Of the owner row. */
  readonly epoch: number;
  /** Higher than `epoch` for a shard that was restored, or written before the node became a cluster. */
  readonly headEpoch: number;
  readonly owner: MetaGuard;
  /** No row of a segment comes without changing it. */
  readonly head: MetaGuard;
}

interface Named {
  readonly shard: Needy;
  readonly node: number;
}

/** Where shards without an owner may go. */
interface Targets {
  readonly living: ReadonlySet<number>;
  /** Of those, the ones that are not impaired; all of them if every one is. */
  readonly serving: ReadonlySet<number>;
  /** Of those, the ones that should get shards. */
  readonly fit: readonly number[];
  readonly placement: Placement;
}

export class Controller {
  readonly #options: ControllerOptions;
  readonly #heard = new Map<number, Heard>();
  /** Shards that wait for a node that is down, by name, with what that followed from. */
  readonly #bound = new Map<string, string>();
  /** How many nodes there were that never come back. */
  #removed = 0;
  #guard: MetaGuard | undefined;
  /** Counted at most once from one whole round to the next, and kept up with what is named meanwhile. */
  #placement: Placement | undefined;
  readonly #failovers: Counter;

  constructor(options: ControllerOptions) {
    this.#options = options;
    this.#failovers = options.metrics.counter(
      'robust_cluster_failovers_total',
      'Shards that this node, as the controller, has taken from an owner that was down or impaired',
    );
  }

  /** Looks who is silent, takes the role from a silent controller, and does what there is to do. */
  async round(session: string, ownBeats: number): Promise<void> {
    this.#placement = undefined;
    const silent = this.#silent(ownBeats);
    this.#guard = await this.#role(session, silent);
    this.#options.cluster.isController = this.#guard !== undefined;
    if (this.#guard === undefined) return;
    for (const node of silent) await this.#markDown(node, this.#guard);
    await this.#nameOwners(this.#options.topics(), this.#guard);
    await this.#options.balancer.round(this.#guard);
  }

  /** Names owners in these topics alone: making one costs no look at all the others. */
  async place(topicIds: readonly string[]): Promise<void> {
    const topics = topicIds.flatMap((id) => this.#options.topicById(id) ?? []);
    if (this.#guard !== undefined) await this.#nameOwners(topics, this.#guard);
  }

  /** The role is another node's to take. */
  async leave(): Promise<void> {
    const { cluster, meta, random } = this.#options;
    const guard = this.#guard;
    this.#guard = undefined;
    cluster.isController = false;
    if (guard !== undefined) await meta.commit({ id: random.uuid(), guards: [guard], deletes: [CONTROLLER_KEY] });
  }

  #silent(ownBeats: number): number[] {
    const { cluster, clock, beatOf, failureTimeoutMs = DEFAULT_FAILURE_TIMEOUT_MS } = this.#options;
    const now = clock.monotonic();
    const silent: number[] = [];
    for (const [id, { state, session }] of cluster.nodes()) {
      const node = Number(id);
      const { at, count, timeoutMs = failureTimeoutMs } = beatOf(node) ?? {};
      // one that was taken for dead begins a new session: that is a sign of life, too
      const beat = `${session} ${at} ${count}`;
      const heard = this.#heard.get(node);
      if (heard === undefined || heard.beat !== beat || state !== 'up') {
        this.#heard.set(node, { beat, at: now, ownBeats });
      } else if (now - heard.at >= timeoutMs && ownBeats - heard.ownBeats >= OWN_BEATS && node !== cluster.node) {
        silent.push(node);
      }
    }
    return silent;
  }

  /** @returns what guards the controller's changes, if this node is the one */
  async #role(session: string, silent: readonly number[]): Promise<MetaGuard | undefined> {
    const { cluster, meta, random, logger } = this.#options;
    const found = await meta.get(CONTROLLER_KEY);
    const holder = found && controllerCodec.decode(found.value, found.key);
    if (found !== undefined && holder?.node === cluster.node && holder.session === session)
      return { key: CONTROLLER_KEY, revision: found.revision };
    const isFree =
      holder === undefined ||
      holder.node === cluster.node ||
      silent.includes(holder.node) ||
      cluster.stateOf(holder.node) !== 'up';
    if (!isFree || this.#defersToMetaNode(silent)) return undefined;
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key: CONTROLLER_KEY, revision: found?.revision ?? 0 }],
      puts: [{ key: CONTROLLER_KEY, value: controllerCodec.encode({ node: cluster.node, session }) }],
    });
    if (!result.ok) return undefined;
    logger.info({ node: cluster.node }, 'this node names the owners of shards');
    return { key: CONTROLLER_KEY, revision: result.revision };
  }

  /** Nodes with the role meta come first. With an etcd there may be none. */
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
    if (result.ok) logger.warn({ node }, 'a node is silent: its shards get other owners where that is possible');
  }

  async #nameOwners(topics: Iterable<Topic>, guard: MetaGuard): Promise<void> {
    const { cluster, clock, balancer } = this.#options;
    const up = cluster.upBrokers();
    if (up.length === 0) return;
    const living = new Set(up.map(({ node }) => node));
    const serving = new Set(preferred([...living], (node) => cluster.canServe(node)));
    const staying = preferred([...serving], (node) => cluster.takesShards(node));
    const fit = preferred(staying, (node) => !balancer.isOnProbation(node));
    const removed = [...cluster.nodes()].filter(([, { state }]) => state === 'removed').length;
    // nothing waits for these any more
    if (removed !== this.#removed) this.#bound.clear();
    this.#removed = removed;
    const pace = new Pace(clock);
    const needy: { readonly topic: Topic; readonly indexes: readonly number[] }[] = [];
    for (const topic of topics) {
      const indexes: number[] = [];
      for (let index = 0; index < topic.shards; index++) if (this.#isNeedy(topic, index, serving)) indexes.push(index);
      if (indexes.length > 0) needy.push({ topic, indexes });
      await pace.step();
    }
    if (needy.length === 0) return;
    this.#placement ??= new Placement(cluster);
    const targets = { living, serving, fit, placement: this.#placement };
    const named: Named[] = [];
    const look = async ({ topic, indexes }: (typeof needy)[number]) => {
      const asked = await this.#asked(topic.id, indexes);
      return { topic, asked, chains: await this.#chainsOf(topic.id) };
    };
    needy.sort((a, b) => this.#rank(a) - this.#rank(b));
    for (let at = 0; at < needy.length; at += TOPICS_AT_ONCE) {
      for (const { topic, asked, chains } of await Promise.all(needy.slice(at, at + TOPICS_AT_ONCE).map(look)))
        for (const shard of asked) {
          const node = this.#choose(topic, shard, chains.get(shard.index) ?? [], targets);
          if (node !== undefined) named.push({ shard, node });
          if (named.length === AT_ONCE) await this.#commit(named.splice(0), guard);
        }
    }
    if (named.length > 0) await this.#commit(named, guard);
  }

  /** What brokers need for everything else comes first, then what somebody has just made and waits for. */
  #rank({ topic, indexes: [first = 0] }: { readonly topic: Topic; readonly indexes: readonly number[] }): number {
    if (topic.internal) return 0;
    return this.#options.cluster.ownerOf(topic.id, first) === undefined ? 1 : 2;
  }

  /** Nobody owns it, or a node that cannot serve. */
  #isNeedy(topic: Topic, index: number, serving: ReadonlySet<number>): boolean {
    const { cluster } = this.#options;
    const owner = cluster.ownerOf(topic.id, index);
    if (owner === undefined) return true;
    if (serving.has(owner.node)) return false;
    return this.#bound.get(shardName(topic.id, index)) !== this.#boundBy(topic, owner.epoch, owner.node);
  }

  /** While this is the same, a shard that waits for a node goes on waiting. */
  #boundBy({ settings }: Topic, epoch: number, owner = -1): string {
    return `${epoch} ${settings.engine} ${this.#options.cluster.stateOf(owner)}`;
  }

  async #asked(topicId: string, needy: readonly number[]): Promise<Needy[]> {
    const { cluster, meta } = this.#options;
    const before = needy.map((index) => ({
      index,
      name: shardName(topicId, index),
      former: cluster.ownerOf(topicId, index)?.node,
      epoch: cluster.ownerOf(topicId, index)?.epoch ?? 0,
      owner: cluster.ownerGuard(topicId, index),
    }));
    const heads = new Map<string, MetaEntry>();
    for await (const row of rowsOf(meta, `shard/${topicId}/`)) heads.set(row.key, row);
    return before.map((shard) => {
      const key = headKey(topicId, shard.index);
      const head = heads.get(key);
      return { ...shard, headEpoch: epochOfHead(head), head: { key, revision: head?.revision ?? 0 } };
    });
  }

  /** Segments by shard. */
  async #chainsOf(topicId: string): Promise<Map<number, SegmentRow[]>> {
    const prefix = `chain/${topicId}/`;
    const chains = new Map<number, SegmentRow[]>();
    for await (const { key, value } of rowsOf(this.#options.meta, prefix)) {
      const shard = Number(key.slice(prefix.length, key.lastIndexOf('/')));
      chains.set(shard, [...(chains.get(shard) ?? []), segmentCodec.decode(value, key)]);
    }
    return chains;
  }

  /**
   * The node on whose disk its segments lie; else the one that placement prefers. `undefined`: the shard waits for a node that is down or impaired, since what is
   * not sealed on its disk may grow there still, or since its records would lie on two disks.
   */
  #choose(
    topic: Topic,
    { name, epoch, former }: Needy,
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
    const isBound = ({ row, disk }: (typeof disks)[number]): boolean =>
      disk !== undefined && (isLocal || isUnsealed(row)) && !living.has(disk) && cluster.stateOf(disk) !== 'removed';
    const home = disks.findLast(
      ({ row, disk }) => disk !== undefined && (isLocal || isUnsealed(row) ? living : serving).has(disk),
    )?.disk;
    if (disks.some(isBound) || (home !== undefined && home === former)) {
      this.#bound.set(name, this.#boundBy(topic, epoch, former));
      return undefined;
    }
    const node = home ?? placement.best(fit, topic);
    if (node !== undefined) placement.put(topic, node);
    return node;
  }

  async #commit(named: readonly Named[], guard: MetaGuard): Promise<void> {
    const { meta, random } = this.#options;
    const result = await meta.commit({
      id: random.uuid(),
      guards: [guard, ...named.flatMap(({ shard: { owner, head } }) => [owner, head])],
      puts: named.map(({ shard: { owner, epoch, headEpoch }, node }) => ({
        key: owner.key,
        value: ownerCodec.encode({ node, epoch: Math.max(epoch, headEpoch) + 1 }),
      })),
    });
    if (result.ok) this.#failovers.value += named.filter(({ shard }) => shard.former !== undefined).length;
  }
}

/** The nodes that pass the test, or all of them if none does. */
function preferred(nodes: readonly number[], test: (node: number) => boolean): readonly number[] {
  const passed = nodes.filter(test);
  return passed.length > 0 ? passed : nodes;
}
