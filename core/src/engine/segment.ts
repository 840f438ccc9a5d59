/** The part of the engine contract that concerns one segment. Every engine implements it. */

/**
 * Lower case letters, digits, `.`, `_`, `-`; 1 to 128 characters; safe as a file name and as part of an object's key.
 */
export type SegmentId = string;

/**
 * Core's producer state as of `base`: opaque bytes, at most {@link MAX_STATE_BYTES}. The engine stores it with the
 * segment.
 */
export type SegmentState = Uint8Array;
export const MAX_STATE_BYTES: number = 1024 * 1024;

/**
 * Core's producer state as of an offset inside a segment, so that recovery need not read the batches before that
 * offset.
 */
export interface SegmentCheckpoint {
  readonly at: number;
  readonly state: SegmentState;
}

export interface CreateOptions {
  /** The offset of the first record. */
  readonly base: number;
  /** The shard's ownership epoch in which the segment is written. */
  readonly epoch: number;
  /** The topic's settings for this engine, if the engine has any. */
  readonly config: Readonly<Record<string, unknown>>;
  readonly state: SegmentState;
  /** Only for an engine whose shelf has `listed`: text to store with the first append, for a restore. */
  readonly label?: string;
  /**
   * True if the segment holds consumer state, or is needed to free space. An engine with reserved space may let such a
   * segment use it while `full`, so that consumers can keep reading and retention can delete.
   */
  readonly mayUseReserve?: boolean;
}

export interface Recovered {
  readonly end: number;
  /**
   * True if offsets from `end` on may have been acknowledged, in which case core leaves a gap. Only allowed after
   * `acceptLoss`.
   */
  readonly mayBeShort?: boolean;
  readonly checkpoint?: SegmentCheckpoint;
}

export interface IngestOptions {
  readonly base: number;
  /** One past the last offset that the segment covers. At or above the end of the last batch. */
  readonly end: number;
  readonly epoch: number;
  readonly state: SegmentState;
  /** Identifies this attempt. */
  readonly uid: string;
  /** The approximate size, if known. A compacted copy will be smaller. */
  readonly bytes?: number;
  /** As {@link CreateOptions.config}, when the topic is written to this instance. */
  readonly config?: CreateOptions['config'] | undefined;
  /** As {@link CreateOptions.mayUseReserve}. */
  readonly mayUseReserve?: boolean;
  /** The segment should share no object with others, so that deleting them never requires rewriting it again. */
  readonly isolated?: boolean;
  /** Set when many segments are ingested together. An engine that pays per request may store them as one object. */
  readonly sharing?: {
    /** Segments of the same group are deleted at about the same time. */
    readonly group: string;
    /** Resolves when the engine should stop waiting for more segments of the group. Never rejects. */
    gather(): Promise<void>;
  };
}

export interface IngestResult {
  /** Bytes of all batches. */
  readonly bytes: number;
  /** CRC32C over the first 61 bytes (the header) of each batch in order. Each header contains its batch's own CRC. */
  readonly crc: number;
}

export interface ExistingSegment extends IngestResult {
  /** The `uid` that was passed to `ingest`; undefined for a segment written by appends. */
  readonly uid?: string | undefined;
}

export interface SegmentOffsets {
  readonly base: number;
  /** Offsets below this are readable and as durable as declared. Never decreases. */
  readonly committed: number;
  /** One past the last offset accepted, whether committed or not. Equal to `committed` once sealed. */
  readonly end: number;
  readonly sealed: boolean;
}

export interface SegmentReader {
  offsets(): SegmentOffsets;
  /** The state that was passed to `create` or `ingest`. */
  state(): Promise<SegmentState>;
  /**
   * Reads whole batches, starting with the one that contains `from` (or the next one, if `from` is in a gap). If any
   * batch is committed there, returns at least one, even if it exceeds `maxBytes`, and then as many more as fit in
   * `maxBytes` and are contiguous in the store. Never returns data at or past `committed`. The returned bytes must
   * never be modified afterwards, since the caller may keep them. `from` is in [base, committed]; at `committed` the
   * result is empty. Throws CORRUPT if the engine's own metadata is damaged; core's wrapper verifies each batch's CRC.
   */
  read(from: number, options: { readonly maxBytes: number; readonly signal?: AbortSignal }): Promise<SegmentRead>;
  /**
   * The base offset of the first committed batch whose largest timestamp is at or above `timestamp` (milliseconds), if
   * there is one. Batches are not necessarily in timestamp order.
   */
  offsetForTimestamp(timestamp: number): Promise<number | undefined>;
  close(): Promise<void>;
}

export interface SegmentRead {
  /** Zero or more whole, consecutive batches. */
  readonly bytes: Uint8Array;
  /** The offset to read from next: one past the last offset in `bytes`, or the segment's end if a gap extends to it. */
  readonly next: number;
}

/**
 * The writer of a segment. It can also read what it has committed.
 *
 * If an append fails after it was accepted, the writer fails permanently, and so do all later appends in flight. Core
 * then calls `recover` to find out what was applied.
 */
export interface SegmentWriter extends SegmentReader {
  /**
   * Appends `batches` atomically, and resolves once they are as durable as declared. Each element is one whole record
   * batch with its offsets already written, consecutive from `base`. One append has at most 2 * `maxBatchBytes` bytes.
   * Appends take effect and settle in call order.
   *
   * The caller may reuse the buffers once the append has settled. If only the wait was aborted (ABORTED, outcome
   * unknown), it may reuse them once a later `flush` has settled.
   *
   * Rejections with outcome none, after which the writer remains usable:
   * - OFFSET_MISMATCH if `base` is not the end of the appends accepted so far;
   * - BACKPRESSURE if there is no credit (see `ready`);
   * - DISK_FULL;
   * - SEGMENT_MUST_ROLL if the segment has reached its size limit or its medium has changed, but never while it is
   *   empty;
   * - ABORTED if `signal` was already aborted.
   *
   * A later abort only stops the wait, with outcome unknown. The caller does not learn whether that append was
   * rejected, so it must `flush` and then continue at `offsets().end`.
   *
   * Rejections with outcome unknown, after which the writer has failed: IO_ERROR, FENCED, WRITER_FAILED, TIMEOUT, and
   * CLOSED if the engine is closed before the append settles.
   */
  append(
    batches: readonly Uint8Array[],
    options: { readonly base: number; readonly signal?: AbortSignal },
  ): Promise<{ readonly next: number }>;
  /**
   * Backpressure credit. Returns `undefined` if `bytes` may be appended now, or else a promise that resolves when they
   * may. The window is at least twice `maxBatchBytes`. Rejects if the writer has failed.
   */
  ready(bytes: number): Promise<void> | undefined;
  /** Resolves when all appends so far have settled. */
  flush(): Promise<void>;
  /**
   * Optional, for engines that can do it cheaply. Stores a checkpoint, replacing the previous one, and resolves once it
   * is as durable as an append. Core requests one every few MiB. `at` is the end offset of a settled append. The caller
   * may reuse the buffer once this has settled. Appends continue during the call, and also after it fails.
   */
  readonly checkpoint?: ((checkpoint: SegmentCheckpoint) => Promise<void>) | undefined;
  /**
   * For engines whose checkpoints are expensive. Core then delays each one by up to this long and stores only the
   * latest, at the same moment for all segments. A takeover also replays what was appended during the delay.
   */
  readonly checkpointDelayMs?: number | undefined;
  /**
   * Waits for the appends in flight, then durably seals the segment. Later appends are rejected with SEGMENT_SEALED.
   * Idempotent.
   */
  seal(): Promise<{ readonly end: number }>;
}
