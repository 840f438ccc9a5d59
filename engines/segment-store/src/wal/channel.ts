import type { SharedBlocks } from '../buffer/blocks.ts';

/**
 * State shared by the main thread and the WAL worker: the log buffer that entries are copied into, a few counters, and
 * the messages between them. The counters are 32 bits wide and wrap around. The ring is smaller than 2^31 bytes, so
 * their differences are exact.
 */
export const CONTROL = {
  /** Total bytes of entries that the main thread has published. */
  published: 0,
  /** 1 while the worker sleeps on `wake`. */
  sleeping: 1,
  /** Incremented to wake the worker. */
  wake: 2,
  /** Incremented with every message to the worker. */
  mail: 3,
  /** Seqlock for the next three counters: odd while the worker updates them. */
  turn: 4,
  /** Total published bytes that are durable. */
  durable: 5,
  /** Where the next group goes: the file's sequence number and the offset in it. */
  sequence: 6,
  offset: 7,
  /**
   * 1 from the worker's `progress` message until the main thread has caught up, so that at most one such message is in
   * flight.
   */
  told: 8,
} as const;

export const CONTROL_INTS = 9;

export interface WorkerStart {
  /** The first entry is at address 0. */
  readonly buffer: SharedBlocks;
  readonly control: SharedArrayBuffer;
  readonly fs: { readonly module: string; readonly options: unknown };
  /** Whether the files are real ones, which are written past the page cache. */
  readonly bypassesCache: boolean;
  readonly dir: string;
  readonly fileBytes: number;
  readonly generation: number;
  /** The WAL position at which the entries of this generation begin. */
  readonly position: number;
}

/** A file the worker may use next. */
export interface FileGrant {
  readonly path: string;
  readonly sequence: number;
  /** Length of the prefix that was written before and needs no block allocation. 0 if the file does not exist yet. */
  readonly zeroedBytes: number;
}

export type ToWorker =
  | { readonly kind: 'file'; readonly file: FileGrant }
  /**
   * Sent after a failure: discard everything published so far, and continue at `position` in the most recently granted
   * file.
   */
  | { readonly kind: 'resume'; readonly position: number; readonly published: number; readonly address: number }
  /** Treat the files up to this sequence number as full, whenever another is granted. */
  | { readonly kind: 'leave'; readonly sequence: number }
  /** Disk space may be available again. */
  | { readonly kind: 'retry' }
  | { readonly kind: 'stop' };

export type FromWorker =
  /** More data is durable; the counters say how much. */
  | { readonly kind: 'progress' }
  /** The worker has filled a file and moved on to the next. */
  | { readonly kind: 'left'; readonly sequence: number; readonly zeroedBytes: number }
  /** There is no disk space for the next group. The worker has written none of it and waits for `retry`. */
  | { readonly kind: 'full'; readonly detail: string }
  /**
   * A write failed, and the outcome of published data that is not durable is unknown. The worker waits for `file` and
   * `resume`.
   */
  | { readonly kind: 'failed'; readonly code: string; readonly detail: string; readonly sequence: number }
  | { readonly kind: 'stopped' };
