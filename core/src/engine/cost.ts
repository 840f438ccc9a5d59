/** Optional: what an engine reports so that core can forecast and attribute its cost. */

import type { SegmentId } from './segment.ts';

/** The expected write load of the whole cluster on an instance. */
export interface ForecastLoad {
  readonly nodes: number;
  /** Each topic has one shard, and the load is spread evenly over them. */
  readonly topics: number;
  readonly bytesPerSecond: number;
  readonly recordBytes: number;
  readonly segmentBytes: number;
  /** How old a segment is when it is sealed. */
  readonly segmentMs: number;
  readonly retentionMs: number;
  /** True if data is written to another engine first, and archived here segment by segment. */
  readonly archived: boolean;
  /** Set if local copies outlive the move here: the age at which their segment is read back, and they are deleted. */
  readonly readBackAfterMs?: number;
  /**
   * Set if each segment is read once from here, to be copied to the next tier: how old a segment of that tier would be
   * when sealed. It exceeds `segmentMs` if the move merges segments.
   */
  readonly nextTierSegmentMs?: number;
  /**
   * Set for `archive.within`: all shards are archived together every `segmentMs`. Their segments are then merged over
   * each of these windows, shortest first.
   */
  readonly rounds?: { readonly mergeWindowsMs: readonly number[] };
  readonly manifestIntervalMs: number;
  /**
   * All nodes that can hold replicas, including those that own no shard of this load. They are spread evenly over the
   * zones. If absent, they are `nodes` in one zone.
   */
  readonly cluster?: { readonly nodes: number; readonly zones: number };
  /** The topics' own settings for this engine. */
  readonly engineSettings?: Readonly<Record<string, unknown>>;
}

export interface EngineForecast {
  /** PUT, POST and LIST requests of all nodes. */
  readonly putsPerHour: number;
  /** GET and HEAD requests of all nodes, excluding reads by consumers. */
  readonly getsPerHour: number;
  /** The steady-state size, once retention applies. */
  readonly storedBytes: number;
  /** In the currency of the instance's prices; a month has 730 hours. */
  readonly requestsPerMonth: number;
  readonly storagePerMonth: number;
  /** The cost of each GiB that consumers read from the store. */
  readonly perGbRead?: number;
  /** The minimum billed storage duration. Data deleted sooner is billed for this long. */
  readonly leastMs?: number;
  /** The minimum billed object size. Set only if this load's objects are smaller. */
  readonly minObjectBytes?: number;
  /** True if the load exceeds the instance's request budget, so that writers would wait. */
  readonly isThrottled: boolean;
  /** For an engine that replicates between nodes: how many of them have a record when it is acknowledged. */
  readonly writeQuorum?: number;
  /** What the engine sends from one zone to another, such as to replicas. Clients' traffic is not included. */
  readonly crossZoneBytesPerSecond?: number;
  /** Why the real bill may differ from this forecast, for the user. */
  readonly caveat?: string;
}

/**
 * Requests made for a segment. A request that serves several segments is split among them by bytes, so the counts may
 * be fractional.
 */
export interface SegmentUsage {
  readonly segment: SegmentId;
  readonly puts: number;
  readonly gets: number;
  readonly lists: number;
  readonly bytesOut: number;
  readonly bytesIn: number;
  /** At the instance's configured prices, in its currency. */
  readonly cost: number;
}
