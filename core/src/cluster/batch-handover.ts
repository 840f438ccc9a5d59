/**
 * Gives the shards of a stopping node to other brokers while it still serves. A shard is then unavailable only while
 * its own batch is sealed, instead of until the node has sealed all of them and the controller has reassigned them.
 */
import type { Topic } from '../adapter.ts';
import { Pace } from '../async/pace.ts';
import { META_LIMITS } from '../meta/port.ts';
import { diskOf, type ShardEnvironment } from '../shard/environment.ts';
import type { ShardLog } from '../shard/log.ts';
import { instancesOf } from '../topics/tiers.ts';
import type { Cluster } from './cluster.ts';
import { notOwner } from './errors.ts';
import { Placement } from './placement.ts';
import { ownerCodec, shardName } from './rows.ts';

/** Each shard takes a guard and a row in its batch's commit. */
const BATCH_SHARDS = META_LIMITS.operations / 2;
const CONCURRENT_BATCHES = 4;

export interface BatchHandoverOptions {
  readonly environment: ShardEnvironment;
  readonly cluster: Cluster;
  topicById(id: string): Topic | undefined;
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
export async function handOverInBatches(options: BatchHandoverOptions, timeoutMs: number): Promise<void> {
  const { environment, cluster } = options;
  const { clock, signal, logger } = environment;
  const until = clock.monotonic() + timeoutMs;
  const mayContinue = (): boolean => !signal.aborted && clock.monotonic() < until && successorsOf(cluster).length > 0;
  const owned = sharedShards(options);
  // so few would all pause together anyway
  if (owned.length <= CONCURRENT_BATCHES * BATCH_SHARDS || !mayContinue()) return;
  const [pinned] = await Promise.all([shardsWithLocalSegments(cluster), cluster.markDraining()]);
  const movable = owned.filter(({ topic, index }) => !pinned.has(shardName(topic.id, index)));
  const batches: OwnedShard[][] = [];
  for (let at = 0; at < movable.length; at += BATCH_SHARDS) batches.push(movable.slice(at, at + BATCH_SHARDS));
  const placement = new Placement(cluster);
  const run = async (batch: readonly OwnedShard[]): Promise<void> => {
    if (!mayContinue()) return;
    const handovers = batch.flatMap((shard) => plan(options, placement, shard) ?? []);
    await Promise.allSettled(handovers.map(({ log, to }) => log.drain(notOwner(log.where, to))));
    await commitOwners(options, handovers);
  };
  await new Pace(clock).map(batches, run, CONCURRENT_BATCHES);
  logger.info({ left: cluster.owned.countOf(cluster.node) }, 'handed shards over to other brokers');
}

function successorsOf(cluster: Cluster): number[] {
  return cluster
    .upBrokers()
    .flatMap(({ node, isDraining }) => (node !== cluster.node && !isDraining && cluster.canServe(node) ? node : []));
}

/** This node's shards on storage that all nodes reach. Small topics come first, so that few are left at the timeout. */
function sharedShards({ environment, cluster, topicById }: BatchHandoverOptions): OwnedShard[] {
  const isShared = (name: string): boolean => environment.engines.get(name)?.capabilities.placement === 'cluster';
  const topics = [...cluster.owned.shardsOf(cluster.node)].sort(([, a], [, b]) => a.size - b.size);
  return topics.flatMap(([id, indexes]) => {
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
 */
async function commitOwners(options: BatchHandoverOptions, handovers: readonly Handover[]): Promise<void> {
  const { environment, cluster } = options;
  let rows = handovers.flatMap(({ log, to }) => {
    const owner = cluster.ownerOf(log.topic.id, log.index);
    if (owner?.node !== cluster.node || !mayLeave(log)) return [];
    const value = ownerCodec.encode({ node: to, epoch: Math.max(owner.epoch, log.epoch) + 1 });
    return { guard: cluster.ownerGuard(log.topic.id, log.index), value };
  });
  while (rows.length > 0) {
    const result = await environment.meta.commit({
      id: environment.random.uuid(),
      guards: rows.map(({ guard }) => guard),
      puts: rows.map(({ guard, value }) => ({ key: guard.key, value })),
    });
    if (result.ok) return;
    rows = rows.filter(({ guard }) => guard.key !== result.key);
  }
}

/** The drain may have failed, or the topic may have moved to a local engine since the handover began. */
function mayLeave({ environment, phase, open, rows }: ShardLog): boolean {
  if (phase === 'stopped' || phase === 'recovering' || open !== undefined) return false;
  return rows.every((row) => diskOf(environment, row) === undefined);
}
