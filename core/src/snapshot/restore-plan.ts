/** Decides where each part of a restored shard comes from: the snapshot, or an archive. Pure. */
import type { ArchivedSegment, ArchivedShard, KeptSegment } from '../archive/manifest.ts';
import type { SavedSegment, SavedShard } from './format.ts';

/** Becomes one segment of the restored shard. */
export interface Part extends SavedSegment {
  /** Has the part's records, and possibly others. */
  readonly source?: ArchivedSegment;
  /** The source stays in its place instead of being copied. */
  readonly isAdopted?: boolean;
  /** It is lost because the snapshot's copy is damaged. */
  readonly isDamaged?: true;
  /** Its clients' transactions are left out: they count as aborted. */
  readonly isAfterCut?: boolean;
}

export interface ShardPlan {
  readonly bounds: SavedShard;
  readonly parts: readonly Part[];
  /** The ranges that the snapshot has left to an archive, which no longer has them. */
  readonly absent: readonly AbsentRange[];
}

export interface AbsentRange {
  readonly base: number;
  readonly end: number;
  /** The cluster deleted them after the cut. Otherwise they are lost. */
  readonly isDeleted: boolean;
}

export interface Unrestored {
  readonly topic: string;
  readonly shard: number;
  readonly base: number;
  /** Absent if it is not known. */
  readonly end?: number;
  /** The first four concern the archive, and the others the snapshot. */
  readonly cause: 'deleted' | 'replaced' | 'compacted' | 'lost' | 'damaged' | 'unread';
}

export interface PlanOptions {
  readonly adopts: boolean;
  /** Adds the archive's records from after the cut. */
  readonly extends: boolean;
  /** If a mirror was promoted after the cut: the end of the source's records, whose transactions nobody redoes. */
  readonly copiedTo: number;
  instanceOf(segment: ArchivedSegment): string;
}

export type Listed = Pick<ArchivedShard, 'shard' | 'logStart' | 'segments' | 'nextSeq'> & {
  readonly keptFrom?: number;
};

/** Between the keeping of a segment and its removal from the chain, on clocks that may differ. */
const MAX_REMOVAL_MS = 10_000;

/** A segment that its topic had lost before the cut would bring back records that the snapshot does not have. */
export function isKeptFor(cut: SavedShard, takenAt: number, kept: { readonly since: number } | undefined): boolean {
  return kept !== undefined && kept.since >= (cut.staleSince ?? takenAt) - MAX_REMOVAL_MS;
}

/** Adds the segments that were kept for snapshots. Each precedes any copy with fewer records that has replaced it. */
export function withKeptSegments<One extends Listed>(
  listed: One,
  kept: readonly Pick<KeptSegment, 'segment' | 'erasedTo'>[],
): One {
  if (kept.length === 0) return listed;
  const byId = new Map([...kept.map(({ segment }) => segment), ...listed.segments].map((one) => [one.id, one]));
  const segments = [...byId.values()].sort((a, b) => a.end - b.end || a.seq - b.seq);
  const nextSeq = segments.reduce((next, { seq }) => Math.max(next, seq + 1), listed.nextSeq);
  const keptFrom = kept.reduce((from, { erasedTo }) => Math.min(from, erasedTo), listed.logStart);
  return { ...listed, segments, nextSeq, keptFrom };
}

export function planShard(cut: SavedShard, saved: readonly Part[], listed: Listed, options: PlanOptions): ShardPlan {
  const parts: Part[] = [];
  const absent: AbsentRange[] = [];
  let { logStart } = cut;
  const { keptFrom = listed.logStart } = listed;
  const partsIn = (from: number, to: number): Part[] => {
    let at = from;
    return listed.segments.flatMap((source) => {
      const { id, epoch, appendMaxTs: appendedAt, reset } = source;
      const range = { base: Math.max(at, source.base), end: Math.min(to, source.end) };
      if (range.base >= range.end || source.end <= Math.max(logStart, keptFrom)) return [];
      at = range.end;
      const instance = options.instanceOf(source);
      const last = reset !== undefined && range.end === source.end && { reset };
      return { shard: listed.shard, id, instance, epoch, appendedAt, ...range, ...last, chunks: [], source };
    });
  };
  const addAbsent = (base: number, end: number) => absent.push({ base, end, isDeleted: end <= listed.logStart });
  for (const segment of saved) {
    const inArchive = partsIn(segment.base, segment.end)[0]?.instance;
    if (!segment.archived && !(segment.isDamaged && inArchive)) {
      // it returns to the archive that has taken it since
      parts.push({ ...segment, instance: (options.adopts && inArchive) || segment.instance });
      continue;
    }
    const base = Math.max(segment.base, logStart);
    let next = Math.max(base, Math.min(keptFrom, segment.end));
    if (next > base) addAbsent(base, next);
    if (parts.every(({ lost }) => lost) && next > base) logStart = next;
    for (const part of next < segment.end ? partsIn(segment.base, segment.end) : []) {
      if (part.base > next) addAbsent(next, part.base);
      const isWhole = part.base === part.source?.base && part.end === part.source.end;
      parts.push({ ...part, isAdopted: options.adopts && isWhole });
      next = part.end;
    }
    if (next < segment.end) addAbsent(next, segment.end);
  }
  const later = options.extends ? partsIn(cut.end, Number.POSITIVE_INFINITY) : [];
  for (const part of later.filter(({ end }) => end > listed.logStart))
    parts.push({ ...part, isAfterCut: part.base >= options.copiedTo });
  return { bounds: { ...cut, logStart }, parts: parts.filter(({ end }) => end > logStart), absent };
}

/** Splits a segment so that each damaged chunk becomes a lost range. */
export function withoutDamage(segment: SavedSegment, damaged: ReadonlySet<string>): Part[] {
  const { reset: _, chunks, ...fields } = segment;
  const parts: Part[] = [];
  let [from, base] = [0, segment.base];
  for (const [at, { sha256, end }] of chunks.entries()) {
    if (!damaged.has(sha256)) continue;
    const start = chunks[at - 1]?.end ?? base;
    if (start > base) parts.push({ ...fields, base, end: start, chunks: chunks.slice(from, at) });
    parts.push({ ...fields, base: start, end, chunks: [], lost: true, isDamaged: true });
    [from, base] = [at + 1, end];
  }
  return base < segment.end ? [...parts, { ...segment, base, chunks: chunks.slice(from) }] : parts;
}
