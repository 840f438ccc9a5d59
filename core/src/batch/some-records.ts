import type { Pace } from '../runtime/async/pace.ts';
import { writeCrc } from './check.ts';
import { compressAsync } from './codec/async.ts';
import { BATCH_HEADER_BYTES, codecOf, isLogAppendTime, writeHeader } from './header.ts';
import type { RecordCursor } from './records-cursor.ts';

const CODEC_BITS = 0x7;

/**
 * Returns a batch of the records that `keeps` accepts, with their original offsets and timestamps. The batch ends at
 * the last kept record. `batch` must be the one that `cursor` was opened on; it is returned unchanged if all records
 * are kept, and `undefined` is returned if none is. The result is compressed only if it would otherwise be larger than
 * the original.
 * @throws BATCH_INVALID
 */
export async function filterRecords(
  batch: Uint8Array,
  cursor: RecordCursor,
  keeps: (record: RecordCursor) => boolean,
  pace: Pace,
): Promise<Uint8Array | undefined> {
  const { header, bytes } = cursor;
  /** The start and end of each run of kept records. */
  const runs: number[] = [];
  let recordCount = 0;
  let length = 0;
  let last = -1;
  let newest = Number.NEGATIVE_INFINITY;
  while (cursor.next()) {
    const turn = pace.step(cursor.steps);
    if (turn !== undefined) await turn;
    if (!keeps(cursor)) continue;
    if (runs.at(-1) === cursor.start) runs[runs.length - 1] = cursor.end;
    else runs.push(cursor.start, cursor.end);
    recordCount++;
    length += cursor.end - cursor.start;
    last = cursor.offset;
    newest = Math.max(newest, cursor.timestamp);
  }
  if (recordCount === 0) return undefined;
  if (recordCount === header.recordCount) return batch;
  const plain = Buffer.allocUnsafe(length);
  for (let run = 0, at = 0; run < runs.length; run += 2) {
    const piece = bytes.subarray(runs[run], runs[run + 1]);
    plain.set(piece, at);
    at += piece.length;
    const turn = pace.step();
    if (turn !== undefined) await turn;
  }
  const staysPlain = BATCH_HEADER_BYTES + length <= header.bytes;
  const stored = staysPlain ? plain : await compressAsync(codecOf(header) ?? 'none', plain);
  const some = Buffer.allocUnsafe(BATCH_HEADER_BYTES + stored.length);
  some.set(stored, BATCH_HEADER_BYTES);
  writeHeader(some, {
    ...header,
    recordCount,
    bytes: some.length,
    lastOffsetDelta: last - header.baseOffset,
    attributes: staysPlain ? header.attributes & ~CODEC_BITS : header.attributes,
    maxTimestamp: isLogAppendTime(header) ? header.maxTimestamp : newest,
  });
  writeCrc(some);
  return some;
}
