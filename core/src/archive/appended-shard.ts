/** Reads the unlisted segments of one shard from an engine's write-ahead objects. */
import { isControl, readHeader } from '../batch/header.ts';
import { MAX_ABORTED } from '../batch/transactions/aborted.ts';
import { endingOf, firstOffsetOf } from '../batch/transactions/control-batch.ts';
import { segmentId } from '../chain/chain.ts';
import type { AppendedSegment, ArchiveReader, SegmentReader } from '../engine.ts';
import { skipsFor } from '../recovery/skips.ts';
import { type Range, readableRanges, unlessDamaged } from '../shard/read/readable.ts';
import { withReader } from '../shard/read/with-reader.ts';
import { batchesOf, replaySegment } from '../shard/write/recovery.ts';
import type { ArchivedSegment, ArchivedShard } from './manifest.ts';
import type { SegmentLabel } from './segment-label.ts';

export interface Found extends Omit<AppendedSegment, 'label'> {
  readonly reader: ArchiveReader;
  /** The start of the ids of its shard's segments. */
  readonly shardKey: string;
  readonly seq: number;
  readonly label: SegmentLabel | undefined;
}

export interface Placed {
  readonly found: Found;
  /** One for each readable range. */
  readonly segments: readonly ArchivedSegment[];
  /** Records from this offset on may have been acknowledged, but cannot be read. */
  readonly lostFrom: number | undefined;
}

type Part = Omit<ArchivedSegment, 'id' | 'seq'>;

/** A fenced writer may have uploaded beyond the base of the next segment, whose records are the acknowledged ones. */
export async function placeInShard(topicId: string, listed: ArchivedShard, all: readonly Found[]): Promise<Placed[]> {
  const logStart = all.reduce((most, { label }) => Math.max(most, label?.logStart ?? 0), listed.logStart);
  const listedEnd = Math.max(logStart, listed.segments.at(-1)?.end ?? 0);
  const placed: Placed[] = [];
  let nextSeq = all.reduce((most, { seq }) => Math.max(most, seq + 1), listed.nextSeq);
  const restoredBelow = listed.nextSeq - skipsFor('archive').segments / 2;
  let unacknowledged: Found | undefined;
  let limit = Number.POSITIVE_INFINITY;
  for (const found of all.toSorted((a, b) => b.seq - a.seq)) {
    const { label, committed, ranges } = found;
    // Without a label, it is usually what is left of a listed segment. Each restore skips sequence numbers.
    if (label === undefined && (committed <= listedEnd || found.seq < restoredBelow)) continue;
    const base = ranges[0]?.base ?? 0;
    if (label === undefined && committed < base) {
      unacknowledged ??= found;
      continue;
    }
    const next = listed.segments.find(({ end }) => end > base);
    const end = Math.min(ranges.at(-1)?.end ?? 0, limit, next?.gapFrom ?? next?.base ?? limit);
    limit = Math.min(limit, label?.follows ?? base);
    if (end <= base) continue;
    const parts: Part[] = [];
    for (const range of ranges.map((one) => ({ base: one.base, end: Math.min(one.end, end) })))
      if (range.end > Math.max(range.base, logStart)) parts.push(...(await readParts(found, range)));
    const segments = (await withLaterCommits(found, parts)).map((part, index) => {
      const seq = index === 0 ? found.seq : nextSeq++;
      const gap = label !== undefined && part.base === base && label.follows < base && gapOf(label);
      return { ...part, ...gap, seq, id: segmentId(topicId, listed.shard, seq) };
    });
    const readTo = Math.max(parts.at(-1)?.end ?? (label ? base : listedEnd), logStart);
    placed.unshift({ found, segments, lostFrom: readTo < Math.max(end, committed) ? readTo : undefined });
  }
  // its first upload may never have arrived, but the records before it were acknowledged
  const end = Math.max(listedEnd, ...placed.map(({ segments }) => segments.at(-1)?.end ?? 0));
  if (unacknowledged && unacknowledged.committed > end)
    placed.push({ found: unacknowledged, segments: [], lostFrom: end });
  return placed;
}

function gapOf({ follows, gapLeftBy }: SegmentLabel): Pick<ArchivedSegment, 'gapFrom' | 'gapLeftBy'> {
  return { gapFrom: follows, ...(gapLeftBy && { gapLeftBy }) };
}

async function readParts(found: Found, range: Range): Promise<Part[]> {
  const whole = await unlessDamaged(readPart(found, range));
  if (whole !== undefined) return [whole];
  const search = (reader: SegmentReader) => readableRanges([{ ...range, read: reader.read.bind(reader) }], range);
  const parts: Part[] = [];
  for (const readable of await withReader(openRange(found, range), search)) {
    const part = await unlessDamaged(readPart(found, readable));
    if (part !== undefined) parts.push(part);
  }
  return parts;
}

/** Computes a manifest's entry from the batches. */
function readPart(found: Found, { base, end }: Range): Promise<Part> {
  return withReader(openRange(found, { base, end }), async (reader) => {
    const { leaderEpoch } = readHeader((await reader.read(base, { maxBytes: 1 })).bytes, 0);
    const { stats, state } = await replaySegment(reader, found.id, { from: base, end }, found.appendedAt);
    const { linked, ...fields } = stats.fields();
    const uncommitted = state.transactions.list().slice(0, MAX_ABORTED);
    return {
      base,
      end,
      epoch: leaderEpoch,
      place: found.placeOf({ base, end }),
      ...fields,
      uncommitted,
      // a mirror's markers name the shards of another cluster
      ...(linked && !found.label?.topic.mirror && { linked }),
    };
  });
}

/** A transaction that is open at a gap is hidden, unless a later marker commits it. */
async function withLaterCommits(found: Found, parts: readonly Part[]): Promise<Part[]> {
  const commits: (Range & { readonly producerId: number })[] = [];
  for (const part of parts.slice(1))
    await withReader(openRange(found, part), async (reader) => {
      for await (const { header, bytes, at } of batchesOf(reader, { from: part.base, end: part.end })) {
        const base = isControl(header) && endingOf(bytes, at) === 'commit' ? firstOffsetOf(bytes, at) : undefined;
        if (base !== undefined && base < part.base)
          commits.push({ producerId: header.producerId, base, end: header.baseOffset });
      }
    });
  return parts.map(({ uncommitted: open = [], ...part }) => {
    const uncommitted = open.filter(
      ({ producerId, first }) =>
        !commits.some((one) => one.producerId === producerId && one.base <= first && first < one.end),
    );
    return { ...part, ...(uncommitted.length > 0 && { uncommitted }) };
  });
}

function openRange(found: Found, range: Range): Promise<SegmentReader> {
  return found.reader.openReader(found.placeOf(range));
}
