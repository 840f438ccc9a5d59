/** How tables are written. The cost forecast also needs these figures, and must not load the tables package. */

/** The chunks of records that are in memory at once. */
export const TABLE_CHUNKS_AT_ONCE = 4;
/** A table is compacted once it has this many manifests that are not full. */
export const TABLE_MAX_OPEN_MANIFESTS = 16;
/** Files are merged with this many of a similar size, so a row is rewritten only a few times. */
export const TABLE_FAN_IN = 8;
/** When a table's row in Meta has this many snapshots, the older half moves to its history file. */
export const TABLE_SNAPSHOTS_IN_ROW = 20;

/** The most that is read for one data file. The chunks get half of the memory, each as batches and as Parquet. */
export function tableChunkBytes(memoryBytes: number): number {
  return Math.floor(memoryBytes / 4 / TABLE_CHUNKS_AT_ONCE);
}
