/** A shard's chain, readers and shortcuts. Not public API. */

export { knownRetentions } from '../chain/backed-up.ts';
export { type MirrorHead, segmentIdPrefix } from '../chain/chain.ts';
export { readReferences } from '../chain/references.ts';
export { withoutExpired } from '../chain/retained-from.ts';
export type { Appended } from '../shard/options.ts';
export {
  endWhenOpened,
  gapsIfOpen,
  instanceAt,
  isOpeningHere,
  knownRetainedFrom,
  lacksOpenSegment,
  logStartIfOpen,
  logStartIfOpening,
  offsetsIfIdle,
  offsetsIfOpen,
  recreatedFrom,
  sealedEnd,
} from '../shard/read/peek.ts';
export { ShardWatch, WatchEntry } from '../shard/read/shard-watch.ts';
export { type Claim, type Question, type ReaderKind, readerOwed } from '../shard/readers/claims.ts';
export { Readers } from '../shard/readers/readers.ts';
export { readInto, readRecent, submit } from '../shard/shortcuts.ts';
export { isVisibleToReaders } from '../shard/state/committed-records.ts';
export { maxRunLength, mergeWindowsAt } from '../shard/upkeep/grouping.ts';
export { canUndo } from '../shard/upkeep/removals.ts';
export type { DescribedSegment } from '../shard/upkeep/waits.ts';
export { AppendFences } from '../shard/write/append-fences.ts';
export type { AppendListener } from '../shard/write/append-listener.ts';
export { erasureDelayMs } from '../shard/write/segment-age.ts';
export type { Arrival } from '../shard.ts';
