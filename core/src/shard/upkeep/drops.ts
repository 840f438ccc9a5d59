/**
 * Delegated deletions ("drops") of segments that this node cannot delete itself: those on another node's disk, and
 * those in an archive, where only the controller knows which segments the manifests reference. The commit that
 * delegates the deletion also removes the segments' rows, so a shard never waits for another node.
 */

import { headCodec, type SegmentRow } from '../../chain/chain.ts';
import { type RowCodec, rowCodec } from '../../meta/row.ts';
import { pagesOf, rowsOf } from '../../meta/rows-of.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { isStorageError } from '../../runtime/errors.ts';
import { diskOf, remoteDiskOf, type ShardEnvironment } from '../environment.ts';
import { deleteWithPrefix, emptyPrefixes, type IsEmpty } from './empty-prefixes.ts';

interface Drop {
  readonly instance: string;
  readonly id: string;
  /** Do not delete before this wall time, because the former owner may still create the segment until then. */
  readonly after?: number;
  /** The segment's size, if it is known. */
  readonly bytes?: number;
  /** The key of its shard's head row and its end offset, which show whether its records have expired. */
  readonly head?: string;
  readonly end?: number;
}

/** All segments that a deleted topic may have left on a node's disk. */
interface DropTopic {
  readonly prefix: string;
}

export const dropCodec: RowCodec<Drop | DropTopic> = rowCodec('X', 1, (json) => {
  const { instance, id, prefix, after, bytes, head, end } = json;
  if (typeof prefix === 'string') return { prefix };
  if (typeof instance !== 'string' || typeof id !== 'string') throw new Error('a field is missing');
  return {
    instance,
    id,
    ...(typeof after === 'number' && { after }),
    ...(typeof bytes === 'number' && { bytes }),
    ...(typeof head === 'string' && typeof end === 'number' && { head, end }),
  };
});

const CONTROLLER = 'controller';
const PAGE_SIZE = 100;
/**
 * The minimum delay before the second deletion (see `deleteLater`), even if the grace period for readers is shorter. A
 * paused node may create its segment this much later.
 */
const LATE_CREATION_MS = 15_000;

type Put = { readonly key: string; readonly value: Uint8Array };

/** The row that delegates a segment's deletion to the node that can do it, or `undefined` if this node can. */
export function delegateDeletion(
  environment: Pick<ShardEnvironment, 'cluster' | 'engines'>,
  { instance, id, node, bytes = 0, head, end }: Omit<Drop, 'after'> & { readonly node?: number | undefined },
): Put | undefined {
  const { cluster, engines } = environment;
  if (cluster === undefined) return undefined;
  const disk = remoteDiskOf(environment, { instance, ...(node !== undefined && { node }) });
  const isShelved = engines.get(instance)?.engine.shelf !== undefined;
  // a segment that only a removed node held is already gone
  if (disk !== undefined && cluster.stateOf(disk) === 'removed') return undefined;
  const by = disk ?? (isShelved && !cluster.isController ? CONTROLLER : undefined);
  const drop = { instance, id, bytes, ...(head !== undefined && end !== undefined && { head, end }) };
  return by === undefined ? undefined : { key: `drop/${by}/${id}`, value: dropCodec.encode(drop) };
}

/**
 * Rows that schedule a second deletion of segments that were missing or empty when a new owner looked for them. The
 * former owner may just be slow, and may still create the segment and then crash.
 */
export function deleteLater(environment: ShardEnvironment, rows: readonly SegmentRow[]): Put[] {
  const { cluster, clock, tuning } = environment;
  if (cluster === undefined) return [];
  const after = Math.floor(deletionTime(clock) + Math.max(tuning.deleteGraceMs, LATE_CREATION_MS));
  return rows.map((row) => {
    const { instance, id } = row;
    return {
      key: `drop/${diskOf(environment, row) ?? CONTROLLER}/${id}`,
      value: dropCodec.encode({ instance, id, after }),
    };
  });
}

/** Asks every other node that may store segments to delete what a deleted topic has left on its disks. */
export function delegateTopicDeletion({ cluster }: Pick<ShardEnvironment, 'cluster'>, prefix: string): Put[] {
  return [...(cluster?.nodes() ?? [])].flatMap(([node, { state, isDisposable }]) =>
    state === 'removed' || isDisposable === true || Number(node) === cluster?.node
      ? []
      : [{ key: `drop/${node}/${prefix}`, value: dropCodec.encode({ prefix }) }],
  );
}

/** The instances with deletions that were delegated to this node. Those of whole topics count as one more. */
export async function instancesWithDrops(environment: ShardEnvironment): Promise<Set<string>> {
  const instances = new Set<string>();
  for (const prefix of ownPrefixes(environment))
    for await (const { key, value } of rowsOf(environment.meta, prefix))
      instances.add(instanceOfDrop(dropCodec.decode(value, key)));
  return instances;
}

/** Runs the deletions that were delegated to this node, for one of {@link instancesWithDrops}. */
export async function sweepDrops(environment: ShardEnvironment, instance: string): Promise<void> {
  for (const prefix of ownPrefixes(environment)) await sweep(environment, prefix, instance);
}

function ownPrefixes({ cluster, signal }: ShardEnvironment): string[] {
  if (cluster === undefined || signal.aborted) return [];
  return [`drop/${cluster.node}/`, ...(cluster.isController ? [`drop/${CONTROLLER}/`] : [])];
}

function instanceOfDrop(drop: Drop | DropTopic): string {
  return 'prefix' in drop ? 'deleted topics' : drop.instance;
}

async function sweep(environment: ShardEnvironment, prefix: string, instance: string): Promise<void> {
  const { meta, random, signal } = environment;
  if (signal.aborted) return;
  for await (const page of pagesOf(meta, { prefix, limit: PAGE_SIZE })) {
    const done: string[] = [];
    const drops = page.entries
      .map(({ key, value }) => ({ key, drop: dropCodec.decode(value, key) }))
      .filter(({ drop }) => instanceOfDrop(drop) === instance);
    const topics = drops.flatMap(({ drop }) => ('prefix' in drop ? drop.prefix : []));
    const isEmpty = await emptyPrefixes(environment.engines.values(), topics);
    for (const { key, drop } of drops)
      if (await ('prefix' in drop ? dropTopic(environment, drop, isEmpty) : dropSegment(environment, drop)))
        done.push(key);
    if (done.length > 0) await meta.commit({ id: random.uuid(), deletes: done });
    if (signal.aborted) return;
  }
}

/** @returns whether the segment is gone */
async function dropSegment(environment: ShardEnvironment, drop: Drop): Promise<boolean> {
  const { engines, readers, counters, logger } = environment;
  const instance = engines.get(drop.instance);
  if (instance === undefined) return false;
  if (!environment.mayDelete(drop) && !(await isExpiredInFullStore(environment, drop))) return false;
  if (drop.after !== undefined && deletionTime(environment.clock) < drop.after) return false;
  try {
    readers.drop(drop.id);
    await instance.engine.delete(drop.id);
    counters.deletedSegments.value++;
    return true;
  } catch (error) {
    if (!isStorageError(error, 'CLOSED'))
      logger.warn({ segment: drop.id, err: error }, 'a segment could not be deleted yet');
    return false;
  }
}

async function isExpiredInFullStore({ meta, shortage }: ShardEnvironment, drop: Drop): Promise<boolean> {
  if (drop.head === undefined || drop.end === undefined || !shortage.isStoreFull(drop.instance)) return false;
  const found = await meta.get(drop.head);
  // a deleted topic has no head
  return found === undefined || drop.end <= headCodec.decode(found.value, found.key).logStart;
}

async function dropTopic(environment: ShardEnvironment, { prefix }: DropTopic, isEmpty: IsEmpty): Promise<boolean> {
  let isAllDeleted = true;
  for (const instance of environment.engines.values()) {
    if (instance.capabilities.placement === 'cluster' || isEmpty(instance.name, prefix)) continue;
    if (!(await deleteWithPrefix(environment, instance, prefix))) isAllDeleted = false;
  }
  return isAllDeleted;
}
