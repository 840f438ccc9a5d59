export interface MemoryConfig {
  /** Limit for the total bytes of all segments of the instance. */
  readonly limitBytes: number;
  /** Used for cost forecasts. */
  readonly prices?: { readonly perGbMonth?: number };
}
