/** Compaction of a shard's sealed segments, as pure functions over batches. */

export { Pace } from './async/pace.ts';
export { type CompactOptions, type CompactStats, compact } from './compaction/compact.ts';
export { DecidedTransactions } from './compaction/decided-transactions.ts';
export { KeyMap } from './compaction/key-map.ts';
export { type MapKeysOptions, mapKeys } from './compaction/map-keys.ts';
