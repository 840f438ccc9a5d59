/**
 * Whether the error means that this member's rows are damaged. They can be replaced with a copy from another member,
 * because a member's durable Raft state is in its log and the rows are derived from it.
 */
import { isStorageError, StorageError } from '@robustmq/core';
import type { RowsDirectory } from './copy.ts';
import type { MemberLog } from './member-log.ts';
import { Replica } from './replica.ts';

export function isDamageOf(rows: RowsDirectory, error: unknown): boolean {
  return isStorageError(error, 'CORRUPT') && error.where === rows.path;
}

/**
 * Verifies the rows before any entry is applied: an unreadable row would make this member diverge from the others.
 * @throws CORRUPT
 */
export async function checkRows(rows: RowsDirectory): Promise<void> {
  const replica = await Replica.open(rows.path);
  await replica.verify().finally(() => replica.close());
}

/** Replaces the rows with the received copy. @throws META_UNAVAILABLE if the copy is older than the start of the log */
export function replaceRows(rows: RowsDirectory, log: MemberLog): Promise<void> {
  return rows.swap(async (path) => {
    const copy = await Replica.open(path);
    try {
      if (copy.place.index < log.first() - 1)
        throw new StorageError('META_UNAVAILABLE', 'the member that was asked for its rows is too far behind');
      await copy.moveTo({ ...copy.place, isCopy: true });
    } finally {
      await copy.close();
    }
  });
}
