/** Continuing after lost history. Not public API. */

export { skipLostCommits } from '../recovery/lost-commits.ts';
export { skipLostTails } from '../recovery/restored-disk.ts';
export { historyOfEpoch } from '../recovery/skips.ts';
export { followWalEnd, type WalEndContext } from '../recovery/wal-end.ts';
export { readFirstClusterId, readOrigin } from '../snapshot/origin-row.ts';
export { resumeFromBackup } from '../snapshot/takeover/resume-from-backup.ts';
export type { ResumedStore } from '../snapshot/takeover/resume-shard.ts';
export {
  type ChunkQuery,
  type ClusterAccess,
  inspectSegment,
  readChunk,
  type SegmentQuery,
} from '../snapshot/takeover/stored-segments.ts';
