/** This node's view of the other nodes and of shard ownership. It follows Meta and lags by the delay of a watch. */

import {
  hasRole,
  type Impairment,
  type NodeRole,
  type NodeTraits,
  type RegisteredNode,
  traitsOf,
} from '../broker/roles.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { type FollowedRow, FollowedRows } from '../meta/followed-rows.ts';
import type { Meta, MetaGuard } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import type { ClusterNode } from '../placement.ts';
import type { Clock, Logger, Random } from '../runtime/world.ts';
import { instancesOf } from '../settings/tiers.ts';
import type { Topic } from '../topic.ts';
import { wasDisposed } from './disposable-rows.ts';
import { LocalSegments } from './local-segments.ts';
import { localInstanceOf } from './local-topics.ts';
import { OwnerIndex } from './owner-index.ts';
import {
  CLUSTER_KEY,
  CONTROLLER_KEY,
  type ControllerRow,
  clusterCodec,
  controllerCodec,
  MOVES,
  type MoveRow,
  moveCodec,
  NODES,
  type NodeRow,
  nodeCodec,
  OWNERS,
  type OwnerRow,
  ownerCodec,
  parseShardName,
  shardName,
  unconfirmedMembers,
} from './rows.ts';

export interface ClusterOptions {
  readonly nodeId: number;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly engines: ReadonlyMap<string, EngineInstance>;
  /** Called when a shard's owner or move target changes. */
  changed(topicId: string, shard: number): void;
  /** A node has started, stopped, or changed its state. */
  nodesChanged(): void;
}

/** The node that founded the cluster, or `undefined` if this Meta belongs to a single node, which owns everything. */
export async function founderOf(meta: Meta): Promise<number | undefined> {
  const found = await meta.get(CLUSTER_KEY);
  return found && clusterCodec.decode(found.value, found.key).founder;
}

/** Whether the node was permanently removed from the cluster. */
export async function isRemoved(meta: Meta, node: number): Promise<boolean> {
  const found = await meta.get(`${NODES}${node}`);
  if (found === undefined) return await wasDisposed(meta, node);
  return nodeCodec.decode(found.value, found.key).state === 'removed';
}

export async function registeredNodes(meta: Meta): Promise<RegisteredNode[]> {
  const rows: [string, NodeRow][] = [];
  for await (const { key, value } of rowsOf(meta, NODES))
    rows.push([key.slice(NODES.length), nodeCodec.decode(value, key)]);
  const unconfirmed = unconfirmedMembers(rows);
  return rows.flatMap(([id, row]) => asRegistered(id, row, unconfirmed));
}

/** @returns an empty array for a node that is not expected to return */
function asRegistered(id: string, row: NodeRow, unconfirmed: readonly number[]): RegisteredNode[] {
  if (row.state === 'removed' || (row.state === 'down' && row.isDisposable === true)) return [];
  const isUp = row.state === 'up';
  const impairment = impairmentOf(row);
  const isDraining = (isUp && row.draining === true) || row.decommissioning === true;
  return [
    {
      id: Number(id),
      isUp,
      isDraining,
      ...(impairment !== undefined && { impairment }),
      ...(unconfirmed.includes(Number(id)) && { isUnconfirmed: true }),
      ...traitsOf(row),
    },
  ];
}

function impairmentOf(row: NodeRow | undefined): Impairment | undefined {
  return row?.state === 'up' ? row.impaired : undefined;
}

/** Allows several nodes to use this Meta from now on. Existing segments belong to `founder`. Idempotent. */
export async function initCluster(
  meta: Meta,
  options: { readonly id: string; readonly founder: number; readonly random: Random },
): Promise<void> {
  const { id, founder, random } = options;
  await meta.commit({
    id: random.uuid(),
    guards: [{ key: CLUSTER_KEY, revision: 0 }],
    puts: [{ key: CLUSTER_KEY, value: clusterCodec.encode({ id, founder }) }],
  });
}

export class Cluster {
  readonly node: number;
  /** This node assigns shard owners and runs the tasks that must run on only one node. */
  isController = false;
  /**
   * True if this node cannot reach Meta while the rest of the cluster probably can, so its view of shard owners may be
   * outdated.
   */
  isStale = false;
  readonly owned: OwnerIndex;
  readonly localSegments: LocalSegments;
  /** The `controller` row, under the key `''`. */
  readonly controller: FollowedRows<ControllerRow>;
  readonly #founder: number;
  readonly #meta: Meta;
  readonly #random: Random;
  readonly #engines: ClusterOptions['engines'];
  readonly #nodes: FollowedRows<NodeRow>;
  readonly #owners: FollowedRows<OwnerRow>;
  readonly #moves: FollowedRows<MoveRow>;
  #nodesVersion = 0;
  #unconfirmed: { readonly nodesVersion: number; readonly ids: readonly number[] } | undefined;
  readonly #listeners: ((topicId?: string) => void)[] = [];

  private constructor(
    options: ClusterOptions,
    founder: number,
    owned: OwnerIndex,
    rows: readonly [FollowedRows<NodeRow>, FollowedRows<OwnerRow>, FollowedRows<MoveRow>, FollowedRows<ControllerRow>],
  ) {
    this.node = options.nodeId;
    this.#founder = founder;
    this.#meta = options.meta;
    this.#random = options.random;
    this.#engines = options.engines;
    this.owned = owned;
    [this.#nodes, this.#owners, this.#moves, this.controller] = rows;
    this.localSegments = new LocalSegments({
      ...options,
      isLocal: (row) => this.diskOf(row, options.engines.get(row.instance)?.capabilities.placement) !== undefined,
    });
  }

  /** @returns `undefined` for a single node without a cluster */
  static async open(options: ClusterOptions): Promise<Cluster | undefined> {
    const founder = await founderOf(options.meta);
    if (founder === undefined) return undefined;
    const { meta, clock, random, logger } = options;
    const common = { meta, clock, random, logger };
    let cluster: Cluster | undefined;
    const owned = new OwnerIndex();
    const took = (name: string): void => {
      const { topicId, index } = parseShardName(name);
      if (cluster !== undefined) cluster.#notify(topicId);
      options.changed(topicId, index);
    };
    const onOwnerRow = (name: string, known: FollowedRow<OwnerRow> | undefined): void => {
      owned.set(name, known?.row.node);
      took(name);
    };
    // retry the handovers to this node that could not happen while it was down
    const onNodeRow = (id: string, known: FollowedRow<NodeRow> | undefined): void => {
      if (cluster !== undefined) cluster.#notify();
      if (known?.row.state !== 'up') return;
      for (const [name, { to }] of cluster?.moves() ?? []) if (to === Number(id)) took(name);
    };
    cluster = new Cluster(
      options,
      founder,
      owned,
      await Promise.all([
        FollowedRows.open<NodeRow>({
          ...common,
          prefix: NODES,
          codec: nodeCodec,
          took: onNodeRow,
          changed: options.nodesChanged,
        }),
        FollowedRows.open<OwnerRow>({ ...common, prefix: OWNERS, codec: ownerCodec, took: onOwnerRow }),
        FollowedRows.open<MoveRow>({ ...common, prefix: MOVES, codec: moveCodec, took }),
        FollowedRows.open<ControllerRow>({ ...common, prefix: CONTROLLER_KEY, codec: controllerCodec }),
      ]),
    );
    return cluster;
  }

  /** Calls the listener with the topic's id when an owner or a move changes, and without one when a node changes. */
  listen(listener: (topicId?: string) => void): void {
    this.#listeners.push(listener);
  }

  /** Increases whenever a node's row changes. */
  get nodesVersion(): number {
    return this.#nodesVersion;
  }

  #notify(topicId?: string): void {
    if (topicId === undefined) this.#nodesVersion++;
    for (const listener of this.#listeners) listener(topicId);
  }

  ownerOf(topicId: string, shard: number): OwnerRow | undefined {
    return this.ownerByName(shardName(topicId, shard));
  }

  /** @param name as returned by {@link shardName} */
  ownerByName(name: string): OwnerRow | undefined {
    return this.#owners.get(name);
  }

  /** Whether every shard of the topic has an owner. */
  isFullyAssigned({ id, shards }: Topic): boolean {
    for (let index = 0; index < shards; index++) if (this.ownerOf(id, index) === undefined) return false;
    return true;
  }

  owns(topicId: string, shard: number): boolean {
    return this.ownerOf(topicId, shard)?.node === this.node;
  }

  /** A guard that fails if the shard's owner row has changed. */
  ownerGuard(topicId: string, shard: number): MetaGuard {
    const name = shardName(topicId, shard);
    return { key: OWNERS + name, revision: this.#owners.revisionOf(name) };
  }

  /** The node that owns a shard, or that will own it after a pending handover. */
  assignedNodeOf(name: string): number | undefined {
    const owner = this.#owners.get(name)?.node;
    return owner === undefined ? undefined : (this.#moves.get(name)?.to ?? owner);
  }

  /** Shards that their owners were asked to hand over, by name. */
  moves(): IterableIterator<[string, MoveRow]> {
    return this.#moves.entries();
  }

  /** The node to which this one, the owner, should hand the shard over. */
  targetOf(topicId: string, shard: number): number | undefined {
    const to = this.#moves.get(shardName(topicId, shard))?.to;
    return to !== undefined && to !== this.node && this.canServe(to) && this.owns(topicId, shard) ? to : undefined;
  }

  /** The node that an operator chose for the shard, if it owns the shard or is about to. */
  manualNodeOf(topicId: string, shard: number): number | undefined {
    const name = shardName(topicId, shard);
    return (this.#moves.get(name) ?? this.#owners.get(name))?.isManual ? this.assignedNodeOf(name) : undefined;
  }

  /** Asks the owner to hand the shard over, on behalf of an operator. */
  async move(topicId: string, shard: number, to: number): Promise<void> {
    const isAlreadyOwner = this.ownerOf(topicId, shard)?.node === to;
    await this.#moves.change(shardName(topicId, shard), () => (isAlreadyOwner ? undefined : { to, isManual: true }));
  }

  /** Requests several moves in one commit. @returns false if an owner has changed or a guard fails */
  async ask(
    moves: readonly { readonly name: string; readonly to: number }[],
    guards: readonly MetaGuard[],
  ): Promise<boolean> {
    const owners = moves.map(({ name }) => ({ key: OWNERS + name, revision: this.#owners.revisionOf(name) }));
    const puts = moves.map(({ name, to }) => ({ key: MOVES + name, value: moveCodec.encode({ to }) }));
    const result = await this.#meta.commit({ id: this.#random.uuid(), guards: [...guards, ...owners], puts });
    if (result.ok) for (const { name, to } of moves) this.#moves.take(name, { to }, result.revision);
    return result.ok;
  }

  /** Writes owner rows by shard name, except those that have changed since this node last saw them. */
  async changeOwners(owners: ReadonlyMap<string, OwnerRow>): Promise<void> {
    const rows = new Map<string, FollowedRow<OwnerRow>>();
    for (const [name, row] of owners) rows.set(name, { row, revision: this.#owners.revisionOf(name) });
    await this.#owners.putMany(rows);
  }

  /** Cancels requested moves. */
  async cancelMoves(names: readonly string[]): Promise<void> {
    for (const name of names) await this.#moves.change(name, () => undefined);
  }

  /** All node rows, by node id. */
  nodes(): IterableIterator<[string, NodeRow]> {
    return this.#nodes.entries();
  }

  /** Like {@link registeredNodes}, but from the local view, which lags by the delay of a watch. */
  registered(): RegisteredNode[] {
    return [...this.#nodes.entries()].flatMap(([id, row]) => asRegistered(id, row, this.unconfirmed));
  }

  /** See {@link NodeRow.unconfirmedSuccessor}. */
  get unconfirmed(): readonly number[] {
    const { nodesVersion } = this;
    if (this.#unconfirmed?.nodesVersion !== nodesVersion)
      this.#unconfirmed = { nodesVersion, ids: unconfirmedMembers(this.nodes()) };
    return this.#unconfirmed.ids;
  }

  /** The nodes that can currently own shards. */
  upBrokers(): { readonly node: number; readonly session: string; readonly isDraining: boolean }[] {
    return [...this.#nodes.entries()].flatMap(([id, { session }]) =>
      this.isUpAs(Number(id), 'broker') ? [{ node: Number(id), session, isDraining: this.isDraining(Number(id)) }] : [],
    );
  }

  isUpAs(node: number, role: NodeRole): boolean {
    return this.stateOf(node) === 'up' && hasRole(this.traitsOf(node), role);
  }

  /** A broker that is up and not impaired. */
  canServe(node: number): boolean {
    return this.isUpAs(node, 'broker') && this.impairmentOf(node) === undefined;
  }

  impairmentOf(node: number): Impairment | undefined {
    return impairmentOf(this.#nodes.get(String(node)));
  }

  /** See {@link NodeRow.failures}. */
  failuresOf(node: number): number {
    return this.#nodes.get(String(node))?.failures ?? 0;
  }

  traitsOf(node: number): NodeTraits {
    return this.#nodes.get(String(node)) ?? {};
  }

  /** Whether the node is a broker that is up and not draining. */
  acceptsShards(node: number): boolean {
    return this.isUpAs(node, 'broker') && !this.isDraining(node);
  }

  isDisposable(node: number): boolean {
    return this.traitsOf(node).isDisposable === true;
  }

  /**
   * A disposable broker may not own a shard that stores records on its owner. If only the topic's archive does, it may
   * stand in while no other broker can serve, and archiving waits. A broker that lacks one of the topic's shared
   * instances gives way to one that has them all.
   */
  mayOwn(node: number, topic: Topic): boolean {
    const { settings } = topic;
    const isBetter = ({ node: other }: { readonly node: number }): boolean =>
      this.canServe(other) && this.missingInstance(other, topic) === undefined && this.mayOwn(other, topic);
    if (this.missingInstance(node, topic) !== undefined && this.upBrokers().some(isBetter)) return false;
    if (this.needsConfirmation(node, topic)) return false;
    const local = this.isDisposable(node) ? localInstanceOf(settings, this.#engines) : undefined;
    if (local === undefined) return true;
    if (local === settings.engine) return false;
    return !this.upBrokers().some((other) => !this.isDisposable(other.node) && this.canServe(other.node));
  }

  /** Whether the topic's records would be only on a disk that the next boot may hide, although there is another. */
  needsConfirmation(node: number, { settings }: Topic): boolean {
    if (!this.unconfirmed.includes(node)) return false;
    const isOnOwnDisk = instancesOf(settings).some((name) => {
      const capabilities = this.#engines.get(name)?.capabilities;
      return capabilities?.placement === 'node' && capabilities.durability !== 'none';
    });
    return (
      isOnOwnDisk && this.registered().some((one) => hasRole(one, 'broker') && !one.isDisposable && !one.isUnconfirmed)
    );
  }

  /** An instance of the topic that the node has not opened. Node-local ones do not count: their data cannot follow. */
  missingInstance(node: number, { settings }: Topic): string | undefined {
    const open = this.#nodes.get(String(node))?.instances;
    return instancesOf(settings).find(
      (name) => open?.includes(name) === false && this.#engines.get(name)?.capabilities.placement !== 'node',
    );
  }

  isDraining(node: number): boolean {
    const row = this.#nodes.get(String(node));
    return row?.state === 'up' && (row.draining === true || row.impaired !== undefined);
  }

  /** Updates a node's row. `change` receives the current row and returns the new one. */
  async changeNode(node: number, change: (row: NodeRow | undefined) => NodeRow): Promise<void> {
    await this.#nodes.change(String(node), change);
  }

  /** This node gets no more shards until it restarts. */
  async markDraining(): Promise<void> {
    await this.changeNode(this.node, (row) => {
      if (row === undefined) throw new Error(`node ${this.node} has no row`);
      return { ...row, draining: true };
    });
  }

  living(): ClusterNode[] {
    return [...this.#nodes.entries()].flatMap(([id, row]) =>
      row.state === 'up'
        ? [
            {
              id: Number(id),
              listeners: row.listeners ?? {},
              ...traitsOf(row),
              ...(row.impaired === 'network' && { isCutOff: true }),
            },
          ]
        : [],
    );
  }

  stateOf(node: number): NodeRow['state'] | undefined {
    return this.#nodes.get(String(node))?.state;
  }

  /** The node whose disk holds the segment, if its engine instance has placement `node`. */
  diskOf(row: { readonly node?: number }, placement: 'node' | 'cluster' | undefined): number | undefined {
    return row.node ?? (placement === 'node' ? this.#founder : undefined);
  }

  async close(): Promise<void> {
    this.localSegments.close();
    await Promise.all([this.#nodes.close(), this.#owners.close(), this.#moves.close(), this.controller.close()]);
  }
}
