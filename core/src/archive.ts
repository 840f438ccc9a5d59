/** Access to an archive without its cluster, used by `robust-server archive ls|cat|verify|restore`. */
export type {
  ArchivedSegment,
  ArchivedShard,
  ArchivedTopic,
  ArchiveManifest,
} from './archive/manifest.ts';
export type { ManifestStatus } from './archive/manifest-updater.ts';
export type { MissingRange } from './archive/missing-ranges.ts';
export { manifestNumbers, openArchive, readManifest } from './archive/open-archive.ts';
export { archivedBatches } from './archive/read-segments.ts';
export {
  type RestoredShard,
  type RestoredTopic,
  type RestoreOptions,
  type RestoreReport,
  refuseHalfRestored,
  restoreArchive,
} from './archive/restore.ts';
export type { Amount, ArchiveStatus, ShardArchiveStatus } from './archive/status.ts';
export { type Finding, type OrphanObject, verifyArchive } from './archive/verify.ts';
export type { ChangedSetting } from './topics/changed-settings.ts';
