import { type BatchHeader, isLogAppendTime } from './header.ts';
import { MAX_HEADERS_IN_BATCH, MAX_HEADERS_IN_RECORD } from './limits.ts';

/** The earliest and the latest timestamp among the records. */
export interface RecordTimes {
  min: number;
  max: number;
}

/** A field of this value is not skimmed. No length or count is this low. */
const TOO_LONG = -(2 ** 27);
/** Below this, adding a skimmed delta to a timestamp is exact. */
const MAX_BASE_TIMESTAMP = 2 ** 52;

/**
 * Confirms that the uncompressed records from `start` on are valid, and sets `times`. It is several times as fast as a
 * `RecordCursor`, which decides about everything else.
 * @returns false if the records are invalid, or unusual: with a field above a million, or a gap in their offsets
 */
export function skimRecords(bytes: Uint8Array, start: number, header: BatchHeader, times: RecordTimes): boolean {
  const { recordCount, baseTimestamp } = header;
  if (recordCount === 0 || isLogAppendTime(header) || Math.abs(baseTimestamp) > MAX_BASE_TIMESTAMP) return false;
  let earliest = -TOO_LONG;
  let latest = TOO_LONG;
  let headers = 0;
  let at = start;
  for (let index = 0; index < recordCount; index++) {
    const length = fieldAt(bytes, at);
    at += length & 3;
    const end = at + (length >> 2);
    const timestampDelta = fieldAt(bytes, ++at);
    at += timestampDelta & 3;
    const offsetDelta = fieldAt(bytes, at);
    if (timestampDelta >> 2 === TOO_LONG || offsetDelta >> 2 !== index) return false;
    earliest = Math.min(earliest, timestampDelta >> 2);
    latest = Math.max(latest, timestampDelta >> 2);
    at += offsetDelta & 3;
    at = skipField(bytes, skipField(bytes, at, -1), -1);
    const count = fieldAt(bytes, at);
    if (count < 0 || count >> 2 > MAX_HEADERS_IN_RECORD) return false;
    at += count & 3;
    headers += count >> 2;
    for (let left = count >> 2; left > 0; left--) at = skipField(bytes, skipField(bytes, at, 0), -1);
    if (at !== end) return false;
  }
  times.min = baseTimestamp + earliest;
  times.max = baseTimestamp + latest;
  return at === bytes.length && headers <= MAX_HEADERS_IN_BATCH;
}

/** @returns the position after a length and its bytes; if that is invalid, one after the end */
function skipField(bytes: Uint8Array, at: number, minLength: number): number {
  const length = fieldAt(bytes, at);
  return length >> 2 < minLength ? bytes.length + 1 : at + (length & 3) + Math.max(0, length >> 2);
}

/** A varint of up to three bytes, as four times its value plus its size. One number needs no allocation. */
function fieldAt(bytes: Uint8Array, at: number): number {
  const first = bytes[at] ?? 0x80;
  return first < 0x80 ? (((first >> 1) ^ -(first & 1)) << 2) | 1 : longFieldAt(bytes, at, first & 0x7f);
}

function longFieldAt(bytes: Uint8Array, at: number, low: number): number {
  const second = bytes[at + 1] ?? 0x80;
  const third = second < 0x80 ? 0 : (bytes[at + 2] ?? 0x80);
  const zigzag = low | ((second & 0x7f) << 7) | (third << 14);
  return third < 0x80 ? (((zigzag >> 1) ^ -(zigzag & 1)) << 2) | (2 + (second >> 7)) : TOO_LONG << 2;
}
