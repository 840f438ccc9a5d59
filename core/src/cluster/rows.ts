/**
 * What several nodes over one Meta tell each other there:
 *
 *     cluster                        there may be more than one node; without it there is one, and everything is its own
 *     node/<id>                      a node and what its process can be reached at
 *     beat/<id>                      grows as long as the process lives
 *     controller                     the node that names owners
 *     owner/<topic id>/<shard>       who may change the shard: every commit of its rows is guarded by this one
 *     move/<topic id>/<shard>        the node to which its owner should hand it over
 *     drop/<id>/<segment or topic>   what that node should delete from its disk; `drop/any/...`: from a store that all can reach
 */
import type { ClusterNode } from '../adapter.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import type { Impairment, NodeTraits } from './roles.ts';

export interface ClusterRow {
  readonly id: string;
  /** The first node: segments that name no disk lie on its own. */
  readonly founder: number;
}

export const CLUSTER_KEY = 'cluster';

export const clusterCodec: RowCodec<ClusterRow> = rowCodec('K', 1, ({ id, founder }) => {
  if (typeof id !== 'string') throw new Error('id is not a text');
  return { id, founder: whole(founder) };
});

export interface NodeRow extends NodeTraits {
  /** Of its process. */
  readonly session: string;
  /** `removed`: it never comes back, and what only its disks have is lost. */
  readonly state: 'up' | 'down' | 'removed';
  /** It is about to be stopped: its shards go to others. Holds as long as its process runs. */
  readonly draining?: boolean;
  /** It is drained in order to be removed. Unlike `draining`, this holds across restarts. */
  readonly decommissioning?: boolean;
  /** It cannot serve, so other nodes take its shards over. */
  readonly impaired?: Impairment;
  /** Set together with `impaired`, for earlier releases. They set it for a full or broken disk. */
  readonly unwritable?: boolean;
  /** How often it has crashed, was declared down or became impaired, since it last ran for an hour without any of these. */
  readonly failures?: number;
  /** Of the program. */
  readonly version?: string;
  /** Names of its engine instances; earlier releases do not say. */
  readonly instances?: readonly string[];
  /** Where clients reach it, by the setting of the listener. */
  readonly listeners?: ClusterNode['listeners'];
}

export const NODES = 'node/';

export const nodeCodec: RowCodec<NodeRow> = rowCodec('N', 1, (json) => {
  const { session, state } = json;
  if (typeof session !== 'string' || (state !== 'up' && state !== 'down' && state !== 'removed'))
    throw new Error('session or state is missing');
  return { ...json, session, state };
});

/** What a node says about its health in each heartbeat. Earlier releases say nothing. */
export interface HealthReport {
  /** How long the others should wait for its next heartbeat. */
  readonly timeoutMs?: number;
  /** How long a small durable write to the disk of its replicas takes. */
  readonly diskMs?: number;
  /** The nodes whose data port it cannot reach. */
  readonly unreachable?: readonly number[];
}

export interface BeatRow extends HealthReport {
  readonly count: number;
  /** Wall time of the node. */
  readonly at: number;
}

export const BEATS = 'beat/';
export const BEAT_MS = 500;

export const beatCodec: RowCodec<BeatRow> = rowCodec('B', 1, ({ count, at, timeoutMs, diskMs, unreachable }) => ({
  count: whole(count),
  at: whole(at),
  ...(timeoutMs !== undefined && { timeoutMs: whole(timeoutMs) }),
  ...(diskMs !== undefined && { diskMs: whole(diskMs) }),
  ...(Array.isArray(unreachable) && { unreachable: unreachable.map(whole) }),
}));

export interface ControllerRow {
  readonly node: number;
  readonly session: string;
}

export const CONTROLLER_KEY = 'controller';

export const controllerCodec: RowCodec<ControllerRow> = rowCodec('R', 1, ({ node, session }) => {
  if (typeof session !== 'string') throw new Error('session is not a text');
  return { node: whole(node), session };
});

export interface OwnerRow {
  readonly node: number;
  /** Grows with every change of the row. */
  readonly epoch: number;
}

export const OWNERS = 'owner/';

export const ownerCodec: RowCodec<OwnerRow> = rowCodec('O', 1, ({ node, epoch }) => ({
  node: whole(node),
  epoch: whole(epoch),
}));

export interface MoveRow {
  readonly to: number;
}

export const MOVES = 'move/';

export const moveCodec: RowCodec<MoveRow> = rowCodec('V', 1, ({ to }) => ({ to: whole(to) }));

/** Key of a shard below {@link OWNERS} and {@link MOVES}. */
export function shardName(topicId: string, shard: number): string {
  return `${topicId}/${shard}`;
}

function whole(value: unknown): number {
  if (typeof value !== 'number' || !Number.isSafeInteger(value)) throw new Error(`${value} is not a whole number`);
  return value;
}
