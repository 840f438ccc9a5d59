import { checkShape } from '../../batch/check.ts';
import { MAX_DECOMPRESSED_BYTES } from '../../batch/codec/codec.ts';
import { nextOffset } from '../../batch/header.ts';
import { RecordCursor } from '../../batch/records-cursor.ts';
import { filterRecords } from '../../batch/some-records.ts';
import type { Pace } from '../../runtime/async/pace.ts';
import { isStorageError } from '../../runtime/errors.ts';

/** Drops the records below `logStart`, also from a batch that it falls into. Offsets do not change. */
export async function* dropTrimmed(
  chunks: AsyncIterable<Uint8Array>,
  logStart: number,
  pace: Pace,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    let at = 0;
    while (at < chunk.length) {
      const header = checkShape(chunk, at);
      if (header.baseOffset >= logStart) break;
      const batch = chunk.subarray(at, at + header.bytes);
      const rest = nextOffset(header) > logStart ? await recordsFrom(batch, logStart, pace) : undefined;
      if (rest !== undefined) yield rest;
      at += header.bytes;
    }
    if (at < chunk.length) yield chunk.subarray(at);
  }
}

/** A batch that cannot be decoded is kept whole, because it has records that must stay. */
async function recordsFrom(batch: Uint8Array, from: number, pace: Pace): Promise<Uint8Array | undefined> {
  try {
    const cursor = await RecordCursor.open(batch, 0, MAX_DECOMPRESSED_BYTES);
    return await filterRecords(batch, cursor, (record) => record.offset >= from, pace);
  } catch (error) {
    if (isStorageError(error, 'BATCH_INVALID')) return batch;
    throw error;
  }
}
