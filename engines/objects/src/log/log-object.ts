/**
 * A write-ahead object: runs of many segments, as they were appended. Rows in Meta locate each run, so only a restore
 * reads the index. An appended file holds several of these in a row, and positions are relative to the start of each.
 *
 *     0    magic 'RWAL' (4), version u16, low half of the next field's CRC32C u16
 *     8    bytes of the index u32, CRC32C of the index u32
 *    16    index: one line of JSON for each run
 *     r    runs, in the same order
 *
 * Version 1 has an index at its end, which does not name the segments.
 */
import { crc32c } from '@node-rs/crc32';

const MAGIC = 'RWAL';
const VERSION = 2;
export const LOG_HEADER_BYTES = 16;

/** What a restore needs to know of a segment. */
export interface SegmentStart {
  /** Core's label, and its state in base64. */
  readonly label: string;
  readonly state: string;
}

export interface RunFacts {
  readonly id: string;
  readonly bytes: number;
  readonly base: number;
  readonly next: number;
  readonly maxTs: number;
  /** The segment's offsets below this had been committed when the upload began. */
  readonly committed: number;
  /** Only in the first run of a segment that has a label. */
  readonly start: SegmentStart | undefined;
}

export interface Run extends RunFacts {
  readonly batches: readonly Uint8Array[];
}

export interface PlacedRun {
  readonly at: number;
  readonly crc: number;
  /** The size of its line in the index. */
  readonly indexBytes: number;
}

/**
 * Compares segment ids. Runs are written in this order and compacted in it, so that the segments that are compacted
 * together share their downloads. No reader relies on it.
 */
export function runOrder(id: string, other: string): number {
  return id < other ? -1 : Number(id > other);
}

/** Encodes all runs into one buffer, and returns the position of each. */
export function encodeLogObject(runs: readonly Run[]): {
  readonly body: Buffer;
  readonly placed: readonly PlacedRun[];
} {
  const entries = runs.map(({ id, bytes, base, next, maxTs, committed, start, batches }) => {
    const crc = batches.reduce((sum, batch) => crc32c(batch, sum) >>> 0, 0);
    const line = `${JSON.stringify([id, bytes, base, next, maxTs, committed, crc, ...(start ? [start] : [])])}\n`;
    return { batches, crc, line };
  });
  const index = Buffer.from(entries.map(({ line }) => line).join(''));
  let end = LOG_HEADER_BYTES + index.length;
  const body = Buffer.allocUnsafeSlow(runs.reduce((sum, { bytes }) => sum + bytes, end));
  body.fill(0, 0, LOG_HEADER_BYTES).write(MAGIC, 0, 'latin1');
  body.writeUInt16BE(VERSION, 4);
  body.writeUInt32BE(index.length, 8);
  body.writeUInt16BE(lengthCheck(body), 6);
  body.writeUInt32BE(crc32c(index) >>> 0, 12);
  body.set(index, LOG_HEADER_BYTES);
  const placed = entries.map(({ batches, crc, line }) => {
    const at = end;
    for (const batch of batches) {
      body.set(batch, end);
      end += batch.length;
    }
    return { at, crc, indexBytes: Buffer.byteLength(line) };
  });
  return { body, placed };
}

export type DecodedLog =
  | { readonly kind: 'runs'; readonly runs: readonly (RunFacts & PlacedRun)[]; readonly bytes: number }
  | { readonly kind: 'short'; readonly needed: number }
  | { readonly kind: 'old' | 'damaged' };

/** @param head the first bytes of the object */
export function decodeLogIndex(head: Uint8Array): DecodedLog {
  const view = Buffer.from(head.buffer, head.byteOffset, head.length);
  if (view.length < LOG_HEADER_BYTES) return { kind: 'short', needed: LOG_HEADER_BYTES };
  const version = view.toString('latin1', 0, 4) === MAGIC && view.readUInt16BE(4);
  if (version !== VERSION) return { kind: version === 1 ? 'old' : 'damaged' };
  if (view.readUInt16BE(6) !== lengthCheck(view)) return { kind: 'damaged' };
  let end = LOG_HEADER_BYTES + view.readUInt32BE(8);
  if (view.length < end) return { kind: 'short', needed: end };
  const index = view.subarray(LOG_HEADER_BYTES, end);
  if (crc32c(index) >>> 0 !== view.readUInt32BE(12)) return { kind: 'damaged' };
  const runs = index
    .toString()
    .split('\n')
    .slice(0, -1)
    .map((line): RunFacts & PlacedRun => {
      const [id, bytes, base, next, maxTs, committed, crc, start] = JSON.parse(line);
      end += bytes;
      return { id, bytes, base, next, maxTs, committed, crc, start, at: end - bytes, indexBytes: line.length + 1 };
    });
  return { kind: 'runs', runs, bytes: end };
}

/** Tells a damaged length from an append that was cut off. */
function lengthCheck(header: Buffer): number {
  return crc32c(header.subarray(8, 12)) & 0xffff;
}
