/**
 * Raft assumes that a leader has every committed entry. A leader elected with the vote of a member restored from a
 * backup may not, and the core would then acknowledge entries that it has never seen.
 */
import { isStorageError, StorageError } from '@robustmq/core';
import { readFrame } from '@robustmq/raft-core';
import { framesOf, type MemberLog } from './member-log.ts';
import { decodeMessageEntry, MESSAGE_TYPES, type RaftMessage } from './raft-message.ts';

const FORKED_LOG_HINT =
  "Keep this node's data directory: it has acknowledged changes and records that the others have lost. To continue with its data, stop all nodes and run `robust-server cluster recover --others-are-lost` here, which discards what the others have stored since. To continue with their data, replace this node";

/** Whether a leader's message conflicts with entries that this member knows to be committed. */
export function contradicts(log: MemberLog, message: RaftMessage): boolean {
  const { type, term, index, logTerm, entries } = message;
  const { hardState } = log;
  // a former leader may well have entries that were never committed
  if (type !== MESSAGE_TYPES.append || hardState === undefined || term < hardState.term || index > hardState.commit)
    return false;
  // logs that match at one entry match at all earlier ones, so comparing the last comparable entry is enough
  const at = Math.min(hardState.commit, index + entries.length);
  const sent = entries[at - index - 1];
  if (sent === undefined) {
    const ownTerm = log.term(index);
    return typeof ownTerm === 'number' && ownTerm !== logTerm;
  }
  if (at < log.first()) return false;
  const theirs = decodeMessageEntry(sent);
  return framesOf(log, at, at + 1)
    .map(readFrame)
    .some((own) => own.term !== theirs.term || !theirs.data.equals(own.data));
}

export function forkedLog(): StorageError {
  const message = 'the other members have lost committed entries, as when one of them was restored from a backup';
  return new StorageError('CORRUPT', message, { hint: FORKED_LOG_HINT });
}

export function isForkedLog(failure: unknown): boolean {
  return isStorageError(failure, 'CORRUPT') && failure.hint === FORKED_LOG_HINT;
}
