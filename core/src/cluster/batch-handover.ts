/**
 * Gives the shards of a stopping node to other brokers while it still serves. A shard is then unavailable only while
 * its own batch is sealed, instead of until the node has sealed all of them and the controller has reassigned them.
 */

import type { Cluster } from '../membership/cluster.ts';
import { notOwner } from '../membership/errors.ts';
import { type OwnerRow, shardName } from '../membership/rows.ts';
import { META_LIMITS } from '../meta/port.ts';
import { Pace } from '../runtime/async/pace.ts';
import { splitBySize } from '../runtime/split-by-size.ts';
import { instancesOf } from '../settings/tiers.ts';
import { diskOf, type ShardEnvironment } from '../shard/environment.ts';
import type { ShardLog } from '../shard/log.ts';
import type { Topic } from '../topic.ts';
import { Placement } from './placement.ts';

/** Each shard takes a guard and a row in its batch's commit. */
const BATCH_SHARDS = META_LIMITS.operations / 2;
/** A node with no more batches than this skips the handover, because it stops quickly anyway. */
const FEW_BATCHES = 4;
/** Concurrent batches end the handover sooner, but the appends of all shards queue behind their seals. */
const BATCHES_PER_WORKER = 16;
const MAX_WORKERS = 4;
/** A shard that is acquired while it drains changes its owner row, which this node may see too late for the guard. */
const COMMIT_ATTEMPTS = 3;

export interface BatchHandoverOptions {
  readonly environment: ShardEnvironment;
  readonly cluster: Cluster;
  topicById(id: string): Topic | undefined;
  hasOpenSegment(topicId: string, index: number): boolean;
  log(topic: Topic, index: number): ShardLog;
}

interface OwnedShard {
  readonly topic: Topic;
  readonly index: number;
}

interface Handover {
  readonly log: ShardLog;
  readonly to: number;
}

/**
 * Starts no batch after `timeoutMs`. The node must stop afterwards, also if this fails: a shard that could not be
 * handed over may reject appends until the controller reassigns it.
 */
export async function handOverInBatches(
  options: BatchHandoverOptions,
  timeoutMs: number,
  batchShards: number = BATCH_SHARDS,
): Promise<void> {
  const { environment, cluster } = options;
  const { clock, signal, logger } = environment;
  const until = clock.monotonic() + timeoutMs;
  const mayContinue = (): boolean => !signal.aborted && clock.monotonic() < until && successorsOf(cluster).length > 0;
  const owned = sharedShards(options);
  const few = FEW_BATCHES * batchShards;
  if (owned.length <= few || !mayContinue()) {
    // when the whole cluster stops, the other brokers would hand their shards to this one
    const mayReceive = cluster
      .upBrokers()
      .some(({ node }) => node !== cluster.node && cluster.owned.countOf(node) > few);
    if (mayReceive && !signal.aborted) await cluster.markDraining();
    return;
  }
  const [pinned] = await Promise.all([shardsWithLocalSegments(cluster), cluster.markDraining()]);
  const movable = owned.filter(({ topic, index }) => !pinned.has(shardName(topic.id, index)));
  // Small topics go first, so that few topics are left at the timeout. Within a topic, shards without an open segment
  // do: they need no seal now, but would after their next append.
  const needsSeal = ({ topic, index }: OwnedShard): number => Number(options.hasOpenSegment(topic.id, index));
  movable.sort((a, b) => a.topic.shards - b.topic.shards || needsSeal(a) - needsSeal(b));
  const batches = [...splitBySize(movable, batchShards, () => 1)];
  const placement = new Placement(cluster);
  const run = async (batch: readonly OwnedShard[]): Promise<void> => {
    if (!mayContinue()) return;
    const handovers = batch.flatMap((shard) => plan(options, placement, shard) ?? []);
    await Promise.allSettled(handovers.map(({ log }) => log.announceHandover()));
    await Promise.allSettled(handovers.map(({ log, to }) => log.drain(notOwner(log.where, to))));
    for (let attempt = 0; attempt < COMMIT_ATTEMPTS; attempt++) if (await commitOwners(cluster, handovers)) return;
  };
  await new Pace(clock).map(batches, run, Math.min(MAX_WORKERS, Math.ceil(batches.length / BATCHES_PER_WORKER)));
  logger.info({ left: cluster.owned.countOf(cluster.node) }, 'handed shards over to other brokers');
}

function successorsOf(cluster: Cluster): number[] {
  return cluster
    .upBrokers()
    .flatMap(({ node, isDraining }) => (node !== cluster.node && !isDraining && cluster.canServe(node) ? node : []));
}

/** This node's shards on storage that all nodes reach. */
function sharedShards({ environment, cluster, topicById }: BatchHandoverOptions): OwnedShard[] {
  const isShared = (name: string): boolean => environment.engines.get(name)?.capabilities.placement === 'cluster';
  return [...cluster.owned.shardsOf(cluster.node)].flatMap(([id, indexes]) => {
    const topic = topicById(id);
    // brokers save their state as they close, and the stop runs the last round of `archive.within`
    if (topic === undefined || topic.internal || topic.settings.archive.within !== undefined) return [];
    if (!instancesOf(topic.settings).every(isShared)) return [];
    return [...indexes].flatMap((index) => (index < topic.shards ? { topic, index } : []));
  });
}

async function shardsWithLocalSegments(cluster: Cluster): Promise<Set<string>> {
  const names = new Set<string>();
  for (const [key] of await cluster.localSegments.current()) {
    const [, topicId = '', index] = key.split('/');
    names.add(shardName(topicId, Number(index)));
  }
  return names;
}

function plan(options: BatchHandoverOptions, placement: Placement, { topic, index }: OwnedShard): Handover | undefined {
  const { cluster } = options;
  const isMoving = cluster.assignedNodeOf(shardName(topic.id, index)) !== cluster.node;
  if (isMoving || options.topicById(topic.id) === undefined) return undefined;
  const to = placement.chooseNode(successorsOf(cluster), topic, cluster.node);
  if (to === undefined) return undefined;
  placement.put(topic, to, cluster.node);
  return { log: options.log(topic, index), to };
}

/**
 * Changes only the owner rows, as in a failover, so a shard that is not open need not be loaded. Every commit of a
 * shard is guarded by that row, and a shard that is acquired meanwhile changes it, which fails the guard here.
 * @returns whether all the shards have left this node
 */
async function commitOwners(cluster: Cluster, handovers: readonly Handover[]): Promise<boolean> {
  const owners = new Map<string, OwnerRow>();
  for (const { log, to } of handovers) {
    const name = shardName(log.topic.id, log.index);
    const owner = cluster.ownerByName(name);
    if (owner?.node === cluster.node && mayLeave(log))
      owners.set(name, { node: to, epoch: Math.max(owner.epoch, log.epoch) + 1 });
  }
  await cluster.changeOwners(owners);
  return handovers.every(({ log }) => !cluster.owns(log.topic.id, log.index));
}

/** The drain may have failed, or the topic may have moved to a local engine since the handover began. */
function mayLeave({ environment, phase, open, rows }: ShardLog): boolean {
  if (phase === 'stopped' || phase === 'recovering' || open !== undefined) return false;
  return rows.every((row) => diskOf(environment, row) === undefined);
}
