/** The segments that a request is made for, with shares that add up to 1. Housekeeping requests have none. */
export type Shares = readonly { readonly segment: string; readonly share: number }[];

export interface RetryingOptions {
  readonly for?: Shares;
  readonly signal?: AbortSignal;
  /** How long to keep retrying, in ms. Defaults to the configured timeout. */
  readonly retryTimeoutMs?: number;
  /**
   * `hot` (the default) is for reads and writes of live data. `cold` reads have their own connections and rate limit,
   * so that they delay nothing else. `upkeep` is for compaction and sweeping.
   */
  readonly priority?: Priority;
  /**
   * For a put: called when an attempt got no response, even if a retry succeeds. That attempt may still arrive, and
   * would recreate the object if it has been deleted by then.
   */
  readonly mayArriveLate?: () => void;
  /** For a put: the object is long-lived and rarely read. */
  readonly lasting?: boolean;
  /** For a put: the key is not unique. */
  readonly overwrites?: boolean;
  /** A refusal is expected: it is not retried, and no failure of the request affects the instance's health. */
  readonly mayBeRefused?: boolean;
  /** The caller creates a missing bucket, so that error does not affect the instance's health. */
  readonly createsPlace?: boolean;
  /** Called after each attempt that fails. */
  readonly attemptFailed?: () => void;
}

export type Priority = 'hot' | 'cold' | 'upkeep';
