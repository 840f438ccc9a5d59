import type { SegmentRow } from '../chain/chain.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { SegmentReader } from '../engine.ts';
import type { Cluster } from '../membership/cluster.ts';
import { lostWithNodeError, nodeDown } from '../membership/errors.ts';
import { disposableDiskError } from '../membership/local-topics.ts';
import type { Meta } from '../meta/port.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Counter } from '../runtime/world.ts';
import type { Holds } from '../settings/hold.ts';
import type { Topic } from '../topic.ts';
import type { Origin, Pause, Tiers } from './features.ts';
import type { KeepTime } from './keep-time.ts';
import type { StorageOptions, StorageTuning } from './options.ts';
import type { Pins } from './pins.ts';
import type { ColdReads } from './read/cold-reads.ts';
import type { Deadlines } from './read/deadlines.ts';
import type { ReaderCache } from './read/reader-cache.ts';
import type { Readers } from './readers/readers.ts';
import type { SpaceShortage } from './space-shortage.ts';
import type { AppendFences, AppendingLog } from './write/append-fences.ts';
import type { AppendGuards } from './write/append-guards.ts';
import type { DispatchTurns } from './write/dispatch-turns.ts';

/** What all shards of a node share. */
export interface ShardEnvironment extends Omit<StorageOptions, 'tuning' | 'policy' | 'busy'> {
  readonly tuning: StorageTuning;
  readonly deadlines: Deadlines;
  readonly readers: ReaderCache;
  readonly coldReads: ColdReads;
  readonly counters: ShardCounters;
  readonly pins: Pins;
  readonly pause: Pause;
  readonly tiers: Tiers;
  readonly shortage: SpaceShortage;
  readonly keepTime: KeepTime;
  readonly guards: AppendGuards;
  readonly fences: AppendFences;
  readonly holds: Holds;
  readonly durableReaders: Readers;
  /** By instance: the ids of segments that share an object with deleted data, as of the last check. */
  readonly neighbors: Map<string, ReadonlySet<string>>;
  /** The shards that may have unsettled appends. */
  readonly appending: Set<AppendingLog & { timeOutOverdue(): void }>;
  readonly turns: DispatchTurns;
  /** Meta for the shards' chains, whose commits are combined. */
  readonly chainMeta: Meta;
  /** `undefined` for a single node, which owns everything. */
  readonly cluster: Cluster | undefined;
  originOf(topic: Topic): Origin;
  /** Called when an open segment on the instance has lost records. */
  damaged(instance: string): void;
  /** Called when another node has taken over a shard. */
  lost(topicId: string, shard: number): void;
  /** Aborted when the node closes. */
  readonly signal: AbortSignal;
}

export interface ShardCounters {
  readonly appendedBytes: Counter;
  readonly appendedRecords: Counter;
  readonly appendedBatches: Counter;
  readonly duplicateBatches: Counter;
  readonly forwarded: Counter;
  readonly forwardedAgain: Counter;
  readonly readBytes: Counter;
  readonly heldReads: Counter;
  readonly rolls: Counter;
  readonly recoveries: Counter;
  readonly redispatched: Counter;
  readonly lostOffsets: Counter;
  readonly rewrittenBytes: Counter;
  readonly deletedSegments: Counter;
  readonly movedSegments: Counter;
  readonly movedBytes: Counter;
  readonly failedMoves: Counter;
}

export const DEFAULT_TUNING: StorageTuning = {
  deleteGraceMs: 60_000,
  maintenanceIntervalMs: 5_000,
  recoverTimeoutMs: 30_000,
  shardWindowBytes: 32 * 1024 * 1024,
  movesAtOnce: 2,
  manifestIntervalMs: 60_000,
};

/** @throws ENGINE_UNKNOWN */
export function instanceOf(
  environment: Pick<ShardEnvironment, 'engines' | 'nodeId' | 'isAddedInstance'>,
  name: string,
): EngineInstance {
  const instance = environment.engines.get(name);
  if (instance !== undefined) return instance;
  if (environment.isAddedInstance?.(name) === true)
    throw new StorageError(
      'ENGINE_UNKNOWN',
      `the topic needs the added instance ${name}, which node ${environment.nodeId} could not open`,
      { hint: "The node's log has the cause. Correct the template under engineTemplates, and send the node SIGHUP" },
    );
  throw new StorageError('ENGINE_UNKNOWN', `no engine instance is named ${name}`, {
    hint: `Configured instances: ${[...environment.engines.keys()].join(', ')}`,
  });
}

/** Such a store takes no manifest. It may just be misconfigured, so only an operator gives up its segments. */
export function isEmptied({ engines }: Pick<ShardEnvironment, 'engines'>, instance: string): boolean {
  return engines.get(instance)?.health.isEmptied === true;
}

/** False for a node-local engine on a disposable broker. */
export function mayStoreOn({ traits }: ShardEnvironment, { capabilities }: EngineInstance): boolean {
  return traits?.isDisposable !== true || capabilities.placement === 'cluster';
}

/**
 * The `node` field for a new segment's row. It is set for node-local engines in a cluster.
 * @throws NODE_DOWN unless {@link mayStoreOn}
 */
export function ownDisk(environment: ShardEnvironment, instance: EngineInstance): { readonly node?: number } {
  const { cluster, nodeId } = environment;
  if (!mayStoreOn(environment, instance)) throw disposableDiskError(instance.name, nodeId);
  return cluster === undefined || instance.capabilities.placement === 'cluster' ? {} : { node: cluster.node };
}

/** In a cluster, the node that has the only copy of a segment. */
export function diskOf(
  { cluster, engines }: Pick<ShardEnvironment, 'cluster' | 'engines'>,
  row: Pick<SegmentRow, 'node' | 'instance'>,
): number | undefined {
  return cluster?.diskOf(row, engines.get(row.instance)?.capabilities.placement);
}

/** Like {@link diskOf}, but `undefined` if that is this node. */
export function remoteDiskOf(
  environment: Pick<ShardEnvironment, 'cluster' | 'engines'>,
  row: Pick<SegmentRow, 'node' | 'instance'>,
): number | undefined {
  const disk = diskOf(environment, row);
  return disk === environment.cluster?.node ? undefined : disk;
}

/** @throws NODE_DOWN, SEGMENT_LOST, ENGINE_UNKNOWN, and as the engine's `openReader` */
export async function openSealed(environment: ShardEnvironment, row: SegmentRow): Promise<SegmentReader> {
  const node = remoteDiskOf(environment, row);
  if (node !== undefined) {
    const state = environment.cluster?.stateOf(node);
    if (state === 'removed') throw lostWithNodeError(row.id, node);
    const peer = state === 'up' ? environment.peers?.(node) : undefined;
    if (peer === undefined) throw nodeDown(row.id, node);
    return peer.openSegment(row.instance, row.id);
  }
  return instanceOf(environment, row.instance).engine.openReader(row.id);
}

/** Whether no node has the instance in its configuration. False while a node is down, since that node may have it. */
export function isUnconfigured({ engines, cluster, isAddedInstance }: ShardEnvironment, instance: string): boolean {
  if (engines.has(instance) || isAddedInstance?.(instance) === true) return false;
  return [...(cluster?.nodes() ?? [])].every(
    ([, { state, instances }]) => state === 'removed' || (state === 'up' && instances?.includes(instance) === false),
  );
}
