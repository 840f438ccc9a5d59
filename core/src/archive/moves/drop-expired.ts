/**
 * Drops the expired records of an uncompacted topic while it is being archived; offsets do not change. As with
 * compaction, later verification and listings refer to the output. The caller must never pass the segment whose batches
 * are used to rebuild producer state.
 */

import { checkShape } from '../../batch/check.ts';
import { MAX_DECOMPRESSED_BYTES } from '../../batch/codec/codec.ts';
import { isControl, nextOffset } from '../../batch/header.ts';
import { RecordCursor } from '../../batch/records-cursor.ts';
import { filterRecords } from '../../batch/some-records.ts';
import type { AbortedIndex } from '../../batch/transactions/aborted.ts';
import { expiresAt } from '../../broker/expiry.ts';
import type { Pace } from '../../runtime/async/pace.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { TopicSettings } from '../../topic.ts';

export interface DropExpiredOptions {
  readonly settings: Pick<TopicSettings, 'messageTtlMs'>;
  readonly nowMs: number;
  /**
   * Where the segments end. The last record is always kept, because clients that read to the end wait for its offset.
   */
  readonly end: number;
  readonly aborted: AbortedIndex;
  readonly pace: Pace;
}

/**
 * Keeps markers and aborted transactions, which clients need to know what to skip. Also keeps batches that can't be
 * decoded: data that is not understood is never dropped.
 */
export async function* dropExpired(
  chunks: AsyncIterable<Uint8Array>,
  options: DropExpiredOptions,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    const left: Uint8Array[] = [];
    for (let at = 0; at < chunk.length;) {
      await options.pace.turn();
      const header = checkShape(chunk, at);
      const batch = chunk.subarray(at, at + header.bytes);
      const stays = isControl(header) || options.aborted.has(header);
      const kept = stays ? batch : await unexpired(batch, nextOffset(header) >= options.end, options);
      if (kept !== undefined) left.push(kept);
      at += header.bytes;
    }
    if (left.length > 0) yield Buffer.concat(left);
  }
}

async function unexpired(
  batch: Uint8Array,
  isLast: boolean,
  { settings, nowMs, pace }: DropExpiredOptions,
): Promise<Uint8Array | undefined> {
  const stays = (record: RecordCursor): boolean =>
    (isLast && record.end === record.bytes.length) ||
    expiresAt({ timestamp: record.timestamp, headers: record.headers() }, settings) > nowMs;
  try {
    return await filterRecords(batch, await RecordCursor.open(batch, 0, MAX_DECOMPRESSED_BYTES), stays, pace);
  } catch (error) {
    if (isStorageError(error, 'BATCH_INVALID')) return batch;
    throw error;
  }
}
