import { isControl, isTransactional } from '../batch/header.ts';
import type { BegunTransaction } from '../batch/transactions/aborted.ts';
import { endingOf } from '../batch/transactions/control-batch.ts';
import type { ArchivedSegment } from './manifest.ts';
import type { SegmentScanner } from './segment-scanner.ts';

/**
 * Lists all transactions of some producers as aborted, each from its offset in `starts` on. A Kafka client ignores
 * commit markers while it skips a producer, so an entry extends to the next abort marker or offset gap.
 * @returns undefined if a segment is damaged, because a missed abort marker would expose aborted records
 */
export async function hideProducers(
  all: readonly ArchivedSegment[],
  starts: ReadonlyMap<number, number>,
  scanner: SegmentScanner,
): Promise<{ segments: ArchivedSegment[]; from: number } | undefined> {
  const from = [...starts.values()].reduce((a, b) => Math.min(a, b));
  const isKept = ({ producerId, first }: BegunTransaction): boolean =>
    first < (starts.get(producerId) ?? Number.POSITIVE_INFINITY);
  const segments = all.filter(({ end }) => end <= from);
  const open = new Map([...starts].filter(([, first]) => first < (all[0]?.base ?? 0)));
  for (const segment of all.slice(segments.length)) {
    if (segment.base !== (segments.at(-1)?.end ?? segment.base)) open.clear();
    const aborted = segment.aborted?.filter(isKept) ?? [];
    const isIntact = await scanner.scan(segment, (header, bytes, at) => {
      const { producerId, baseOffset } = header;
      if (!isTransactional(header) || isKept({ producerId, first: baseOffset })) return;
      const first = open.get(producerId);
      if (!isControl(header)) open.set(producerId, first ?? baseOffset);
      else if (first !== undefined && endingOf(bytes, at) === 'abort') {
        aborted.push({ producerId, first, last: baseOffset });
        open.delete(producerId);
      }
    });
    if (!isIntact) return undefined;
    const uncommitted = segment.uncommitted?.filter(isKept) ?? [];
    for (const [producerId, first] of open) uncommitted.push({ producerId, first });
    segments.push({ ...segment, aborted: aborted.sort((a, b) => a.last - b.last), uncommitted });
  }
  return { segments, from };
}
