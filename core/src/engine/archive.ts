/** Optional: for engines whose store can be read without the cluster that wrote it. */

import type { Meta } from '../meta/port.ts';
import type { EngineContext } from './context.ts';
import type { SegmentId, SegmentReader } from './segment.ts';

/**
 * The location of a sealed segment, as engine-specific JSON. It must contain everything that `openArchive` needs to
 * read the segment.
 */
export type ArchivePlace = Readonly<Record<string, unknown>>;

/**
 * Core lists archived segments in numbered manifests that are stored next to the data, so that the store can be read
 * without the cluster.
 */
export interface ArchiveShelf {
  /**
   * Returns the segment's location, which must never change.
   * @throws SEGMENT_UNKNOWN, SEGMENT_LOST, SEGMENT_NOT_SEALED
   */
  place(id: SegmentId): Promise<ArchivePlace>;
  /**
   * Stores an immutable manifest, which must be complete when this resolves. Numbers increase, and core reuses one only
   * to retry with the same bytes.
   * @throws IO_ERROR
   */
  putManifest(number: number, bytes: Uint8Array): Promise<void>;
  /**
   * Drops what the engine has cached of the segment, unless that is younger than `maxAgeMs`. With this method, core
   * checks an archived segment again when `keepLocal` ends, before it deletes the local copy.
   * @throws SEGMENT_LOST, and keeps the cache, if `maxAgeMs` is 0 and the cache has the only copy
   */
  evict?(id: SegmentId, options: { readonly maxAgeMs: number }): Promise<void>;
  /** Idempotent, also for a number that was never used. @throws IO_ERROR */
  deleteManifest(number: number): Promise<void>;
  /** Atomically replaces the store's copy of the schema registry. Without it, a restore has no schemas. */
  putSchemas?(bytes: Uint8Array): Promise<void>;
  /**
   * For an engine that has {@link ArchiveReader.appendedSegments}: called on one node with all segments of the newest
   * manifest. Until then, a segment with a label must stay where that method finds it.
   */
  listed?(ids: ReadonlySet<SegmentId>): Promise<void>;
  /** Whether an open segment has no acknowledged append. Without it, a restore reports each one that it cannot find. */
  isEmpty?(id: SegmentId): Promise<boolean>;
}

/** What a store has of the appends to a segment. Some may never have been acknowledged. */
export interface AppendedSegment {
  readonly id: SegmentId;
  /** Its offsets below this are known to have been acknowledged. */
  readonly committed: number;
  /** Absent without the first append. */
  readonly label?: string;
  /** The offsets that the store has, in order. There are several ranges if acknowledged appends are missing. */
  readonly ranges: readonly { readonly base: number; readonly end: number }[];
  /** The wall time of the last append, in ms. */
  readonly appendedAt: number;
  /**
   * A location for `openReader` and `adopt`, with whole appends from one of the ranges. Its state is empty unless it
   * begins with the first append.
   */
  placeOf(range: { readonly base: number; readonly end: number }): ArchivePlace;
}

/** A segment as listed in a manifest. */
export interface ShelvedSegment {
  readonly id: SegmentId;
  readonly base: number;
  readonly end: number;
  readonly epoch: number;
  readonly bytes: number;
  readonly crc: number;
  readonly place: ArchivePlace;
}

export interface ArchiveContext<Config = unknown>
  extends Pick<EngineContext<Config>, 'config' | 'clock' | 'random' | 'logger' | 'signal'> {
  /**
   * The cluster whose archive to read, if the store holds more than one. For a node's `openBlobs`, it is the
   * `incarnation` of the open instance, which identifies the store.
   */
  readonly cluster?: string;
}

/** Reads the store without its cluster. This is the only place where an engine may list its store. */
export interface ArchiveReader {
  /** The cluster whose archive is being read. */
  readonly cluster: string;
  /** The clusters that have an archive in the same store, including this one. */
  clusters?(): Promise<readonly string[]>;
  /**
   * Manifest numbers above `after`, in ascending order. The newest must be included even if the store's listing lags.
   * Numbers increase by one, but those of failed writes are permanently missing.
   */
  manifests(options: {
    readonly after?: number;
    readonly limit: number;
    /** @internal The newest number according to Meta. Higher ones may be left out. */
    readonly newest?: number;
  }): Promise<number[]>;
  /** @throws CORRUPT, IO_ERROR */
  readManifest(number: number): Promise<Uint8Array>;
  /** The bytes of the last `putSchemas`, if there was one. */
  readSchemas?(): Promise<Uint8Array | undefined>;
  /** Describes a node that is seen to use the store now. It may write to the store and wait for an answer. */
  runningOwner?(): Promise<string | undefined>;
  /** Opens the segment at a location taken from a manifest. @throws SEGMENT_LOST if it is not there, CORRUPT */
  openReader(place: ArchivePlace): Promise<SegmentReader>;
  /**
   * The objects that hold segments, with their write times, according to the store's listing. `verify` reports those
   * that no manifest lists.
   */
  objects(): AsyncIterable<{ readonly name: string; readonly bytes: number; readonly putAt: number }>;
  /** The name under which {@link ArchiveReader.objects} lists the object that holds the segment at `place`. */
  objectOf(place: ArchivePlace): string;
  /** All objects of a segment, if it can have several. */
  objectsOf?(place: ArchivePlace): readonly string[];
  /** For an engine that takes appends: at least those segments that no manifest lists yet. */
  appendedSegments?(): Promise<readonly AppendedSegment[]>;
  /**
   * For an engine that takes appends: the stored bytes that were appended after the manifest with this number was
   * written, or at any time for 0, and that `appendedSegments` does not cover. A restore reports them as missing.
   * A segment without a label counts too, unless `isTopicKnown` accepts it.
   */
  appendedAfter?(manifest: number, isTopicKnown?: (id: SegmentId) => boolean): Promise<number>;
  /**
   * Writes rows to `meta` (an instance's scoped view of Meta) so that an instance opened with it owns these segments in
   * place. The store must first be marked as taken over: if the original cluster comes back, its instance refuses to
   * write or delete there (INSTANCE_CHANGED). A call without segments only sets that mark. A restore may be
   * interrupted, so this may be called again with the same or more segments.
   * @returns the incarnation that the instance will have
   * @throws INSTANCE_CHANGED if `meta` refers to a different medium
   */
  adopt(meta: Meta, segments: readonly ShelvedSegment[]): Promise<{ readonly incarnation: string }>;
  /**
   * After {@link ArchiveReader.adopt}: writes rows to `meta` so that the instance deletes these objects, unless one of
   * its segments needs them. It changes nothing in the store, and may be called again.
   */
  discard?(meta: Meta, objects: readonly { readonly name: string; readonly bytes: number }[]): Promise<void>;
  close(): Promise<void>;
}
