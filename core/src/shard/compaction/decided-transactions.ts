import { type BatchHeader, isTransactional, nextOffset } from '../../batch/header.ts';
import { AbortedIndex, type AbortedTransaction } from '../../batch/transactions/aborted.ts';

/**
 * What one compaction pass knows about the transactions in its segments, all of which have ended. Batches must be
 * passed to it in offset order.
 */
export class DecidedTransactions {
  readonly #aborted: AbortedIndex;
  readonly #end: number;
  /** Producers with a kept batch since their last marker. */
  readonly #withRecords = new Set<number>();
  readonly #droppedAborts = new Set<number>();

  /** `aborted` covers the whole log, because a marker may come after `end`, where the segments of the pass end. */
  constructor(aborted: readonly AbortedTransaction[], end: number) {
    this.#aborted = new AbortedIndex(aborted);
    this.#end = end;
  }

  isAborted(header: BatchHeader): boolean {
    return this.#aborted.has(header);
  }

  batchStays(header: BatchHeader): void {
    if (isTransactional(header)) this.#withRecords.add(header.producerId);
  }

  /**
   * Whether the marker must be kept. Call once for each marker. The last batch is always kept, because clients that
   * read to the end wait for its offset.
   */
  isNeeded(marker: BatchHeader): boolean {
    return this.#withRecords.delete(marker.producerId) || nextOffset(marker) >= this.#end;
  }

  dropAbort(marker: BatchHeader): void {
    this.#droppedAborts.add(marker.baseOffset);
  }

  /**
   * Whether the transaction's abort marker was kept. A client that is notified of an aborted transaction skips the
   * producer's records up to the marker, so the aborted-transaction entry must be removed together with the marker.
   */
  hasMarker({ last }: AbortedTransaction): boolean {
    return !this.#droppedAborts.has(last);
  }
}
