/**
 * Delegated deletions ("drops") of segments that this node cannot delete itself: those on another node's disk, and
 * those in a store with manifests, where only the controller knows which segments they list. The commit that
 * delegates the deletion also removes the segments' rows, so a shard never waits for another node.
 */

import type { SegmentRow } from '../../chain/chain.ts';
import { type RowCodec, rowCodec } from '../../meta/row.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { diskOf, remoteDiskOf, type ShardEnvironment } from '../environment.ts';

export interface Drop {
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
export interface DropTopic {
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

export const CONTROLLER = 'controller';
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
