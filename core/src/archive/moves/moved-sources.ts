/** Keeps the source of a move to an instance with manifests, until a manifest there lists the copy. */
import { type SegmentRow, segmentKey } from '../../chain/chain.ts';
import type { Meta } from '../../meta/port.ts';
import type { ChainView } from '../../shard/chain-view.ts';
import type { PinSource } from '../../shard/pins.ts';
import { manifestKey, manifestRowCodec } from '../manifest-row.ts';

/** Maximum rows changed per commit. */
const MAX_ROWS = 100;

export const UNLISTED_COPY_PIN: PinSource = {
  against: ['delete'],
  of: () => ({ waitsFor: "the archive's manifest to list its copy", keeps: ({ movedTo }) => movedTo !== undefined }),
};

export async function releaseMovedSegments(meta: Meta, log: ChainView): Promise<void> {
  const moved = log.deleting.filter((row) => row.movedTo !== undefined);
  const released: SegmentRow[] = [];
  for (const target of new Set(moved.flatMap((row) => row.movedTo ?? []))) {
    const listedUpTo = await movesListedUpTo(meta, target);
    for (const row of moved.filter(({ movedTo }) => movedTo === target)) {
      if (released.length === MAX_ROWS) break;
      // the remaining rows usually moved later, so leave them for the next round
      if (row.end > log.logStart && (await revisionOf(meta, log, row)) > listedUpTo) break;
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
async function movesListedUpTo(meta: Meta, instance: string): Promise<number> {
  const found = await meta.get(manifestKey(instance));
  return (found && manifestRowCodec.decode(found.value, found.key).movesUpTo) ?? 0;
}

/** The Meta revision of the commit that replaced the segment. */
async function revisionOf(meta: Meta, { topic, index }: ChainView, row: SegmentRow): Promise<number> {
  const found = await meta.get(segmentKey(topic.id, index, row.seq));
  return found?.revision ?? Number.POSITIVE_INFINITY;
}
