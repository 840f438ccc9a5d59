const MiB = 1024 * 1024;

/** Two batches of this size fit in one inter-node request. */
export const MAX_BATCH_BYTES: number = 8 * MiB;

/** Maximum unacknowledged bytes per segment. */
export const WINDOW_BYTES: number = 2 * MAX_BATCH_BYTES;

/** A replica that does not respond for this long is dropped from the segment's replica set. */
export const REPLICA_TIMEOUT_MS = 1000;

/** The longer timeout for a replica that cannot be replaced. */
export const REQUIRED_REPLICA_TIMEOUT_MS = 5000;

/**
 * Timeout for an append that is sent again after a timeout. It is longer than the first one, or overloaded nodes would
 * store every append and acknowledge none.
 */
export const RETRY_TIMEOUT_MS: number = REQUIRED_REPLICA_TIMEOUT_MS - REPLICA_TIMEOUT_MS;

/** Timeout for infrequent requests. */
export const REQUEST_TIMEOUT_MS = 3000;

/** How long to wait for replicas beyond the quorum. */
export const GRACE_MS = 300;

/** A writer without enough replicas fails after this long. Recovery then reports what is missing. */
export const NO_QUORUM_TIMEOUT_MS = 10_000;

/** The numbers of segments from which a node works differently. Simulations lower them. */
export interface Thresholds {
  /** More concurrent creations than this are paced. */
  readonly creations: number;
  /** With more open segments than this, the idle ones wait for a replica that may be restarting. */
  readonly writers: number;
  /** With this many missing copies, the small ones are made first, and concurrently. */
  readonly missingCopies: number;
}

export const THRESHOLDS: Thresholds = { creations: 16, writers: 256, missingCopies: 64 };
