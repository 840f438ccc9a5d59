import { dirname } from 'node:path';
import type { Frame, HardState, LogView } from '@robustmq/raft-core';
import { corrupt } from '../level-errors.ts';
import { damagedLog } from './log/raft-log.ts';
import type { RowsPosition } from './replica.ts';

/** The log on disk. Calls are synchronous. After a call throws, the log must be reopened. */
export interface MemberLog extends Omit<LogView, 'snapshot'> {
  readonly hardState: HardState | undefined;
  /** Appends the entries, replacing any existing entries at or after the first one's index. */
  append(entries: readonly Frame[], hardState: HardState | undefined, mustSync: boolean): void;
  /** Resets the log to start after this entry, which is the position of a received copy. */
  restart(index: number, term: number, hardState: HardState): void;
  /** Called when the rows include all entries up to `index`. Entries that other members may need are retained. */
  release(index: number): void;
  close(): void;
}

/**
 * Checks that the log contains the last entry applied to the rows. If a copy of the rows was installed but the log was
 * not yet reset to match it, resets the log.
 */
export function reconcileLog(log: MemberLog, { index, term, isCopy }: RowsPosition, where: string): void {
  const hardState = log.hardState ?? { term, vote: 0, commit: index };
  if (log.term(index) === term) {
    // the log's commit index is not always synced, and everything applied to the rows was committed
    if (hardState.commit < index) log.append([], { ...hardState, commit: index }, true);
    return;
  }
  if (log.term(index) === 'cut')
    throw corrupt(where, `it ends at entry ${index}, and the Raft log begins at ${log.first()}`);
  if (isCopy !== true) throw damagedLog(dirname(where), `it ends at entry ${log.last()}, and the rows have ${index}`);
  log.restart(index, term, {
    ...hardState,
    ...(hardState.term < term && { term, vote: 0 }),
    commit: Math.max(hardState.commit, index),
  });
}

export function framesOf(
  log: MemberLog,
  from: number,
  to: number,
  maxBytes: number = Number.MAX_SAFE_INTEGER,
): readonly Frame[] {
  if (from >= to) return [];
  const found = log.entries(from, to, maxBytes);
  if (typeof found === 'string') throw new Error(`entries ${from} to ${to} of the Raft log are ${found}`);
  return found;
}
