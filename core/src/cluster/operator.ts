/** Cluster status and node operations for operators. Any node can serve these calls. */

import { type Impairment, type NodeTraits, traitsOf } from '../broker/roles.ts';
import type { DiskUse } from '../engine.ts';
import { readDisposableIds } from '../membership/disposable-rows.ts';
import { CONTROLLER_KEY, controllerCodec } from '../membership/rows.ts';
import type { Meta } from '../meta/port.ts';
import type { ClusterNode } from '../placement.ts';
import { Pace } from '../runtime/async/pace.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { Logger } from '../runtime/world.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import type { Balancer } from './balancer.ts';
import { type DepartureOptions, type DrainProgress, drainProgress } from './departure.ts';
import { handOverShards } from './disposal.ts';
import { drainNode, removeNode, undrainNode } from './node-commands.ts';
import { onlyCopies, ShardsByNode, type ShardsOnNode } from './only-copies.ts';
import { Replacements } from './replacements.ts';
import { type ReplicaCensus, statusCensus } from './replica-census.ts';
import type { SharedPolicy } from './shared-policy.ts';

export interface NodeInCluster extends NodeTraits {
  readonly id: number;
  /** `draining`: the node still serves while its shards move to others. `removed`: it has left permanently. */
  readonly state: 'up' | 'draining' | 'down' | 'removed';
  readonly version?: string;
  /** The full git commit of its program. Absent if that is unknown. */
  readonly commit?: string;
  readonly listeners: ClusterNode['listeners'];
  /** The number of shards that it owns. */
  readonly shards: number;
  /** For a draining node: the number of shards that still have to move. */
  readonly leaving?: number;
  /** Set for a draining node, unless Meta is unavailable. */
  readonly drain?: DrainProgress;
  /** A decommission has been started. It remains in effect while the node is down. */
  readonly isDecommissioning?: boolean;
  /** Set if it has returned with an empty disk, and cannot be replaced without losing this many segments. */
  readonly segmentsAtRisk?: number;
  /** It is taking over the replicas and the vote of a removed node. */
  readonly isRestoring?: boolean;
  /** It has returned with an empty disk, and no operator has confirmed that disk yet. */
  readonly isUnconfirmed?: boolean;
  /** Set if the node sends heartbeats but cannot serve. */
  readonly impaired?: Impairment;
  /** The number of recent failures. From the second one on, the node waits longer before it gets shards again. */
  readonly failures?: number;
  /**
   * How far its clock is ahead of the responding node's, or of the majority's if the responding node's clock is off.
   */
  readonly aheadMs?: number;
  /** Its disk use in each journal instance, as of the last ping. Absent if it is down or has not reported any. */
  readonly disks?: readonly (DiskUse & { readonly instance: string })[];
}

export interface ClusterStatus {
  /** The node that assigns shard owners. */
  readonly controller: number | undefined;
  readonly nodes: readonly NodeInCluster[];
  /** The number of shards that are moving between nodes. */
  readonly moving: number;
  /** Shards that cannot be written to until their node is back. */
  readonly waiting: readonly ShardsOnNode[];
  /** Records that are stored only on one node's own disk or in its memory. `undefined` while Meta is unavailable. */
  readonly onlyCopies: readonly (ShardsOnNode & { readonly bytes: number })[] | undefined;
  /** The state of the journal's replicas, unless Meta is unavailable. */
  readonly replicas?: ReplicaCensus;
  /** How many disposable brokers have ever joined and been removed. Absent if none has, or if Meta is unavailable. */
  readonly disposable?: { readonly joined: number; readonly removed: number };
}

export interface ClusterOperator {
  /** With `withoutMeta`, returns only what this node knows locally, for use while Meta is unavailable. */
  status(options?: { readonly withoutMeta?: boolean }): Promise<ClusterStatus>;
  /**
   * Moves the node's shards to other nodes so that it can be stopped. The drain lasts until its next start or
   * `undrain`. With `decommission` the node is to be removed, and stays drained across restarts.
   * {@link NodeInCluster.drain} reports the progress.
   * @throws without `force`: ONLY_COPY if it has records that no other node can read meanwhile, QUORUM_AT_RISK if
   * stopping it would stop Meta or a topic
   */
  drain(node: number, options?: { readonly force?: boolean; readonly decommission?: boolean }): Promise<void>;
  undrain(node: number): Promise<void>;
  /** Drains this node without any checks, and waits until it owns no shard, no broker can take one, or time is up. */
  handOverShards(timeoutMs: number): Promise<void>;
  /**
   * Removes a node permanently. Its machine must be off.
   * @throws INVALID_ARGUMENT: it is up, or there is no such node; DATA_AT_RISK without `acceptDataLoss`: records would
   * be lost
   */
  remove(node: number, options?: { readonly acceptDataLoss?: boolean }): Promise<void>;
  /**
   * Removes a node that has returned with an empty disk, if healthy nodes have all its records.
   * @param successor its new id, which stays unconfirmed until `confirm`
   * @returns why it was not removed
   */
  removeReplaced(node: number, successor?: number): Promise<string | undefined>;
  /** The members that have replaced their former selves. While there is one, no other member is replaced. */
  unconfirmed(): readonly number[];
  /** Records that an unconfirmed member keeps its disk across reboots. @throws INVALID_ARGUMENT for another node */
  confirm(node: number): Promise<void>;
  /** The cluster-wide topic rules and defaults, and those in this node's configuration. */
  rules(): { readonly shared: TopicPolicy; readonly own: TopicPolicy; readonly areSame: boolean };
  /** Makes the rules in this node's configuration the cluster-wide ones. */
  applyRules(): Promise<void>;
  /** Balances the shard counts of the nodes. @returns the number of moves requested */
  balance(): Promise<number>;
}

export interface OperatorOptions extends DepartureOptions {
  readonly logger: Logger;
  readonly balancer: Balancer;
  /** How far the clocks are ahead, by node. */
  ahead(): ReadonlyMap<string, number>;
  readonly policy: SharedPolicy;
}

/** Moves requested per commit. */
const MOVES_PER_COMMIT = 50;

export function clusterOperator(options: OperatorOptions): ClusterOperator {
  const { cluster, balancer, policy } = options;
  const replacements = new Replacements(options);
  return {
    status: async ({ withoutMeta = false } = {}) => {
      const ifMetaAvailable = <T>(query: () => Promise<T>): Promise<T | undefined> | undefined =>
        withoutMeta ? undefined : query().catch(ignoreMetaUnavailable);
      const [disposable, controller, copies] = await Promise.all([
        ifMetaAvailable(() => countDisposables(options)),
        ifMetaAvailable(() => controllerOf(options.meta)),
        ifMetaAvailable(() => onlyCopies(options)),
      ]);
      const nodes = nodesOf(options, copies ?? []);
      // an engine may keep waiting for Meta where core gives up, so query it only if Meta has just answered
      const replicas = copies && (await ifMetaAvailable(() => statusCensus(options, cluster.registered())));
      return {
        controller,
        nodes: (copies && (await ifMetaAvailable(() => withProgress(options, nodes)))) ?? nodes,
        moving: [...cluster.moves()].length,
        waiting: await waitingShards(options),
        onlyCopies: copies,
        ...(replicas !== undefined && { replicas }),
        ...(disposable !== undefined && { disposable }),
      };
    },
    drain: (node, how = {}) => drainNode(options, node, how),
    undrain: (node) => undrainNode(options, node),
    handOverShards: (timeoutMs) => handOverShards(options, timeoutMs),
    remove: (node, how = {}) => removeNode(options, node, how),
    removeReplaced: (node, successor) => replacements.remove(node, successor),
    unconfirmed: () => [...cluster.unconfirmed],
    confirm: (node) => replacements.confirm(node),
    rules: () => ({ shared: policy.get() ?? policy.own, own: policy.own, areSame: !policy.isDifferent }),
    applyRules: () => policy.set(policy.own),
    balance: async () => {
      const moves = await balancer.planRebalance();
      let requested = 0;
      for (let from = 0; from < moves.length; from += MOVES_PER_COMMIT) {
        const some = moves.slice(from, from + MOVES_PER_COMMIT);
        if (await cluster.ask(some, [])) requested += some.length;
      }
      return requested;
    },
  };
}

/** Ignores META_UNAVAILABLE, since the rest of the status is known locally. */
function ignoreMetaUnavailable(error: unknown): undefined {
  if (!isStorageError(error, 'META_UNAVAILABLE')) throw error;
}

function withProgress(options: OperatorOptions, nodes: readonly NodeInCluster[]): Promise<NodeInCluster[]> {
  return Promise.all(
    nodes.map(async (node) => {
      if (node.state !== 'draining') return node;
      const isDecommission = node.isDecommissioning === true;
      return {
        ...node,
        drain: await drainProgress(options, node.id, { isDecommission, shardsLeft: node.leaving ?? 0 }),
      };
    }),
  );
}

async function controllerOf(meta: Meta): Promise<number | undefined> {
  const found = await meta.get(CONTROLLER_KEY);
  return found && controllerCodec.decode(found.value, found.key).node;
}

async function countDisposables({ cluster, meta }: OperatorOptions): Promise<ClusterStatus['disposable']> {
  const { joined } = await readDisposableIds(meta);
  const present = [...cluster.nodes()].filter(([, { isDisposable, state }]) => isDisposable && state !== 'removed');
  return joined === 0 ? undefined : { joined, removed: Math.max(0, joined - present.length) };
}

function nodesOf(options: OperatorOptions, copies: readonly ShardsOnNode[]): NodeInCluster[] {
  const { cluster } = options;
  const clocks = options.ahead();
  const impairment = (id: string): Pick<NodeInCluster, 'impaired'> => {
    const impaired = cluster.impairmentOf(Number(id));
    return impaired === undefined ? {} : { impaired };
  };
  const disks = disksByNode(options);
  const unconfirmed = cluster.unconfirmed;
  const nodes = [...cluster.nodes()].map(
    ([
      id,
      { state, draining, decommissioning, restoring, segmentsAtRisk, version, commit, failures, listeners = {} },
    ]) => ({
      id: Number(id),
      state: state === 'up' && draining === true ? ('draining' as const) : state,
      ...(version !== undefined && { version }),
      ...(commit !== undefined && { commit }),
      ...traitsOf(cluster.traitsOf(Number(id))),
      ...impairment(id),
      ...(decommissioning === true && { isDecommissioning: true }),
      ...(restoring === true && { isRestoring: true }),
      ...(unconfirmed.includes(Number(id)) && { isUnconfirmed: true }),
      ...(segmentsAtRisk !== undefined && { segmentsAtRisk }),
      ...(failures !== undefined && { failures }),
      listeners,
      shards: cluster.owned.countOf(Number(id)),
      ...(cluster.isDraining(Number(id)) && { leaving: countShardsToMove(options, Number(id), copies) }),
      ...(clocks.has(id) && state === 'up' && { aheadMs: Math.round(clocks.get(id) ?? 0) }),
      ...(disks.has(id) && state === 'up' && { disks: disks.get(id) ?? [] }),
    }),
  );
  return nodes.toSorted((a, b) => a.id - b.id);
}

function disksByNode({ engines }: OperatorOptions): Map<string, NonNullable<NodeInCluster['disks']>> {
  const disks = new Map<string, NonNullable<NodeInCluster['disks']>>();
  for (const { name: instance, engine } of engines.values())
    for (const [node, use] of engine.replication?.diskUse?.() ?? [])
      disks.set(`${node}`, [...(disks.get(`${node}`) ?? []), { instance, ...use }]);
  return disks;
}

/** Counts the shards that must leave the node: all except those with records that only this node has. */
function countShardsToMove(options: OperatorOptions, node: number, copies: readonly ShardsOnNode[]): number {
  const held = new Map(copies.flatMap((copy) => (copy.node === node ? [[copy.topic, new Set(copy.shards)]] : [])));
  let count = 0;
  for (const { topic, index } of shardsOf(options, node)) if (held.get(topic)?.has(index) !== true) count++;
  return count;
}

/** Shards whose owner is down and that cannot get another owner. */
async function waitingShards(options: OperatorOptions): Promise<ShardsOnNode[]> {
  const pace = new Pace(options.clock);
  const { cluster } = options;
  const found = new ShardsByNode();
  for (const node of [...cluster.owned.nodes()])
    if (!cluster.isUpAs(node, 'broker'))
      await pace.map(shardsOf(options, node), ({ topic, index }) => found.add(node, topic, index, 0));
  return found.all().map(({ bytes, ...shards }) => shards);
}

function* shardsOf({ cluster, topicById }: OperatorOptions, node: number): Generator<{ topic: string; index: number }> {
  for (const [id, indexes] of cluster.owned.shardsOf(node)) {
    const topic = topicById(id)?.name;
    if (topic !== undefined) for (const index of indexes) yield { topic, index };
  }
}
