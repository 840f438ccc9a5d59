import type { Clock, Logger, Random, SegmentReader } from '@robustmq/core';
import type { RetryingMeta } from '@robustmq/core/internal/meta';
import type { Semaphore } from '@robustmq/core/internal/runtime';
import type { ObjectNames } from './keys.ts';
import type { Place, SegmentRow } from './meta/rows.ts';
import type { WriterSession } from './meta/writer-session.ts';
import type { ObjectTable } from './objects.ts';
import type { ReadObject } from './segment/pointers.ts';
import type { RetryingStore } from './store/retrying.ts';

/** Dependencies shared by the components of one open instance. */
export interface Environment {
  readonly names: ObjectNames;
  readonly store: RetryingStore;
  readonly meta: RetryingMeta;
  readonly session: WriterSession;
  readonly objects: ObjectTable;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly blockBytes: number;
  readonly partBytes: number;
  /** Whether this is a file store, in which the log is appended to a file. */
  readonly hasFiles: boolean;
  /** Returns a function that reads a segment's runs through the cache. @param limit of its requests */
  readRuns(segment: string, limit?: Semaphore): ReadObject;
  /** @throws SEGMENT_LOST, CORRUPT, FORMAT_TOO_NEW */
  openImage(segment: string, row: Pick<SegmentRow, 'uid' | 'base' | 'end'>, place: Place): Promise<SegmentReader>;
  /**
   * Reports a put that failed with an unknown outcome. Nothing references the object or ever will, and it is deleted
   * once the put can no longer arrive.
   */
  doubt(object: string): void;
  /**
   * Reports that one attempt to put an object got no response and a retry succeeded. The first attempt may still
   * arrive.
   */
  mayArriveLate(object: string): void;
  /**
   * Must be called before anything is deleted in the store.
   * @throws INSTANCE_CHANGED if the store belongs to another cluster
   */
  deletable(): Promise<void>;
  /** Evicts an object from the cache, or the append to a file that begins at `from`. */
  forget(object: string, from?: number): void;
  /** Like `forget`, unless the cache has the only copy. @throws SEGMENT_LOST or CORRUPT in that case, IO_ERROR */
  forgetIfStored(object: string, from?: number): Promise<void>;
}
