/** Keeps the source of a move to an instance with manifests, until a manifest there lists the copy. */
import { manifestKey, manifestRowCodec } from '../../archive/manifest-row.ts';
import { type SegmentRow, segmentKey } from '../../chain/chain.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { LogView } from '../log-view.ts';

/** Maximum rows changed per commit. */
const MAX_ROWS = 100;

/**
 * Within one instance a single manifest replaces the source with the copy. But a restore may still depend on the
 * appends to a source that no manifest has listed.
 */
export function markMoved(source: SegmentRow, to: EngineInstance): Pick<SegmentRow, 'movedTo'> {
  const { shelf } = to.engine;
  const wasAppended = shelf?.listed !== undefined && source.appendMinTs === undefined && !source.archived;
  return shelf !== undefined && (source.instance !== to.name || wasAppended) ? { movedTo: to.name } : {};
}

/** Whether the records of this DELETING segment are also in its replacement, so that a full disk may drop it early. */
export function isSpareCopy(row: SegmentRow): boolean {
  return row.kept === true || (row.movedTo !== undefined && row.movedTo !== row.instance);
}

export async function releaseMovedSegments(log: LogView): Promise<void> {
  const moved = log.deleting.filter((row) => row.movedTo !== undefined);
  const released: SegmentRow[] = [];
  for (const target of new Set(moved.flatMap((row) => row.movedTo ?? []))) {
    const listedUpTo = await movesListedUpTo(log, target);
    for (const row of moved.filter(({ movedTo }) => movedTo === target)) {
      if (released.length === MAX_ROWS) break;
      // the remaining rows usually moved later, so leave them for the next round
      if (row.end > log.logStart && (await revisionOf(log, row)) > listedUpTo) break;
      released.push(row);
    }
  }
  if (released.length === 0) return;
  await log.own();
  await log.change(() => {
    const puts = released.filter((row) => log.deleting.includes(row)).map(({ movedTo: _, ...row }) => row);
    return puts.length === 0 ? undefined : { puts };
  });
}

/** The Meta revision up to which the instance's manifest reflects the moves to it. */
async function movesListedUpTo({ environment }: LogView, instance: string): Promise<number> {
  const found = await environment.meta.get(manifestKey(instance));
  return (found && manifestRowCodec.decode(found.value, found.key).movesUpTo) ?? 0;
}

/** The Meta revision of the commit that replaced the segment. */
async function revisionOf({ environment, topic, index }: LogView, row: SegmentRow): Promise<number> {
  const found = await environment.meta.get(segmentKey(topic.id, index, row.seq));
  return found?.revision ?? Number.POSITIVE_INFINITY;
}
