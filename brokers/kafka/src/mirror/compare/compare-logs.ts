import { nextOffset, readHeader } from '@robustmq/core';
import { hasSameContent, isControl, isSameBytes } from '@robustmq/core/internal/batch';
import type { Pace } from '@robustmq/core/internal/runtime';
import { DisputedKeys } from './disputed-keys.ts';
import { type ComparedLogs, type ComparedRange, Cursor, type Difference, type Entry } from './log-cursor.ts';

/** The bytes before this hold the base offset, the length and the leader epoch, which is our own in a copy. */
const COPIED_FROM = 16;
/** About 20 MB. With more, the logs are read once for each part of the keys. */
const MAX_DISPUTED_KEYS = 250_000;

export interface LogComparison {
  /** Records that are equal on both sides, without transaction markers. */
  readonly records: number;
  /** Records that compaction has removed from only one side. */
  readonly compacted: number;
  /** The comparison ends at the first one that it finds. */
  readonly difference?: Difference | undefined;
}

/**
 * Compares what consumers get from the range, except the records that either side deletes in the meantime. Markers are
 * compared by their effect, because a copy may end a transaction in another way than a source that lost its marker.
 */
export async function compareLogs(
  logs: ComparedLogs,
  range: ComparedRange,
  pace: Pace,
  maxKeys: number = MAX_DISPUTED_KEYS,
): Promise<LogComparison> {
  const keys = new DisputedKeys(maxKeys);
  for (;;) {
    const compared = await compareOffsets(logs, range, keys, pace);
    const difference = compared.difference ?? (await keys.settle(logs, range, pace));
    if (difference !== undefined || !keys.nextPart()) return { ...compared, difference };
  }
}

async function compareOffsets(
  logs: ComparedLogs,
  { from, stable, to }: ComparedRange,
  keys: DisputedKeys,
  pace: Pace,
): Promise<LogComparison> {
  const source = new Cursor(logs.source, stable);
  const copy = new Cursor(logs.copy, stable);
  const counts = { records: 0, compacted: 0 };
  for (let at = from; at < to; await pace.step()) {
    const [theirs, ours] = await Promise.all([source.batchAt(at), copy.batchAt(at)]);
    const logStart = Math.max(source.logStart, copy.logStart);
    if (at < logStart) {
      at = logStart;
      continue;
    }
    const end = Math.min(to, source.endOfPiece(at), copy.endOfPiece(at));
    const mayBeIdentical = keys.isEmpty && theirs && ours && source.isAborted === copy.isAborted;
    const equal = mayBeIdentical ? countIfIdentical(theirs, ours, at, end) : undefined;
    counts.records += equal ?? 0;
    if (equal === undefined)
      for (const { entry, original, copied } of paired(await source.entries(at, end), await copy.entries(at, end))) {
        const message = differenceOf(logs, original, copied);
        if (message !== undefined) return { ...counts, difference: { offset: entry.offset, message } };
        counts[original && copied ? 'records' : 'compacted']++;
        if (!original || !copied) keys.dispute(entry);
        else if (entry.offset < stable) keys.agree(entry);
      }
    at = end;
  }
  return counts;
}

interface Pair {
  /** Either of the two. */
  readonly entry: Entry;
  readonly original?: Entry;
  readonly copied?: Entry;
}

function paired(theirs: readonly Entry[], ours: readonly Entry[]): Pair[] {
  const pairs = new Map<number, Pair>(theirs.map((entry) => [entry.offset, { entry, original: entry }]));
  for (const entry of ours) pairs.set(entry.offset, { ...pairs.get(entry.offset), entry, copied: entry });
  return [...pairs.values()].sort((a, b) => a.entry.offset - b.entry.offset);
}

function differenceOf({ source, copy, isExpired }: ComparedLogs, original?: Entry, copied?: Entry): string | undefined {
  if (original === undefined) return source.isCompacted ? undefined : 'only the copy has this record';
  if (copied === undefined)
    return source.isCompacted && copy.isCompacted ? undefined : 'only the source has this record';
  const [tombstone, other] = original.value === null ? [original, copied] : [copied, original];
  if (source.isCompacted && tombstone.value === null && isSameBytes(tombstone.key, other.key) && isExpired?.(other))
    return undefined;
  if (!isSame(original, copied)) return 'the two sides have different records';
  if (original.isAborted === copied.isAborted) return undefined;
  return `only the ${original.isAborted ? 'source' : 'copy'} has aborted this record's transaction`;
}

/** The number of records, if the batches are the same and cover exactly this range. Nothing is decompressed. */
function countIfIdentical(theirs: Uint8Array, ours: Uint8Array, from: number, to: number): number | undefined {
  const header = readHeader(theirs);
  if (header.baseOffset !== from || readHeader(ours).baseOffset !== from || nextOffset(header) !== to) return undefined;
  if (Buffer.compare(theirs.subarray(COPIED_FROM), ours.subarray(COPIED_FROM)) !== 0) return undefined;
  return isControl(header) ? 0 : header.recordCount;
}

function isSame(a: Entry, b: Entry): boolean {
  return a.producerId === b.producerId && a.timestamp === b.timestamp && hasSameContent(a, b);
}
