import { countWhile } from '../../runtime/search.ts';
import { type BatchHeader, isTransactional } from '../header.ts';

/**
 * An aborted transaction. It is stored in the chain row of the segment that holds its marker, because the state
 * snapshot in a segment was written before the transaction ended.
 */
export interface AbortedTransaction {
  readonly producerId: number;
  /**
   * The offsets of its first record and of its marker. If the marker is lost, `last` is the last offset before the gap.
   */
  readonly first: number;
  readonly last: number;
}

export type BegunTransaction = Omit<AbortedTransaction, 'last'>;

/** What is known of the transactions in a gap: those aborted in it, and those still open at its end. */
export interface GapOutcomes {
  readonly aborted: readonly AbortedTransaction[];
  readonly uncommitted: readonly BegunTransaction[];
}

/** A row of the chain, or a segment of an archive. */
interface Segment {
  readonly base: number;
  readonly end: number;
  readonly state?: string;
  readonly skipped?: true;
  readonly hasOutcomes?: true;
  readonly aborted?: readonly AbortedTransaction[];
  readonly uncommitted?: readonly BegunTransaction[];
}

/** A segment is sealed at this many aborted transactions, to keep its chain row small. */
export const MAX_ABORTED = 1000;

/**
 * The aborted transactions with a record in `[from, to)`, in the order in which they ended. A marker may come long
 * after the last record.
 */
export function abortedIn(
  rows: readonly Segment[],
  open: readonly AbortedTransaction[],
  range: { readonly from: number; readonly to: number },
): readonly AbortedTransaction[] {
  const found: AbortedTransaction[] = [];
  const take = (all: readonly AbortedTransaction[]): void => {
    for (const one of all) if (one.last >= range.from && one.first < range.to) found.push(one);
  };
  let before: Segment | undefined;
  for (const row of rows) {
    if (row.skipped) {
      before &&= { ...before, end: row.end };
      continue;
    }
    const lacksMarkers = row.state === 'LOST' && !row.hasOutcomes;
    if (before !== undefined && (lacksMarkers || row.base > before.end)) take(abortedByDataLoss(before));
    if (row.aborted !== undefined) take(row.aborted);
    before = row;
  }
  take(open);
  return found;
}

/** All aborted transactions of a shard of which only these segments remain. */
export function abortedInArchive(segments: readonly Segment[]): readonly AbortedTransaction[] {
  return abortedIn(segments, segments.slice(-1).flatMap(abortedByDataLoss), { from: 0, to: Number.POSITIVE_INFINITY });
}

/**
 * The data after the segment is lost, including markers, so transactions not known to be committed count as aborted.
 */
function abortedByDataLoss({ uncommitted = [], end }: Segment): AbortedTransaction[] {
  return uncommitted.map((one) => ({ ...one, last: end - 1 }));
}

/**
 * For segments on both sides of skipped offsets. To a reader of the archive any gap aborts the transactions that are
 * open there, so this drops those that `next` has committed.
 */
export function withOutcomesIn<One extends Segment>(segment: One, next: Segment): One {
  const firsts = new Set([...(next.aborted ?? []), ...(next.uncommitted ?? [])].map(({ first }) => first));
  return { ...segment, uncommitted: segment.uncommitted?.filter(({ first }) => firsts.has(first)) ?? [] };
}

/** Whether the batch is part of the given aborted transaction. */
export function belongsTo(header: BatchHeader, { producerId, first, last }: AbortedTransaction): boolean {
  const { baseOffset } = header;
  return header.producerId === producerId && first <= baseOffset && baseOffset <= last && isTransactional(header);
}

/** An index for many lookups in a long list of aborted transactions. */
export class AbortedIndex {
  readonly #byProducer = new Map<number, AbortedTransaction[]>();

  /** @param all in the order in which they ended */
  constructor(all: readonly AbortedTransaction[]) {
    for (const one of all) {
      const own = this.#byProducer.get(one.producerId) ?? [];
      own.push(one);
      this.#byProducer.set(one.producerId, own);
    }
  }

  /** Whether the batch belongs to an aborted transaction. */
  has(header: BatchHeader): boolean {
    return this.find(header) !== undefined;
  }

  find(header: BatchHeader): AbortedTransaction | undefined {
    const own = this.#byProducer.get(header.producerId);
    const found = own?.[countWhile(own.length, (at) => (own[at]?.first ?? 0) <= header.baseOffset) - 1];
    return found !== undefined && belongsTo(header, found) ? found : undefined;
  }
}
