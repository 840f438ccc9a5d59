import { type BatchHeader, encodeBatch, patchOffsetAndEpoch } from '@robustmq/core';
import { isControl } from '@robustmq/core/internal/batch';

/**
 * The first Fetch version that is sent skip markers. Some clients that use older versions (kafka-go's Reader) pass
 * markers to the application as if they were records.
 */
export const MARKERS_SINCE_VERSION = 11;
/** An id that is never given to a producer, and that a JavaScript number represents exactly. */
const NO_REAL_PRODUCER = { id: Number.MAX_SAFE_INTEGER, epoch: 0 };
/** Key: version 0, type 1 (commit). Value: version 0, coordinator epoch 0. */
const COMMIT = { key: Uint8Array.of(0, 0, 0, 1), value: new Uint8Array(6) };

/**
 * Advances a client to `next` without delivering a record, using the commit marker of a nonexistent transaction. Not
 * all clients advance on an empty batch.
 */
export function skipMarker(next: number, leaderEpoch = -1): Uint8Array {
  return madeUpCommit(NO_REAL_PRODUCER, next - 1, leaderEpoch);
}

/** A commit marker that no coordinator wrote. Its timestamp is 0. */
export function madeUpCommit(producer: { id: number; epoch: number }, offset: number, leaderEpoch = -1): Uint8Array {
  const options = { producer: { ...producer, sequence: -1 }, transactional: true, control: true };
  const marker = encodeBatch([{ timestamp: 0, ...COMMIT }], options);
  // a client checks its position against this epoch when the leader changes
  patchOffsetAndEpoch(marker, offset, leaderEpoch);
  return marker;
}

export function isSkipMarker(header: BatchHeader): boolean {
  return header.producerId === NO_REAL_PRODUCER.id && isControl(header);
}
