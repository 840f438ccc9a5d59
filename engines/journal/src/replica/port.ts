/**
 * The requests that a node makes to its own or another node's disk. Every request carries the storage id of the
 * intended disk, so that a disk wiped in the meantime reports data loss instead of claiming that the copy never
 * existed.
 */
import type { SegmentId, SegmentRead } from '@robustmq/core';
import type { Allocate } from '@robustmq/core/internal/engine';
import type { Disk } from '../rows.ts';
import type { Space } from '../space.ts';

export interface Target {
  /** See {@link SegmentRow.copy}. */
  readonly copy: string;
  readonly storage: string;
}

export interface Content {
  readonly base: number;
  readonly state: Uint8Array;
  /** Lets a full disk create the copy. */
  readonly mayUseReserve?: boolean;
}

export interface AppendOptions {
  readonly term: number;
  /** Base offset of the first batch. */
  readonly base: number;
  /** All offsets below this are acknowledged, as far as the writer knows. */
  readonly committed: number;
  /** The previous attempt timed out, so this one waits longer. It is not sent to the replica. */
  readonly hasTimedOut?: boolean;
}

export interface FencedCopy {
  readonly end: number;
  /** Total size of all batches. */
  readonly bytes: number;
  /** The committed offset last reported by the writer. Some replica has the data up to it. */
  readonly committed: number;
  /** The replica's WAL was found truncated, so the replica may have synced more than it has now. */
  readonly mayBeShort?: boolean;
  /** The replica's disk was restored from a backup, so it may have synced more than it has now. */
  readonly isRestored?: boolean;
}

export interface RaiseOptions {
  readonly term: number;
  /** The end offset to reach. `bytes` is the total size of the batches up to it. */
  readonly end: number;
  readonly bytes: number;
  /** The replica to copy from. */
  readonly from: Disk;
  /** Lets a full disk store the batches, if they fit in its reserve. */
  readonly mayUseReserve?: boolean;
}

export interface FillOptions {
  readonly base: number;
  readonly end: number;
  readonly term: number;
  readonly uid: string;
  readonly from: Disk;
}

export interface FillResult {
  readonly bytes: number;
  readonly crc: number;
}

export interface ReadOptions {
  readonly at: number;
  readonly to: number;
  readonly maxBytes: number;
}

export interface Greeting {
  /** The storage id of the node's disk. */
  readonly storage: string;
  /** Absent until the node has measured its disk. */
  readonly space?: Space | undefined;
}

export interface ReplicaPort {
  /** Liveness check. */
  hello(): Promise<Greeting>;
  /** Creates a copy for a writer in term 1. */
  create(target: Target, content: Content): Promise<void>;
  /**
   * Atomically appends the batches that continue the copy, and returns its end offset once they are synced. Skips
   * batches that it already has and batches after a gap. With no batches, only returns the end offset.
   * @throws FENCED if a higher term has fenced the copy
   */
  append(target: Target, options: AppendOptions, batches: readonly Uint8Array[]): Promise<{ readonly end: number }>;
  /** Rejects lower terms from now on, even after a crash. */
  fence(target: Target, options: { readonly term: number }): Promise<FencedCopy>;
  /**
   * Catches up a copy that was fenced in this term, by fetching from another replica up to that replica's end offset.
   */
  raise(target: Target, options: RaiseOptions): Promise<void>;
  /**
   * Notifies the replica that the segment's row in Meta is sealed at this end offset. Data beyond it was never
   * acknowledged and is not read.
   */
  seal(target: Target, options: { readonly term: number; readonly end: number }): Promise<void>;
  /** Creates a complete copy of a segment that is sealed on another node. */
  fill(target: Target, options: FillOptions): Promise<FillResult>;
  /** Reads whole batches below `to`, like `SegmentReader.read`. Only this node's disk uses `allocate`. */
  read(target: Target, options: ReadOptions, allocate?: Allocate): Promise<SegmentRead>;
  /**
   * Reads and verifies the whole copy of a sealed segment.
   * @throws CORRUPT, SEGMENT_LOST, SEGMENT_UNKNOWN if it is not intact
   */
  verify(target: Target, options: { readonly base: number; readonly end: number }): Promise<void>;
  /** Reports that the replica's copy of segment `id` is unreadable or missing. */
  suspect(target: Target, options: { readonly id: SegmentId }): Promise<void>;
  /** Total size of the copy's batches. */
  size(target: Target): Promise<number>;
  state(target: Target): Promise<Uint8Array>;
  /** See `SegmentReader.offsetForTimestamp`. */
  search(target: Target, options: { readonly timestamp: number }): Promise<number | undefined>;
  delete(target: Target): Promise<void>;
}
