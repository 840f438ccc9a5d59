/** The mirror, which the server loads only if it is used. It is not public API, and may change in any release. */

export type { Finding } from '../mirror/findings.ts';
export { type MirrorOptions, openMirror } from '../mirror/mirror.ts';
export type {
  MirrorControl,
  MirroredShardStatus,
  MirroredTopicStatus,
  MirrorStatus,
  PromotedTopic,
  SourceStatus,
  VerifiedShard,
} from '../mirror/status.ts';
