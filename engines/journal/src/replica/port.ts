/**
 * What one node asks of the disk of another, or of its own. Every request names the storage id of the disk that it means: one that was wiped since knows
 * nothing, and says so, instead of that there never was anything.
 */
import type { SegmentId, SegmentRead } from '@robustmq/core';
import type { Disk } from '../rows.ts';

export interface Target {
  /** As {@link SegmentRow.copy}. */
  readonly copy: string;
  readonly storage: string;
}

export interface Content {
  readonly base: number;
  readonly state: Uint8Array;
}

export interface AppendOptions {
  readonly term: number;
  /** Of the first batch. */
  readonly base: number;
  /** All below is acknowledged, as far as the writer knows. */
  readonly committed: number;
}

export interface FencedCopy {
  readonly end: number;
  /** Of all batches. */
  readonly bytes: number;
  /** What its writer has said to be acknowledged: some replica has that. */
  readonly committed: number;
  /** Its log was found cut: it may have synced more. */
  readonly mayBeShort?: boolean;
  /** Its disk was restored from a backup, so it may have synced more. `mayBeShort` is set too, for earlier releases. */
  readonly isRestored?: boolean;
}

export interface RaiseOptions {
  readonly term: number;
  /** To be reached, with so many bytes of batches in all. */
  readonly end: number;
  readonly bytes: number;
  /** Who has it. */
  readonly from: Disk;
}

export interface FillOptions {
  readonly base: number;
  readonly end: number;
  readonly term: number;
  readonly uid: string;
  readonly from: Disk;
}

export interface Filled {
  readonly bytes: number;
  readonly crc: number;
}

export interface ReadOptions {
  readonly at: number;
  readonly to: number;
  readonly maxBytes: number;
}

export interface ReplicaPort {
  /** Says only that it is there, and which disk it has. */
  hello(): Promise<{ readonly storage: string }>;
  /** Begins a copy, for a writer of term 1. */
  create(target: Target, content: Content): Promise<void>;
  /**
   * Takes what follows on what it has, all of it or nothing, and answers its end once that is synced. Batches that it has are left out; those behind a gap, too.
   * Without batches it only answers. @throws FENCED when a higher term has fenced it
   */
  append(target: Target, options: AppendOptions, batches: readonly Uint8Array[]): Promise<{ readonly end: number }>;
  /** Takes nothing of a lower term from now on, whatever happens to its process. */
  fence(target: Target, options: { readonly term: number }): Promise<FencedCopy>;
  /** Brings a copy that was fenced with this term up to an end that another one has. */
  raise(target: Target, options: RaiseOptions): Promise<void>;
  /** The row says that the segment is sealed at this end. What a copy has behind that was never acknowledged, and is not read. */
  seal(target: Target, options: { readonly term: number; readonly end: number }): Promise<void>;
  /** Makes a whole copy of one that is sealed elsewhere. */
  fill(target: Target, options: FillOptions): Promise<Filled>;
  /** Whole batches below `to`, as `SegmentReader.read`. */
  read(target: Target, options: ReadOptions): Promise<SegmentRead>;
  /** Reads all that a copy has of a sealed segment. @throws CORRUPT, SEGMENT_LOST, SEGMENT_UNKNOWN when it is not whole */
  verify(target: Target, options: { readonly base: number; readonly end: number }): Promise<void>;
  /** Its copy of the segment `id` could not be read, or it has none and should. */
  suspect(target: Target, options: { readonly id: SegmentId }): Promise<void>;
  state(target: Target): Promise<Uint8Array>;
  /** As `SegmentReader.offsetForTimestamp`. */
  search(target: Target, options: { readonly timestamp: number }): Promise<number | undefined>;
  delete(target: Target): Promise<void>;
}
