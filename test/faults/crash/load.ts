/**
 * A client that writes, reconnects when the server is gone, and reports its sends and acknowledgements to the history.
 */
export interface Load {
  readonly name: string;
  /** Replies that were errors, by code. */
  readonly errors: ReadonlyMap<number | string, number>;
  /** The number of resends, if known. */
  readonly resent?: number;
  /** Resolves after `stop()` once everything sent has been acknowledged or given up; at once when `signal` aborts. */
  run(signal: AbortSignal): Promise<void>;
  /** Sends nothing new. */
  stop(): void;
}
