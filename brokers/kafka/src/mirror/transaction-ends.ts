import { countWhile, nextOffset, RobustError, readHeader } from '@robustmq/core';
import { isControl, isTransactional } from '@robustmq/core/internal/batch';
import type { MirrorPosition } from '@robustmq/core/internal/mirror';
import { madeUpCommit } from '../fetch/skip-marker.ts';
import type { Fetched } from './fetcher.ts';
import { hiddenBatches } from './hidden-batches.ts';
import type { SourceRead } from './read-source.ts';

/** How many responses after a hole are searched for a commit marker. */
const MAX_PAGES_AHEAD = 8;

export interface ToStore {
  /** The fetched batches, and a commit marker for each that the source has lost. */
  readonly batches: readonly Uint8Array[];
  /** The offset to fetch next. */
  readonly end: number;
  /** By ascending offset: the producers whose open transactions are aborted before it. */
  readonly aborts: ReadonlyMap<number, readonly { readonly producerId: number }[]>;
}

/** What a consumer with `read_committed` gets from one response. */
interface CommittedPage {
  readonly from: number;
  readonly next: number;
  readonly byProducer: ReadonlyMap<number, readonly Seen[]>;
}

interface Seen {
  readonly offset: number;
  readonly epoch: number;
  /** `hidden`: an aborted batch or its marker. */
  readonly kind: 'visible' | 'commit' | 'hidden';
}

/**
 * Ends the transactions of a partition whose markers are missing. A hole in the log may have held a marker, and the
 * producer's next marker would then decide the records before it too. So a transaction continues past a hole only if
 * `read_committed` shows the producer's batches up to a commit marker.
 */
export class TransactionEnds {
  readonly #readCommitted: (from: number) => Promise<SourceRead>;
  /** By producer: the transactions that are open at the end of what has been fetched. */
  readonly #open = new Map<number, { readonly first: number; commitAt?: number }>();
  #pages: CommittedPage[] = [];

  constructor({ open }: MirrorPosition, readCommitted: (from: number) => Promise<SourceRead>) {
    this.#readCommitted = readCommitted;
    for (const { producerId, first } of open) this.#open.set(producerId, { first });
  }

  /** Pass every response, one at a time. @throws why the source cannot be read, which includes an open transaction */
  async complete(from: number, fetched: Fetched, mayHideMarker: (hole: number) => boolean): Promise<ToStore> {
    const reported = fetched.aborts.filter(({ offset }) => offset >= from && offset < fetched.end);
    const aborts = [...reported];
    const batches: Uint8Array[] = [];
    let end = from;
    for (const batch of [...fetched.batches, undefined]) {
      const header = batch && readHeader(batch);
      const base = header?.baseOffset ?? fetched.end;
      for (; reported[0] !== undefined && reported[0].offset <= base; reported.shift())
        this.#open.delete(reported[0].producerId);
      if (base > end && mayHideMarker(end)) await this.#crossHole(end, base, batches, aborts);
      if (batch === undefined || header === undefined) break;
      batches.push(batch);
      end = nextOffset(header);
      if (isControl(header)) this.#open.delete(header.producerId);
      else if (isTransactional(header) && !this.#open.has(header.producerId))
        this.#open.set(header.producerId, { first: base });
    }
    this.#pages = [];
    // the source has ended these, and no marker is left to fetch
    if (fetched.end >= fetched.highWatermark)
      for (const [producerId, { first }] of this.#open) {
        if (first >= fetched.lastStableOffset) break;
        this.#open.delete(producerId);
        aborts.push({ producerId, offset: fetched.end });
      }
    aborts.sort((a, b) => a.offset - b.offset);
    return { batches, end: fetched.end, aborts: Map.groupBy(aborts, ({ offset }) => offset) };
  }

  async #crossHole(
    from: number,
    to: number,
    batches: Uint8Array[],
    aborts: Fetched['aborts'][number][],
  ): Promise<void> {
    let free = from;
    for (const [producerId, one] of this.#open) {
      if (to <= (one.commitAt ?? -1)) continue;
      const visible = await this.#visibleIn(producerId, one.first, from);
      if (visible === undefined) aborts.push({ producerId, offset: from });
      else {
        one.commitAt = await this.#commitAfter(producerId, to);
        // a hole that held the marker has room for it
        if (one.commitAt >= 0 || free === to) continue;
        batches.push(madeUpCommit({ id: producerId, epoch: visible.epoch }, free++));
      }
      this.#open.delete(producerId);
    }
  }

  async #visibleIn(producerId: number, first: number, end: number): Promise<Seen | undefined> {
    for (let from = first; from < end;) {
      const { seen, next } = await this.#read(producerId, from);
      if (next <= from)
        throw new RobustError(
          'SOURCE_UNAVAILABLE',
          `copying waits for an open transaction at or below offset ${from}`,
          {
            hint: 'It continues when the source commits or aborts that transaction',
            retryable: true,
          },
        );
      const found = seen.find(({ kind }) => kind === 'visible');
      if (found !== undefined) return found.offset < end ? found : undefined;
      from = next;
    }
    return undefined;
  }

  /** The offset of the producer's next commit marker. -1 if none is found, or a hidden batch comes first. */
  async #commitAfter(producerId: number, start: number): Promise<number> {
    for (let page = 0, from = start; page < MAX_PAGES_AHEAD; page++) {
      const { seen, next } = await this.#read(producerId, from);
      const found = seen.find(({ kind }) => kind !== 'visible');
      if (found !== undefined || next <= from) return found?.kind === 'commit' ? found.offset : -1;
      from = next;
    }
    return -1;
  }

  async #read(producerId: number, from: number): Promise<{ seen: readonly Seen[]; next: number }> {
    let page = this.#pages.find((one) => one.from <= from && from < one.next);
    if (page === undefined) {
      page = pageOf(from, await this.#readCommitted(from));
      this.#pages = [page, ...this.#pages.slice(0, MAX_PAGES_AHEAD)];
    }
    const all = page.byProducer.get(producerId) ?? [];
    return { seen: all.slice(countWhile(all.length, (at) => (all[at]?.offset ?? 0) < from)), next: page.next };
  }
}

function pageOf(from: number, read: SourceRead): CommittedPage {
  const { batches, next } = read;
  const hidden = hiddenBatches(read);
  const byProducer = new Map<number, Seen[]>();
  for (const batch of batches) {
    const header = readHeader(batch);
    const { producerId, producerEpoch: epoch, baseOffset: offset } = header;
    if (!isTransactional(header)) continue;
    const kind = hidden.has(batch) ? 'hidden' : isControl(header) ? 'commit' : 'visible';
    if (!byProducer.has(producerId)) byProducer.set(producerId, []);
    byProducer.get(producerId)?.push({ offset, epoch, kind });
  }
  return { from, next, byProducer };
}
