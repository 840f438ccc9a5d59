import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  SNAPSHOTS_OFF: {
    means: 'No snapshot location is configured.',
    todo: 'Set snapshots.dir or snapshots.engine and restart the node. Commands that only use the store also take --dir.',
  },
  SNAPSHOT_UNKNOWN: {
    means: 'The store has no snapshot with this name. An interrupted snapshot does not count.',
    todo: 'See `robust-server snapshot ls`.',
  },
  SNAPSHOT_EXISTS: {
    means: 'The cluster already has a snapshot with this name.',
    todo: 'Choose another name, or delete that snapshot.',
  },
  SNAPSHOT_BUSY: {
    means: 'Another snapshot is being taken, or snapshots are being deleted.',
    todo: 'Try again when that has finished. The lock of a killed process expires within two minutes.',
  },
  SNAPSHOT_DISTURBED: {
    means: 'A node did not respond, or shards changed owners, so the snapshot would be inconsistent.',
    todo: 'Take the snapshot again. Data that was already stored is reused.',
  },
  SNAPSHOT_DAMAGED: {
    means: 'A file of the snapshot is missing, or does not match its checksum.',
    todo: 'Use another snapshot, or restore the file from a backup. If the cluster still runs, use `snapshot verify` to keep the damage out of later snapshots.',
  },
  BACKUP_AT_RISK: {
    means:
      'Scheduled snapshots are overdue, failing, incomplete or damaged, or another cluster in their store has replaced this one or may hold its lost data. `status` shows what would be lost.',
    todo: 'Repair the store or the shard that the warning names; the cluster retries, and copies damaged data again. The warning about an older snapshot ends when that snapshot expires or is deleted.',
  },
  BACKUP_NOT_PRUNED: {
    means:
      'The store refuses to delete expired snapshots. New ones are still taken, so the store grows and keeps deleted records.',
    todo: 'Allow deletions below the snapshot location. A write-once bucket is pruned as its retention period ends.',
  },
  DATA_NOT_EMPTY: {
    means: '`snapshot restore` found data in the data directory, the metadata or the storage of an engine.',
    todo: 'Use a new data directory, and new directories for engines that have their own dir.',
  },
  RESTORE_UNFINISHED: {
    means:
      '`archive restore` or `snapshot restore` was interrupted in this data directory, so only some topics are restored.',
    todo: 'Run the same command again to resume, or start over with an empty data directory. Until then, the node does not start.',
  },
};
