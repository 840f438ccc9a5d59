/** Handles data loss that an operator has accepted: offsets that no copy can supply become gaps. */
import type { SegmentRow } from '../../chain/chain.ts';
import { isEmptied, isUnconfigured, mayStoreOn } from '../environment.ts';
import { isDamage } from '../failure.ts';
import type { ShardLog } from '../log.ts';
import { useSegment } from '../read/reading.ts';
import { leaveOffsetGap } from './offset-gap.ts';
import { readRows } from './rewrite.ts';
import { bypassCaches, salvage, withRemains } from './salvage.ts';

export type AbandonedRanges = readonly Pick<SegmentRow, 'base' | 'end'>[];

export interface KnownLosses {
  readonly logStart: number;
  /** The ids of the LOST rows. */
  readonly gaps: ReadonlySet<string>;
}

export function knownLosses({ logStart, rows }: ShardLog): KnownLosses {
  return { logStart, gaps: new Set(rows.filter((row) => row.state === 'LOST').map((row) => row.id)) };
}

/** Opens a shard despite missing data. @returns the gaps that were not known */
export async function giveUpLosses(log: ShardLog, { logStart, gaps }: KnownLosses): Promise<AbandonedRanges> {
  await log.acceptLosses();
  // the store may have lost records of the open segment too, which some engines notice only when they seal it
  await log.rollNow().catch(() => log.acceptLosses());
  await giveUpUnreadable(log);
  const isFrontLost = log.logStart > logStart && log.rows[0]?.base !== logStart;
  const lost = log.rows.filter((row) => row.state === 'LOST' && !gaps.has(row.id));
  return [
    ...(isFrontLost ? [{ base: logStart, end: log.logStart }] : []),
    ...lost.map(({ base, end }) => ({ base, end })),
  ];
}

/** Replaces each sealed segment that its store cannot supply with what caches and local copies have of it. */
async function giveUpUnreadable(log: ShardLog): Promise<void> {
  for (const row of [...log.rows]) {
    if (row.state !== 'SEALED' || (row.end <= log.logStart && row.endState !== undefined)) continue;
    if (await isStored(log, row)) continue;
    const isGap = await withRemains(log, row, async (remains) => {
      if (remains.ranges.length === 0) return await leaveOffsetGap(log, row);
      await salvage(log, row, remains, instanceFor(log, row));
      return false;
    });
    if (isGap) await log.recorder.deleteUnused(row);
  }
  // these would wait for a manifest, which that store refuses while it lacks them
  for (const row of log.deleting) if (isEmptied(log.environment, row.instance)) await log.recorder.deleteUnused(row);
  log.repairs.forgetDamage();
}

/** An emptied store takes no writes until its losses are accepted, so what is saved from it goes elsewhere. */
function instanceFor({ environment, topic: { settings }, where }: ShardLog, row: SegmentRow): string {
  if (!isEmptied(environment, row.instance)) return row.instance;
  const usable = [...environment.engines.values()].filter(
    (one) => one.capabilities.durability !== 'none' && one.health.status === 'ok' && mayStoreOn(environment, one),
  );
  const best =
    usable.find(({ name }) => name === settings.engine) ??
    usable.find(({ capabilities }) => capabilities.placement === 'cluster') ??
    usable[0];
  const instance = best?.name ?? settings.engine;
  environment.logger.warn({ shard: where, segment: row.id, instance }, 'cached records are saved on another instance');
  return instance;
}

async function isStored(log: ShardLog, row: SegmentRow): Promise<boolean> {
  if (isUnconfigured(log.environment, row.instance) || isEmptied(log.environment, row.instance)) return false;
  try {
    // this writes a newly sealed segment to its final place, which saves the records that only a cache still has
    await log.environment.engines.get(row.instance)?.engine.shelf?.place(row.id);
    await bypassCaches(log, row);
    await useSegment(log, row, (reader) => reader.state());
    for await (const _chunk of readRows(log, [row], {})); // each read verifies its data
    return true;
  } catch (error) {
    if (isDamage(error)) return false;
    throw error;
  }
}
