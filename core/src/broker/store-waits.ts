/**
 * How long a client that also uses other engine instances waits for a slow one, in ms. See
 * docs/reference/features/topics.md.
 */
export const STORE_WAITS = {
  /** A read in a loop over several shards, which collects its result later. */
  poll: 250,
  /** A read or an open that a client's other messages wait behind. */
  read: 400,
  /** A step at the start of a subscription, or before a connection's next publish. */
  step: 500,
  /** A store that has completed no append for this long counts as late. */
  late: 600,
  append: 800,
  /** A store that has completed no append for this long counts as failing. */
  failing: 5000,
} as const;

/** For all clients: an append that a disk or a replica has accepted ends after this long, with outcome `unknown`. */
export const ACCEPTED_APPEND_TIMEOUT_MS = 30_000;
/** The same for an object store or HDFS, which has its own retries and may wait for a request budget. */
export const ACCEPTED_UPLOAD_TIMEOUT_MS = 300_000;
