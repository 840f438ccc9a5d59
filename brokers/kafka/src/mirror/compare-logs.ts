import type { Pace } from '@robustmq/core';
import { decodeRecordsAsync, isControl, isTransactional, nextOffset, readHeader } from '@robustmq/core/batch';
import { type Entry, MissingRecords } from './missing-records.ts';

/** The bytes before this hold the base offset, the length and the leader epoch, which is our own in a copy. */
const COPIED_FROM = 16;

/** One side of a comparison. */
export interface ComparedLog {
  readonly isCompacted: boolean;
  /**
   * Returns whole batches from the one that contains `from`, and the offset to read next, which is `from` at the log's
   * end. `logStart` is set if the log now starts after `from`.
   */
  read(
    from: number,
  ): Promise<{ readonly batches: readonly Uint8Array[]; readonly next: number; readonly logStart?: number }>;
}

export interface Comparison {
  /** Records that are equal on both sides, without transaction markers. */
  readonly records: number;
  /** Records that compaction has removed from only one side. */
  readonly compacted: number;
  /** The comparison ends at the first one that it finds. */
  readonly difference?: { readonly offset: number; readonly message: string };
}

/** Compares the offsets from `from` to `to`, except those that either side deletes in the meantime. */
export async function compareLogs(
  logs: { readonly source: ComparedLog; readonly copy: ComparedLog },
  { from, to }: { readonly from: number; readonly to: number },
  pace: Pace,
): Promise<Comparison> {
  const source = new Cursor(logs.source, from);
  const copy = new Cursor(logs.copy, from);
  const missing = new MissingRecords();
  const counts = { records: 0, compacted: 0 };
  const differs = (offset: number, message: string): Comparison => ({ ...counts, difference: { offset, message } });

  for (let at = from; at < to; await pace.step()) {
    const [theirs, ours] = await Promise.all([source.batchAt(at), copy.batchAt(at)]);
    const logStart = Math.max(source.logStart, copy.logStart);
    if (at < logStart) {
      at = logStart;
      missing.clear();
      continue;
    }
    const end = Math.min(to, source.endOfPiece(at), copy.endOfPiece(at));
    const equal = missing.first === undefined && theirs && ours ? countIfIdentical(theirs, ours, at, end) : undefined;
    counts.records += equal ?? 0;
    if (equal === undefined) {
      const own = new Map((await entriesOf(ours, at, end)).map((entry) => [entry.offset, entry]));
      for (const entry of await entriesOf(theirs, at, end)) {
        const { offset, kind } = entry;
        const copied = own.get(offset);
        own.delete(offset);
        missing.explainBy(entry);
        if (copied !== undefined && !isSame(entry, copied))
          return differs(offset, 'the two sides have different records');
        if (copied === undefined && !logs.copy.isCompacted) return differs(offset, 'only the source has this record');
        if (copied === undefined) missing.add(entry);
        if (kind !== 'marker') counts[copied === undefined ? 'compacted' : 'records']++;
      }
      for (const entry of own.values()) {
        // stands for a commit marker that the source has lost
        if (entry.kind === 'marker' && entry.timestamp === 0) continue;
        if (!logs.source.isCompacted) return differs(entry.offset, 'only the copy has this record');
        if (entry.kind !== 'marker') counts.compacted++;
      }
    }
    at = end;
  }

  // the record that replaced a missing one may have arrived after the comparison began
  for (let at = to; missing.first !== undefined; at = copy.endOfPiece(at)) {
    if (at === Number.POSITIVE_INFINITY)
      return differs(missing.first, 'only the source has this record, and no later one has its key');
    for (const entry of await entriesOf(await copy.batchAt(at), at, copy.endOfPiece(at))) missing.explainBy(entry);
    await pace.step();
  }
  return counts;
}

/** Moves forward through a log, which it sees as pieces: batches, and the holes between them. */
class Cursor {
  logStart = 0;
  readonly #log: ComparedLog;
  /** The current one is the last. */
  #batches: Uint8Array[] = [];
  #next: number;

  constructor(log: ComparedLog, from: number) {
    this.#log = log;
    this.#next = from;
  }

  async batchAt(offset: number): Promise<Uint8Array | undefined> {
    while (this.#next < Number.POSITIVE_INFINITY) {
      const batch = this.#batches.at(-1);
      if (batch === undefined) await this.#read(Math.max(offset, this.#next));
      else if (nextOffset(readHeader(batch)) <= offset) this.#batches.pop();
      else return readHeader(batch).baseOffset <= offset ? batch : undefined;
    }
    return undefined;
  }

  /** Call it after `batchAt(offset)`. The hole after the last batch has no end. */
  endOfPiece(offset: number): number {
    const batch = this.#batches.at(-1);
    if (batch === undefined) return Number.POSITIVE_INFINITY;
    const header = readHeader(batch);
    return offset < header.baseOffset ? header.baseOffset : nextOffset(header);
  }

  async #read(from: number): Promise<void> {
    const { batches, next, logStart = this.logStart } = await this.#log.read(from);
    this.logStart = logStart;
    this.#batches = batches.toReversed();
    this.#next = next > from ? next : Number.POSITIVE_INFINITY;
  }
}

/** The number of records, if the batches are the same and cover exactly this range. Nothing is decompressed. */
function countIfIdentical(theirs: Uint8Array, ours: Uint8Array, from: number, to: number): number | undefined {
  const header = readHeader(theirs);
  if (header.baseOffset !== from || readHeader(ours).baseOffset !== from || nextOffset(header) !== to) return undefined;
  if (!isSameBytes(theirs.subarray(COPIED_FROM), ours.subarray(COPIED_FROM))) return undefined;
  return isControl(header) ? 0 : header.recordCount;
}

async function entriesOf(batch: Uint8Array | undefined, from: number, to: number): Promise<Entry[]> {
  if (batch === undefined) return [];
  const header = readHeader(batch);
  if (header.recordCount === 0) return [];
  const kind = isControl(header) ? 'marker' : isTransactional(header) ? 'transactional' : 'plain';
  const records = (await decodeRecordsAsync(batch)).filter(({ offset }) => offset >= from && offset < to);
  return records.map((record) => ({ ...record, kind, producerId: header.producerId }));
}

function isSame(a: Entry, b: Entry): boolean {
  return (
    a.kind === b.kind &&
    a.producerId === b.producerId &&
    a.timestamp === b.timestamp &&
    isSameBytes(a.key, b.key) &&
    isSameBytes(a.value, b.value) &&
    a.headers.length === b.headers.length &&
    a.headers.every(({ key, value }, at) => key === b.headers[at]?.key && isSameBytes(value, b.headers[at].value))
  );
}

function isSameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0;
}
