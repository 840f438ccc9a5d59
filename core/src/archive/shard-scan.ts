/** Reads the transactions of one archived shard. */
import { isControl, isTransactional } from '../batch/header.ts';
import {
  endingOf,
  firstOffsetOf,
  type LinkedCommit,
  linkedCommitOf,
  transactionOf,
} from '../batch/transactions/control-batch.ts';
import { followsRestore } from '../chain/stored/unmarked-skips.ts';
import { PRODUCER_IDLE_MS } from '../shard/state/producers.ts';
import { gapMarkBefore } from './gap-marks.ts';
import type { ArchivedSegment, ArchivedShard } from './manifest.ts';
import type { SegmentScanner } from './segment-scanner.ts';

/** Offsets or transaction numbers, excluding `end`. */
export interface Span {
  readonly base: number;
  readonly end: number;
}

/** One producer's commits with links in one segment. */
interface Commits {
  readonly numbers: Span;
  readonly offsets: Span;
}

export class ShardScan {
  readonly shard: ArchivedShard;
  readonly isCompacted: boolean;
  /** By producer: the first offset of its transaction that is open at the end of the archive. */
  readonly openFrom: ReadonlyMap<number, number>;
  /** By producer, in offset order. */
  readonly commits: Map<number, Map<ArchivedSegment, Commits>> = new Map();
  /** Missing or unreadable offsets before the end of the archive. An earlier restore has checked its own gap. */
  readonly holes: Span[];
  /** The listed offsets after the last segment that exists. */
  readonly lostTail: Span | undefined;
  /** Covers the records of all transactions that are visible, but may be partial. */
  unverified: Span | undefined;
  readonly #foreignEnd: number;
  #hasKafkaMarkers = false;

  /** @param foreignEnd the records below it may have been copied from Apache Kafka, whose markers have no number */
  constructor(shard: ArchivedShard & { readonly listedEnd?: number }, isCompacted: boolean, foreignEnd: number) {
    const { segments, logStart } = shard;
    this.shard = shard;
    this.#foreignEnd = foreignEnd;
    this.isCompacted = isCompacted || segments.some(({ compacted }) => compacted);
    this.openFrom = new Map(segments.at(-1)?.uncommitted?.map(({ producerId, first }) => [producerId, first]));
    this.holes = segments.flatMap((segment, at) => {
      const before = segments[at - 1];
      const base = before?.end ?? logStart;
      // a restore has hidden the partial transactions at its gap, which the other procedures cannot do
      const { leftBy } = gapMarkBefore(segment, base);
      const isRestored = leftBy === 'archive' || leftBy === 'snapshot' || (before && followsRestore(before, segment));
      return base < segment.base && !isRestored ? { base, end: segment.base } : [];
    });
    const tail = { base: segments.at(-1)?.end ?? logStart, end: shard.listedEnd ?? 0 };
    this.lostTail = tail.base < tail.end ? tail : undefined;
    if (this.lostTail) this.holes.push(tail);
  }

  /** Reads only the end of a shard that shows no sign of Kafka transactions. */
  async read(scanner: SegmentScanner, visit: (commit: LinkedCommit) => void): Promise<void> {
    const { segments } = this.shard;
    const last = segments.at(-1);
    if (last === undefined) return;
    if (!segments.some(({ linked }) => linked) && !(await scanner.followsTransactions(last))) {
      // the producer state has no trace of Apache Kafka's markers, so the last day is searched for them
      const since = last.appendMaxTs - PRODUCER_IDLE_MS;
      const tail = segments.slice(
        segments.findIndex((one) => one === last || (one.base < this.#foreignEnd && one.appendMaxTs >= since)),
      );
      await this.#read(tail, scanner, visit);
      if (!this.#hasKafkaMarkers || tail.length === segments.length) return;
    }
    await this.#read(segments, scanner, visit);
  }

  commitsOf(producerId: number): Commits[] {
    return [...(this.commits.get(producerId)?.values() ?? [])];
  }

  addUnverified({ base, end }: Span): void {
    const { logStart } = this.shard;
    if (end > logStart) this.unverified = union(this.unverified, { base: Math.max(base, logStart), end });
  }

  async #read(
    segments: readonly ArchivedSegment[],
    scanner: SegmentScanner,
    visit: (commit: LinkedCommit) => void,
  ): Promise<void> {
    const open = new Map<number, number>();
    for (const [index, segment] of segments.entries()) {
      const isIntact = await scanner.scan(segment, (header, bytes, at) => {
        if (!isTransactional(header)) return;
        const { producerId, baseOffset } = header;
        const offsets = { base: open.get(producerId) ?? baseOffset, end: baseOffset + 1 };
        if (!isControl(header)) return void open.set(producerId, offsets.base);
        open.delete(producerId);
        // the brokers' own transactions have no number
        if (transactionOf(bytes, at) === 0 && baseOffset >= this.#foreignEnd) return;
        this.#hasKafkaMarkers = true;
        const commit = linkedCommitOf(header, bytes, at);
        if (commit !== undefined && segment.linked) {
          this.#addCommit(segment, commit, offsets);
          visit(commit);
        } else if (endingOf(bytes, at) === 'commit') {
          // links in a segment without the flag may be those of a mirror's source
          const base = commit === undefined ? firstOffsetOf(bytes, at) : undefined;
          if (base === undefined || this.holes.some((hole) => overlap(hole, { ...offsets, base })))
            this.addUnverified(offsets);
        }
      });
      for (const producerId of segment.reset ?? []) open.delete(producerId);
      if (isIntact && segments[index + 1]?.base === segment.end) continue;
      if (isIntact) for (const { producerId } of segment.uncommitted ?? []) open.delete(producerId);
      else {
        this.holes.push(segment);
        this.addUnverified(segment);
      }
      // these stay visible, but may have had more records before their markers
      for (const base of open.values()) this.addUnverified({ base, end: segment.end });
      open.clear();
    }
  }

  #addCommit(segment: ArchivedSegment, { producerId, transaction, first }: LinkedCommit, { end }: Span): void {
    const own = this.commits.get(producerId) ?? new Map<ArchivedSegment, Commits>();
    const known = own.get(segment);
    const numbers = union(known?.numbers, { base: transaction, end: transaction + 1 });
    this.commits.set(producerId, own.set(segment, { numbers, offsets: union(known?.offsets, { base: first, end }) }));
  }
}

/** The smallest span that covers both. */
export function union(a: Span | undefined, b: Span): Span {
  return a === undefined ? b : { base: Math.min(a.base, b.base), end: Math.max(a.end, b.end) };
}

export function overlap(a: Span, b: Span): Span | undefined {
  const [base, end] = [Math.max(a.base, b.base), Math.min(a.end, b.end)];
  return base < end ? { base, end } : undefined;
}
