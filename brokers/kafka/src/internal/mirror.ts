/** The mirror, which the server loads only if it is used. It is not public API, and may change in any release. */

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
