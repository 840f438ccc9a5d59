import type { AppendResult, Shard } from './adapter.ts';

/** Applies a broker's rules to all appends to a topic, from any protocol or node. It runs on the shard's owner. */
export interface AppendGuard {
  /**
   * Calls `append` if the batches are admitted, in the order of the calls.
   * @throws QUEUE_FULL, PRIORITY_MISMATCH; a retryable error if it cannot decide now; what `append` throws
   */
  admit(shard: Shard, batches: readonly Uint8Array[], append: () => Promise<AppendResult>): Promise<AppendResult>;
  /** Undefined if there is no limit. */
  room(): Promise<AppendRoom> | undefined;
}

/** Infinity where there is no limit. */
export interface AppendRoom {
  readonly records: number;
  /** Of the records' values. */
  readonly bytes: number;
}
