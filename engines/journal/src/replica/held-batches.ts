/**
 * Copies of batches that outlive the caller's buffer. A large batch is copied once, into pooled memory that the
 * writer's window and the requests to all replicas share.
 */
import { FramePool, type MemoryPool, MIN_POOLED_BYTES } from '@robustmq/core/internal/runtime';

const MAX_FREE_BYTES = 16 * 1024 * 1024;

const pool = new FramePool(MAX_FREE_BYTES);
const references = new WeakMap<Uint8Array, { readonly copy: Buffer; count: number }>();

export const freeBatches: MemoryPool = pool.memory;

export function isWorthSharing(batch: Uint8Array): boolean {
  return batch.length >= MIN_POOLED_BYTES;
}

/**
 * Returns a copy that stays unchanged until it is passed to {@link releaseBatch}. If `batch` is a shared copy already,
 * it gains a reference instead. A copy that is never released is left to the garbage collector.
 */
export function holdBatch(batch: Uint8Array): Uint8Array {
  if (!isWorthSharing(batch)) return Buffer.from(batch);
  const shared = references.get(batch);
  if (shared !== undefined) {
    shared.count++;
    return batch;
  }
  const copy = pool.take(batch.length);
  copy.set(batch);
  references.set(copy, { copy, count: 1 });
  return copy;
}

/** Drops one reference to a shared copy, and ignores any other buffer. */
export function releaseBatch(batch: Uint8Array): void {
  const shared = references.get(batch);
  if (shared === undefined || --shared.count > 0) return;
  references.delete(batch);
  pool.give(shared.copy);
}
