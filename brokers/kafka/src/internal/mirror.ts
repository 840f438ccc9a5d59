/** The mirror and its way to store positions, which the server loads only if they are used. Not public API. */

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
