/** Deletes the segments that have left their chain, once no pin keeps them. */
import { headKey, type SegmentRow } from '../../chain/chain.ts';
import { readReferences } from '../../chain/references.ts';
import { Pace } from '../../runtime/async/pace.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { ShardEnvironment } from '../environment.ts';
import type { LogView } from '../log-view.ts';
import { isPinned } from '../pins.ts';
import { delegateDeletion } from './drops.ts';
import { pinsOn, storePinsOn, type Unlinked } from './pinned.ts';

/** Maximum rows deleted per commit. Each may add a row that delegates the segment's deletion. */
const MAX_DELETED = 50;
const DELETES_AT_ONCE = 8;

/**
 * The only function that deletes a segment which a chain has listed.
 * @returns whether the segment is gone, or is left to its other users
 */
export async function deleteSegment(
  environment: ShardEnvironment,
  segment: Unlinked & { readonly incarnation?: string | undefined; readonly state?: string },
  isLastUser = false,
): Promise<boolean> {
  const { engine } = environment.engines.get(segment.instance) ?? {};
  if (engine === undefined) return false; // its row stays until the instance is configured again
  if (engine.incarnation !== (segment.incarnation ?? engine.incarnation)) return true;
  if (engine.shelf && !isLastUser && (await readReferences(environment.meta, segment.id)).length > 0) return true;
  if (storePinsOn(environment, segment).length > 0) return false;
  try {
    environment.readers.drop(segment.id);
    await engine.delete(segment.id);
    // one whose row stays in the chain may be deleted again and again
    if (segment.state !== 'SEALED') environment.counters.deletedSegments.value++;
    return true;
  } catch (error) {
    if (!isStorageError(error, 'CLOSED'))
      environment.logger.warn({ segment: segment.id, err: error }, 'a segment could not be deleted yet');
    return false;
  }
}

/**
 * Deletes the shard's DELETING segments that have no pin, first in the engine, then in Meta. Only the pins of its store
 * keep `unwanted`. With `instance`, it waits for no other store.
 */
export async function sweepDeleting(
  log: LogView,
  { instance, unwanted }: { readonly instance?: string; readonly unwanted?: SegmentRow } = {},
): Promise<void> {
  const { environment } = log;
  const pins = pinsOn(log, 'delete');
  const due = log.deleting
    .filter((row) => instance === undefined || row.instance === instance)
    .filter((row) => (row === unwanted || !isPinned(pins, row)) && waitsInStore(log, row).length === 0)
    .slice(0, MAX_DELETED)
    .map((row) => ({ row, put: delegationOf(log, row) }));
  const done: typeof due = [];
  const remove = async (one: (typeof due)[number]): Promise<void> => {
    environment.readers.drop(one.row.id);
    if (one.put !== undefined || (await deleteSegment(environment, unlinked(log, one.row)))) done.push(one);
  };
  await new Pace(environment.clock).map(due, remove, DELETES_AT_ONCE);
  if (done.length === 0) return;
  await log.own();
  await log.change(() => ({
    deletes: done.map(({ row }) => row.seq),
    otherPuts: done.flatMap(({ put }) => put ?? []),
  }));
}

/** Empty if another node deletes the segment, since only that node knows the pins of its store. */
export function waitsInStore(log: LogView, row: SegmentRow): string[] {
  return delegationOf(log, row) === undefined ? storePinsOn(log.environment, unlinked(log, row)) : [];
}

function delegationOf({ environment, topic, index }: LogView, row: SegmentRow): ReturnType<typeof delegateDeletion> {
  return environment.cluster && delegateDeletion(environment, { ...row, head: headKey(topic.id, index) });
}

function unlinked({ logStart }: LogView, row: SegmentRow): SegmentRow & Unlinked {
  return row.end <= logStart ? { ...row, loss: 'expired' } : row;
}
