import { countWhile } from '@robustmq/core';
import { isControl, isTransactional, nextOffset, readHeader } from '@robustmq/core/batch';
import { endingOf, type MirrorPosition } from '@robustmq/core/internal';
import { sourceUnavailable } from './client/errors.ts';
import type { Fetched } from './fetcher.ts';
import type { SourceRead } from './read-source.ts';

/** By ascending offset: the producers whose open transactions are aborted before it. */
export type Aborts = ReadonlyMap<number, readonly { readonly producerId: number }[]>;

/** What a consumer with `read_committed` gets from one response. */
interface CommittedPage {
  readonly from: number;
  readonly next: number;
  /** By producer: the base offsets of its batches. */
  readonly visible: ReadonlyMap<number, readonly number[]>;
}

/**
 * Finds the transactions of a partition that must be aborted without a marker. A hole in the log may have held the
 * marker, and the producer's next commit would then reveal the records. So a transaction continues past a hole only if
 * the source shows one of its earlier batches to `read_committed`.
 */
export class AbortFinder {
  readonly #readCommitted: (from: number) => Promise<SourceRead>;
  /** By producer: the transactions that are open at the end of what has been fetched. */
  readonly #open = new Map<number, { readonly first: number; isCommitted?: boolean }>();
  #page: CommittedPage | undefined;

  constructor({ open }: MirrorPosition, readCommitted: (from: number) => Promise<SourceRead>) {
    this.#readCommitted = readCommitted;
    for (const { producerId, first } of open) this.#open.set(producerId, { first });
  }

  /** Pass every response, one at a time. @throws why the source cannot be read, which includes an open transaction */
  async abortsIn(from: number, fetched: Fetched): Promise<Aborts> {
    const reported = fetched.aborts.filter(({ offset }) => offset >= from && offset < fetched.end);
    const aborts = [...reported];
    let end = from;
    for (const header of [...fetched.batches.map((batch) => readHeader(batch)), undefined]) {
      const base = header?.baseOffset ?? fetched.end;
      for (; reported[0] !== undefined && reported[0].offset <= base; reported.shift())
        this.#open.delete(reported[0].producerId);
      if (base > end)
        for (const [producerId, one] of this.#open) {
          one.isCommitted ??= await this.#isVisible(producerId, one.first, end);
          if (one.isCommitted) continue;
          this.#open.delete(producerId);
          aborts.push({ producerId, offset: end });
        }
      if (header === undefined) break;
      end = nextOffset(header);
      if (isControl(header)) this.#open.delete(header.producerId);
      else if (isTransactional(header) && !this.#open.has(header.producerId))
        this.#open.set(header.producerId, { first: base });
    }
    this.#page = undefined;
    // the source has ended these, and no marker is left to fetch
    if (fetched.end >= fetched.highWatermark)
      for (const [producerId, { first }] of this.#open) {
        if (first >= fetched.lastStableOffset) break;
        this.#open.delete(producerId);
        aborts.push({ producerId, offset: fetched.end });
      }
    aborts.sort((a, b) => a.offset - b.offset);
    return Map.groupBy(aborts, ({ offset }) => offset);
  }

  async #isVisible(producerId: number, first: number, end: number): Promise<boolean> {
    for (let from = first; from < end; from = this.#page.next) {
      if (this.#page === undefined || from < this.#page.from || from >= this.#page.next)
        this.#page = pageOf(from, await this.#readCommitted(from));
      const offsets = this.#page.visible.get(producerId) ?? [];
      if ((offsets[countWhile(offsets.length, (at) => (offsets[at] ?? 0) < first)] ?? end) < end) return true;
    }
    return false;
  }
}

function pageOf(from: number, { batches, next, aborted = [] }: SourceRead): CommittedPage {
  if (next <= from) throw sourceUnavailable(`copying waits for an open transaction at or below offset ${from}`);
  const coming = aborted.toSorted((a, b) => a.firstOffset - b.firstOffset);
  const skipped = new Set<number>();
  const visible = new Map<number, number[]>();
  for (const batch of batches) {
    const header = readHeader(batch);
    const { producerId } = header;
    for (; coming[0] !== undefined && coming[0].firstOffset < nextOffset(header); coming.shift())
      skipped.add(coming[0].producerId);
    if (isControl(header)) {
      if (endingOf(batch, 0) === 'abort') skipped.delete(producerId);
    } else if (isTransactional(header) && !skipped.has(producerId)) {
      if (!visible.has(producerId)) visible.set(producerId, []);
      visible.get(producerId)?.push(header.baseOffset);
    }
  }
  return { from, next, visible };
}
