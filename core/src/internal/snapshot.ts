/** Scheduled snapshots, for the server. Not public API. */
export { type ChosenSnapshot, newestSnapshot } from '../snapshot/origin.ts';
export type { ArchiveTier, Continuation, Unrestored } from '../snapshot/restore-archives.ts';
export type { ScheduleRow } from '../snapshot/scheduled/row.ts';
export { SnapshotSchedule } from '../snapshot/scheduled/schedule.ts';
