/**
 * Handles data loss that an operator has explicitly accepted: sealed segments that can no longer be read become offset
 * gaps.
 */
import { isStorageError } from '../errors.ts';
import type { SegmentRow } from './chain.ts';
import { isUnconfigured } from './environment.ts';
import type { ShardLog } from './log.ts';
import { leaveOffsetGap } from './offset-gap.ts';
import { readRows } from './rewrite.ts';

export type AbandonedRanges = readonly Pick<SegmentRow, 'base' | 'end'>[];

/** Opens a shard despite missing data. @returns the new gaps */
export async function giveUpLosses(log: ShardLog): Promise<AbandonedRanges> {
  const { logStart } = log;
  const before = new Set(log.rows.filter((row) => row.state === 'LOST').map((row) => row.id));
  await log.acceptLosses();
  await giveUpUnreadable(log);
  const isFrontLost = log.logStart > logStart && log.rows[0]?.base !== logStart;
  const lost = log.rows.filter((row) => row.state === 'LOST' && !before.has(row.id));
  return [
    ...(isFrontLost ? [{ base: logStart, end: log.logStart }] : []),
    ...lost.map(({ base, end }) => ({ base, end })),
  ];
}

/** Reads every sealed segment and marks those that are damaged or missing as LOST. */
async function giveUpUnreadable(log: ShardLog): Promise<void> {
  for (const row of log.rows.filter((candidate) => candidate.state === 'SEALED')) {
    if (await isReadable(log, row)) continue;
    if (await leaveOffsetGap(log, row)) await log.recorder.deleteUnused(row);
  }
  log.forgetDamage();
}

async function isReadable(log: ShardLog, row: SegmentRow): Promise<boolean> {
  if (isUnconfigured(log.environment, row.instance)) return false;
  try {
    for await (const _chunk of readRows(log, [row], {})); // each read verifies its data
    return true;
  } catch (error) {
    if (isStorageError(error, 'CORRUPT', 'SEGMENT_LOST', 'SEGMENT_UNKNOWN', 'SEGMENT_NOT_SEALED')) return false;
    throw error;
  }
}
