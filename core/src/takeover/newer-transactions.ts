import { hideProducers } from '../archive/hide-producers.ts';
import type { ArchivedSegment } from '../archive/manifest.ts';
import type { SegmentScanner } from '../archive/segment-scanner.ts';
import { isControl, isTransactional } from '../batch/header.ts';
import { liveSegments, type SegmentRow } from '../shard/chain.ts';

/**
 * Lists the transactions that ended after a backup as aborted, because their other shards and their consumers'
 * positions have gone back. Compacted segments stay as they are: they no longer have the values from before.
 */
export async function hideNewerTransactions(
  backup: readonly SegmentRow[],
  listed: readonly ArchivedSegment[],
  scanner: SegmentScanner,
): Promise<readonly ArchivedSegment[]> {
  const from = [...backup, ...listed.filter(({ compacted }) => compacted)].reduce(
    (highest, { end }) => Math.max(highest, end),
    0,
  );
  const newer = listed.filter(({ end }) => end > from);
  const before = [...liveSegments(backup), ...listed].find(({ end }) => end === newer[0]?.base);
  const open = new Map(before?.uncommitted?.map(({ producerId, first }) => [producerId, first]));
  // to read little of a shard without transactions; it forgets its producers at an offset gap
  const lasts = newer.filter(({ end }, at) => end !== newer[at + 1]?.base);
  let mayHaveMore = open.size > 0 || newer.some(({ linked }) => linked);
  for (const last of lasts) mayHaveMore ||= await scanner.followsTransactions(last);
  const starts = new Map<number, number>();
  for (const segment of mayHaveMore ? newer : lasts)
    await scanner.scan(segment, (header) => {
      const { producerId, baseOffset } = header;
      if (!isTransactional(header) || starts.has(producerId)) return;
      const first = open.get(producerId) ?? baseOffset;
      if (baseOffset >= from) starts.set(producerId, first);
      else if (isControl(header)) open.delete(producerId);
      else open.set(producerId, first);
    });
  const hidden = starts.size > 0 && (await hideProducers(newer, starts, scanner));
  return hidden ? [...listed.slice(0, -newer.length), ...hidden.segments] : listed;
}
