/**
 * Snapshots of a whole cluster, used by `robust-server snapshot`. A separate entry point, since most nodes never load
 * it.
 */
export { folderOf, foldersIn, type ListedSnapshot, onlyFolder, snapshotsIn } from './snapshot/catalog.ts';
export type { AskNodes } from './snapshot/cut.ts';
export type { SnapshotFolder } from './snapshot/folder.ts';
export type { SnapshotManifest } from './snapshot/format.ts';
export { type PruneOptions, pruneSnapshots } from './snapshot/prune.ts';
export { notEmpty, type RestoreSnapshotOptions, restoreSnapshot, type TopicRestored } from './snapshot/restore.ts';
export { type TakeOptions, type TakeProgress, takeSnapshot } from './snapshot/take.ts';
export { type Damage, verifySnapshot } from './snapshot/verify.ts';
