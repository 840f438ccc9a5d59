/** Mirrors, and what a restore does to groups and transactions. The server loads it on demand. Not public API. */

export { isPositionIn, restorePositions } from '../groups/restored-positions.ts';
export type { Answer, Finding } from '../mirror/findings.ts';
export { type MirrorOptions, openMirror } from '../mirror/mirror.ts';
export type {
  ComparedTopic,
  Comparison,
  LateCopy,
  MirrorControl,
  MirroredShardStatus,
  MirroredTopicStatus,
  MirrorStatus,
  PromoteOptions,
  PromotionResult,
  Selection,
  SourceStatus,
} from '../mirror/status.ts';
export { abortIfOngoing } from '../transactions/restored.ts';
