/**
 * The rows in Meta through which the nodes of a cluster coordinate:
 *
 *     cluster                        there may be several nodes; without this row a single node owns everything
 *     cluster/disposable-ids         the counter for the ids of disposable brokers (disposable-rows.ts)
 *     cluster/engines/added          the engine instances that were added through the Admin API
 *     cluster/format                 what may be stored; every node must know this format (format.ts)
 *     node/<id>                      a node and the addresses of its process
 *     beat/<id>                      the heartbeat, which increases while the process runs
 *     controller                     the node that assigns owners
 *     owner/<topic id>/<shard>       who may change the shard; guards every commit of the shard's rows
 *     move/<topic id>/<shard>        the node to which the owner should hand the shard over
 *     drop/<id>/<segment or topic>   what that node should delete from its disk
 *     drop/controller/<segment>      what the controller should delete from shared storage
 */

import type { Impairment, NodeTraits } from '../broker/roles.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import type { ClusterNode } from '../placement.ts';
import { announcedFormat } from './stored/format-1.ts';

export interface ClusterRow {
  readonly id: string;
  /** The first node. Segments that name no node are on its disk. */
  readonly founder: number;
}

export const CLUSTER_KEY = 'cluster';

export const clusterCodec: RowCodec<ClusterRow> = rowCodec('K', 1, ({ id, founder }) => {
  if (typeof id !== 'string') throw new Error('id is not a string');
  return { id, founder: requireInteger(founder) };
});

export interface NodeRow extends NodeTraits {
  /** Identifies the current session of the node's process. */
  readonly session: string;
  /** `removed`: the node has left permanently, and data that only its disks held is lost. */
  readonly state: 'up' | 'down' | 'removed';
  /** The node is about to be stopped, so its shards move to others. Lasts as long as its process runs. */
  readonly draining?: boolean;
  /** The node is being drained for removal. Unlike `draining`, this persists across restarts. */
  readonly decommissioning?: boolean;
  /**
   * A node with an empty disk has asked to replace this one, which is down, and was refused because of this many
   * segments.
   */
  readonly segmentsAtRisk?: number;
  /** The node has joined after another was removed, and has not taken over its replicas and its vote yet. */
  readonly restoring?: boolean;
  /** On a removed node: the member that replaced it automatically, until an operator confirms that member's disk. */
  readonly unconfirmedSuccessor?: number;
  /** Set if the node cannot serve, so that other nodes take its shards over. */
  readonly impaired?: Impairment;
  /** Set together with `impaired`, because nodes of format 1 read it to tell that a node takes no shards. */
  readonly unwritable?: boolean;
  /**
   * How often the node has crashed, was declared down or became impaired, since it last ran for an hour without any of
   * these.
   */
  readonly failures?: number;
  /** The program's version. */
  readonly version?: string;
  /** The program's git commit, if it is known. */
  readonly commit?: string;
  /** The highest format that its release knows. A decoded row always has it. */
  readonly format?: number;
  /** Its start may still be refused, so the format must not rise yet. Set only while it knows a higher one. */
  readonly isStarting?: boolean;
  /** For a disposable broker: how long it may be down before it is removed. */
  readonly removeAfterMs?: number;
  /** The names of its engine instances. Absent until it has registered. */
  readonly instances?: readonly string[];
  /** The addresses at which clients reach it, keyed by the listener's setting. */
  readonly listeners?: ClusterNode['listeners'];
  /** The topics that its MQTT broker is configured to use, each with the shards that its mappings ask for, or 0. */
  readonly mappedTopics?: readonly (readonly [topic: string, shards: number])[];
}

/** See {@link NodeRow.unconfirmedSuccessor}. */
export function unconfirmedMembers(nodes: Iterable<[string, NodeRow]>): number[] {
  const rows = new Map(nodes);
  return [...rows.values()]
    .flatMap(({ unconfirmedSuccessor }) => unconfirmedSuccessor ?? [])
    .filter((id) => rows.get(`${id}`)?.state !== 'removed');
}

export const NODES = 'node/';

export const nodeCodec: RowCodec<NodeRow> = rowCodec('N', 1, (json) => {
  const { session, state } = json;
  if (typeof session !== 'string' || (state !== 'up' && state !== 'down' && state !== 'removed'))
    throw new Error('session or state is missing');
  // release 015ad3f6 sets only `unwritable`, for a full or broken disk
  const impaired = json.unwritable === true && { impaired: 'disk' as const };
  return { ...impaired, ...json, session, state, format: announcedFormat(json) };
});

/** The health that a node reports in each heartbeat. */
export interface HealthReport {
  /** How long the other nodes should wait for this node's next heartbeat. */
  readonly timeoutMs?: number;
  /** How long a small durable write takes on the disk that holds this node's replicas. */
  readonly diskMs?: number;
  /** The nodes whose data port this node cannot reach. */
  readonly unreachable?: readonly number[];
}

export interface TimeReport {
  /** The time of the node's system clock. */
  readonly at: number;
  /** The time that the node trusts instead, if its clock has jumped. */
  readonly trustedAt?: number;
  /** The clock has kept the time that the members last agreed on. */
  readonly isSteady?: true;
}

export interface HeartbeatRow extends HealthReport, TimeReport {
  readonly count: number;
}

export const HEARTBEATS = 'beat/';
export const HEARTBEAT_INTERVAL_MS = 500;

export const heartbeatCodec: RowCodec<HeartbeatRow> = rowCodec(
  'B',
  1,
  ({ count, at, trustedAt, isSteady, timeoutMs, diskMs, unreachable }) => ({
    count: requireInteger(count),
    at: requireInteger(at),
    ...(trustedAt !== undefined && { trustedAt: requireInteger(trustedAt) }),
    ...(isSteady === true && { isSteady }),
    ...(timeoutMs !== undefined && { timeoutMs: requireInteger(timeoutMs) }),
    ...(diskMs !== undefined && { diskMs: requireInteger(diskMs) }),
    ...(Array.isArray(unreachable) && { unreachable: unreachable.map(requireInteger) }),
  }),
);

export interface ControllerRow {
  readonly node: number;
  readonly session: string;
}

export const CONTROLLER_KEY = 'controller';

export const controllerCodec: RowCodec<ControllerRow> = rowCodec('R', 1, ({ node, session }) => {
  if (typeof session !== 'string') throw new Error('session is not a string');
  return { node: requireInteger(node), session };
});

export interface OwnerRow {
  readonly node: number;
  /** Increases with every change of the row. */
  readonly epoch: number;
  /** An operator chose this owner. */
  readonly isManual?: true;
}

export const OWNERS = 'owner/';

export const ownerCodec: RowCodec<OwnerRow> = rowCodec('O', 1, ({ node, epoch, isManual }) => ({
  node: requireInteger(node),
  epoch: requireInteger(epoch),
  ...(isManual === true && { isManual }),
}));

export interface MoveRow {
  readonly to: number;
  /** Becomes {@link OwnerRow.isManual}. */
  readonly isManual?: true;
}

export const MOVES = 'move/';

export const moveCodec: RowCodec<MoveRow> = rowCodec('V', 1, ({ to, isManual }) => ({
  to: requireInteger(to),
  ...(isManual === true && { isManual }),
}));

/** A shard's key under {@link OWNERS} and {@link MOVES}. */
export function shardName(topicId: string, shard: number): string {
  return `${topicId}/${shard}`;
}

export function parseShardName(name: string): { readonly topicId: string; readonly index: number } {
  const at = name.lastIndexOf('/');
  return { topicId: name.slice(0, at), index: Number(name.slice(at + 1)) };
}

function requireInteger(value: unknown): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value)) throw new Error(`${value} is not a whole number`);
  return value;
}
