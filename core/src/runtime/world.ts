/**
 * The interfaces for all side effects: time, randomness, files, logs and metrics. Everything that is not a pure
 * function of its input goes through them, so that a test can replay a run from its seed and fail any single step.
 */

export interface Clock {
  /** Monotonic time in fractional milliseconds, from an arbitrary origin. */
  monotonic(): number;
  /** Milliseconds since 1970 according to the system clock, unless the node's cluster outvotes that. May jump. */
  wall(): number;
  /** The system clock's time, if it differs from `wall()`. For times that a library has computed from that clock. */
  machine?(): number;
  /** Overrides the result of `trustedTime`. Call it through that function. */
  trusted?(): number;
  /**
   * The wall time to store with data that is later deleted by age, if it differs from `wall()`. Call it through
   * `timeToStore`.
   */
  dated?(): number;
  /** The wall time for age-based deletion, if it differs from `wall()`. Call it through `deletionTime`. */
  deletion?(): number;
  /** Calls `run` once after `delayMs`. The timer does not keep the process alive. */
  timer(delayMs: number, run: () => void): Timer;
}

export interface Timer {
  cancel(): void;
}

export interface Random {
  /** In [0, 1). */
  next(): number;
  /** A version 4 UUID in lower case. */
  uuid(): string;
}

/** The subset of pino's interface that is used here. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
  child(fields: object): Logger;
}

/**
 * Names start with `robust_`, use base units (bytes, seconds), and are listed in docs/metrics-and-errors.md. Keep
 * labels few and bounded.
 */
export interface Metrics {
  counter(name: string, help: string, labels?: Readonly<Record<string, string>>): Counter;
  /** Registers a value that is read only when metrics are scraped. */
  gauge(name: string, help: string, read: () => number, labels?: Readonly<Record<string, string>>): void;
  histogram(
    name: string,
    help: string,
    buckets: readonly number[],
    labels?: Readonly<Record<string, string>>,
  ): Histogram;
}

/** Hot paths add to `value` directly. It is read when metrics are scraped. */
export interface Counter {
  value: number;
}

export interface Histogram {
  observe(value: number): void;
}

/**
 * All file I/O of first-party engines goes through this, so that tests can inject a fault at every step. Errors are
 * Node's own (`error.code` is `ENOENT`, `ENOSPC`, `EIO`, ...). Writes take an explicit position; there is no implicit
 * file offset.
 */
export interface FileSystem {
  open(path: string, flags: 'r' | 'r+' | 'w+' | 'wx+'): Promise<FileHandle>;
  rename(from: string, to: string): Promise<void>;
  unlink(path: string): Promise<void>;
  readdir(path: string): Promise<string[]>;
  /**
   * Creates the directory and its parents, and makes their names durable. Otherwise a power loss could take the
   * directory's contents with it.
   */
  mkdir(path: string): Promise<void>;
  /** Makes creations, renames and unlinks in `path` durable. */
  syncDirectory(path: string): Promise<void>;
  /** Bytes that an unprivileged process may still write on the file system of `path`; 2^53 - 1 if it has no size. */
  freeBytes(path: string): Promise<number>;
  /**
   * The same file system for a worker thread. Functions cannot be passed between threads, so this names a module to
   * import there. Its export `createSyncFileSystem(options)` returns a {@link SyncFileSystem}, or a promise of one.
   */
  readonly worker: { readonly module: string; readonly options: unknown };
}

export interface FileHandle {
  /** Reads up to `length` bytes; fewer only at the end of the file. */
  read(into: Uint8Array, intoOffset: number, length: number, position: number): Promise<number>;
  /** Writes all of the bytes or fails. */
  write(bytes: Uint8Array, position: number): Promise<void>;
  /** Like `write` with the concatenated buffers, but without copying them. */
  writev?(buffers: readonly Uint8Array[], position: number): Promise<void>;
  datasync(): Promise<void>;
  truncate(length: number): Promise<void>;
  size(): Promise<number>;
  close(): Promise<void>;
}

/** Blocking file I/O for a worker thread whose only job is one disk. */
export interface SyncFileSystem {
  /**
   * `'r+ds'` and `'wx+ds'` open with O_DSYNC (on macOS each write is followed by a sync): a write that has returned is
   * on the disk.
   */
  open(path: string, flags: 'r' | 'r+' | 'wx+' | 'r+ds' | 'wx+ds'): number;
  read(fd: number, into: Uint8Array, position: number): number;
  /** Writes all buffers consecutively at `position`, or fails. */
  writev(fd: number, buffers: readonly Uint8Array[], position: number): void;
  datasync(fd: number): void;
  close(fd: number): void;
  rename(from: string, to: string): void;
  unlink(path: string): void;
  syncDirectory(path: string): void;
}
