import { nextOffset, readHeader, type StoredRecord } from '@robustmq/core';
import { decodeRecordsAsync, isControl } from '@robustmq/core/internal/batch';

/** One side of a comparison. */
export interface ComparedLog {
  readonly isCompacted: boolean;
  /** Returns whole batches from the one that contains `from`. */
  read(from: number, isCommitted: boolean): Promise<Page>;
  lastStable(): Promise<number>;
}

export interface Page {
  readonly batches: readonly Uint8Array[];
  /** Those of `batches` that a consumer with `read_committed` leaves out. */
  readonly hidden: ReadonlySet<Uint8Array>;
  /** It is `from` at the log's end. */
  readonly next: number;
  /** Set if the log now starts after `from`. */
  readonly logStart?: number;
}

export interface ComparedLogs {
  readonly source: ComparedLog;
  readonly copy: ComparedLog;
  /** Compaction turns an expired record into a tombstone, on each side in its own time. */
  isExpired?(entry: Entry): boolean;
}

export interface ComparedRange {
  readonly from: number;
  /** Both sides have decided all transactions below this offset. */
  readonly stable: number;
  readonly to: number;
}

export interface Difference {
  readonly offset: number;
  readonly message: string;
}

export interface Entry extends StoredRecord {
  readonly producerId: number;
  readonly isAborted: boolean;
}

/** Moves forward through a log, which it sees as pieces: batches, and the holes between them. */
export class Cursor {
  logStart = 0;
  readonly #log: ComparedLog;
  readonly #stable: number;
  /** The current one is the last. */
  #batches: Uint8Array[] = [];
  #hidden: Page['hidden'] = new Set();
  #next = 0;

  /** From `stable` on, nothing counts as aborted. */
  constructor(log: ComparedLog, stable: number) {
    this.#log = log;
    this.#stable = stable;
  }

  /** Moves to the piece that the other members describe. Reads no further than it must to find the offset. */
  async batchAt(offset: number): Promise<Uint8Array | undefined> {
    for (;;) {
      const batch = this.#batches.at(-1);
      if (batch === undefined && offset < this.#next) return undefined;
      if (batch === undefined) await this.#read(offset);
      else if (nextOffset(readHeader(batch)) <= offset) this.#batches.pop();
      else return readHeader(batch).baseOffset <= offset ? batch : undefined;
    }
  }

  get isAborted(): boolean {
    const batch = this.#batches.at(-1);
    return batch !== undefined && this.#hidden.has(batch) && readHeader(batch).baseOffset < this.#stable;
  }

  /** The hole after the log's last batch has no end. */
  endOfPiece(offset: number): number {
    const batch = this.#batches.at(-1);
    if (batch === undefined) return this.#next;
    const header = readHeader(batch);
    return offset < header.baseOffset ? header.baseOffset : nextOffset(header);
  }

  /** The piece's records in this range, without markers. */
  async entries(from: number, to: number): Promise<Entry[]> {
    const batch = this.#batches.at(-1);
    if (batch === undefined) return [];
    const header = readHeader(batch);
    if (header.baseOffset >= to || header.recordCount === 0 || isControl(header)) return [];
    const { isAborted } = this;
    const records = (await decodeRecordsAsync(batch)).filter(({ offset }) => offset >= from && offset < to);
    return records.map((record) => ({ ...record, isAborted, producerId: header.producerId }));
  }

  async #read(from: number): Promise<void> {
    const { batches, hidden, next, logStart = this.logStart } = await this.#log.read(from, from < this.#stable);
    this.logStart = logStart;
    this.#batches = batches.toReversed();
    this.#hidden = hidden;
    this.#next = next > from ? next : Number.POSITIVE_INFINITY;
  }
}

/** Yields the records of a range, a batch at a time. */
export async function* entriesIn(log: ComparedLog, { from, stable, to }: ComparedRange): AsyncGenerator<Entry[]> {
  const cursor = new Cursor(log, stable);
  for (let at = from; at < to; at = cursor.endOfPiece(at)) if (await cursor.batchAt(at)) yield cursor.entries(at, to);
}
