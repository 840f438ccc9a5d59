/** What a shard needs from time to time, while nobody waits for it. Each step is cheap when there is nothing to do. */

import { Backoffs } from './backoffs.ts';
import type { SegmentRow } from './chain.ts';
import { compactPass, isCompactionDue } from './compaction.ts';
import { diskOf, elsewhere } from './environment.ts';
import { mergeGroup } from './grouping.ts';
import type { ShardLog } from './log.ts';
import { applyRetention, sweepDeleting } from './retention.ts';
import { type RewriteOptions, rewrite, sweepCopies } from './rewrite.ts';

export async function upkeep(log: ShardLog): Promise<void> {
  if (log.phase === 'new' || log.phase === 'stopped' || log.unavailable !== undefined) return;
  if (log.open !== undefined && log.isOld(log.open)) await log.rollNow();
  // asked before, and not done: the node was down, or something went wrong
  const next = homeNode(log) ?? log.environment.cluster?.targetOf(log.topic.id, log.index);
  if (next !== undefined) return log.handOver(next);
  const { pause } = log.environment;
  if (!pause.keepsRetention) await applyRetention(log);
  if (log.deleting.length > 0) await sweepDeleting(log);
  if (log.rewriting || pause.keepsSegmentsOf(log)) return;
  // a copy that is begun while the unfinished ones are looked for would be taken for one of them
  log.rewriting = true;
  try {
    if (!log.copiesSwept) await sweepCopies(log);
    log.copiesSwept = true;
    await rewriteSome(log);
  } finally {
    log.rewriting = false;
  }
}

/** The node whose disk has the newest of what lies on disks, where that is another one and is there again. */
function homeNode({ environment, rows }: ShardLog): number | undefined {
  const newest = rows.findLast((row) => diskOf(environment, row) !== undefined);
  const node = newest && elsewhere(environment, newest);
  return node !== undefined && environment.cluster?.canServe(node) === true ? node : undefined;
}

/** Which segments can't be read, or that nothing of the shard can be written to its engine. Gone with the shard. */
const backoffsOf = new WeakMap<ShardLog, Backoffs>();
const ALL = 'all';

/** At most one rewrite a round and shard: the others get their turn, too. */
async function rewriteSome(log: ShardLog): Promise<void> {
  const target = log.environment.engines.get(log.topic.settings.engine);
  if (target === undefined || log.rows.length === 0) return;
  const backoffs = backoffsOf.get(log) ?? new Backoffs();
  backoffsOf.set(log, backoffs);
  const now = log.environment.clock.monotonic();
  if (backoffs.has(ALL, now)) return;
  const isFit = (row: SegmentRow) => !backoffs.has(row.id, now);
  let failed = ALL;
  const unreadable = (row: SegmentRow) => {
    failed = row.id;
  };
  try {
    await rewriteNext(log, isFit, { to: target, unreadable });
    backoffs.keepOnly(new Set(log.rows.map((row) => row.id)));
  } catch (error) {
    backoffs.add(failed, log.environment.clock.monotonic(), error);
    throw error;
  }
}

async function rewriteNext(
  log: ShardLog,
  isFit: (row: SegmentRow) => boolean,
  options: Pick<RewriteOptions, 'to' | 'unreadable'>,
): Promise<void> {
  const { settings } = log.topic;
  if (isCompactionDue(log) && log.rows.every(isFit)) {
    await compactPass(log, options);
  } else {
    const mayMerge = (row: SegmentRow) => isFit(row) && log.isDecided(row);
    const small = mergeGroup(log.rows, settings.engine, settings, mayMerge);
    if (small.length > 0) await rewrite(log, small, options);
  }
}
