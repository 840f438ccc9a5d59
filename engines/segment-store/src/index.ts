/**
 * Shared by engines that use local disks. Appends to all segments become durable in one write-ahead log (WAL),
 * group-committed by a dedicated thread. Segment files are written back later and serve reads. See `docs/decisions` for
 * the reasons.
 */

export { higherEpoch } from './fence.ts';
export { IdLocks } from './id-locks.ts';
export { checkSettings, openSegmentStore, type StoreOptions } from './open.ts';
export type { CopyWriter } from './segment/segment-writer.ts';
export type { CopyFacts, SegmentCopies } from './segment-copies.ts';
export { MAX_BATCH_BYTES, type SegmentStoreSettings, STORE_DEFAULTS, STORE_PROPERTIES } from './settings.ts';
export type { SegmentStore, StoreUsage } from './store.ts';
