/**
 * Pure functions that decide from the topic's settings where a shard's sealed segments belong: on the topic's engine
 * or, once they are old enough, in one of its archive tiers.
 */

import type { SegmentRow } from '../../chain/chain.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { Clock } from '../../runtime/world.ts';
import { archiveTiers, isArchiveTier, maxCompactionStepMs, mayMove } from '../../settings/tiers.ts';
import { adjacentRuns, appendedFrom, tierMergeGroup, windowMergeGroup } from '../../shard/upkeep/grouping.ts';
import type { TopicSettings } from '../../topic.ts';

export interface Move {
  /** Adjacent segments that move together. */
  readonly rows: readonly SegmentRow[];
  /** The destination instance. */
  readonly to: string;
  readonly archives: boolean;
}

/** Cold storage classes bill a minimum size and a request for each object, so smaller segments are merged. */
const SMALL_SEGMENT_BYTES: number = 1024 * 1024;
/** Small segments wait up to this fraction of a colder tier's age, to move there together. */
const MERGE_WINDOW_FRACTION = 1 / 8;
/** A segment is about to expire in this last fraction of its retention time, but at most in its last day. */
const EXPIRING_FRACTION = 1 / 10;
const MAX_EXPIRING_MS = 86_400_000;

/** The instance on which a sealed segment should be stored now. */
export function targetInstanceOf(row: SegmentRow, settings: TopicSettings, wall: number): string {
  const isDue = ({ to, at }: ScheduledMove): boolean =>
    at <= wall && (to === settings.archive.to || !isExpiring(row, settings, wall));
  // a segment stays in its tier, even if the tier's age has been raised since
  return scheduleOf(row, settings).findLast((move) => move.to === row.instance || isDue(move))?.to ?? settings.engine;
}

/** Where a segment is due to move now, if anywhere. `isLeaving`: from an archive to an engine without manifests. */
export function dueMove(
  { engines, clock }: { readonly engines: ReadonlyMap<string, EngineInstance>; readonly clock: Clock },
  settings: TopicSettings,
  row: SegmentRow,
): { readonly to: string; readonly isLeaving: boolean } | undefined {
  const to = row.state === 'SEALED' ? targetInstanceOf(row, settings, clock.wall()) : row.instance;
  if (to === row.instance || !mayMove(engines, settings, row, to)) return undefined;
  return { to, isLeaving: engines.get(row.instance)?.engine.shelf !== undefined && !engines.get(to)?.engine.shelf };
}

export interface ScheduledMove {
  readonly to: string;
  /** Wall time in ms. */
  readonly at: number;
}

/** When the segment is old enough for each archive tier, from the warmest to the coldest. */
export function scheduleOf(row: SegmentRow, settings: TopicSettings): ScheduledMove[] {
  const { appendMaxTs, bytes } = row;
  return archiveTiers(settings).map(({ to, after }, index) => {
    if (index === 0 && settings.archive.within !== undefined) return { to, at: appendMaxTs };
    // compaction keeps joining old records with new ones, which must not postpone them
    if (index === 0 && settings.cleanup !== 'delete')
      return { to, at: appendedFrom(row) + Math.min(after, maxCompactionStepMs(settings)) };
    // rounding up makes adjacent small segments due at the same time, so that one move merges them
    const windowMs = index > 0 ? mergeWindowMs(bytes, after) : 1;
    return { to, at: Math.ceil(appendMaxTs / windowMs) * windowMs + after };
  });
}

/** Segments of this size that end within the same window move together to a colder tier of this age. */
export function mergeWindowMs(bytes: number, after: number): number {
  return bytes < SMALL_SEGMENT_BYTES ? Math.ceil(after * MERGE_WINDOW_FRACTION) : 1;
}

function isExpiring({ appendMaxTs }: SegmentRow, { retention, cleanup }: TopicSettings, wall: number): boolean {
  if (retention.ms < 0 || cleanup === 'compact') return false;
  return appendMaxTs + retention.ms - wall < Math.min(retention.ms * EXPIRING_FRACTION, MAX_EXPIRING_MS);
}

/**
 * The first misplaced segment in the chain, with as many adjacent ones for the same destination as fit into one
 * segment. Segments that `isAllowed` rejects are skipped.
 */
export function nextMove(
  rows: readonly SegmentRow[],
  settings: TopicSettings,
  wall: number,
  isAllowed: (row: SegmentRow, to: string) => boolean,
): Move | undefined {
  const destinationOf = (row: SegmentRow): string | undefined => {
    if (row.state !== 'SEALED') return undefined;
    const target = targetInstanceOf(row, settings, wall);
    return target === row.instance || !isAllowed(row, target) ? undefined : target;
  };
  const to = rows.map(destinationOf).find((target) => target !== undefined);
  if (to === undefined) return undefined;
  const group = adjacentRuns(rows, (row) => destinationOf(row) === to, settings)[0];
  return group === undefined ? undefined : { rows: group, to, archives: isArchiveTier(settings, to) };
}

/**
 * The next small segments to merge within an archive tier. A merged segment expires, and moves to the next tier, when
 * its newest record does, so it may cover only a fraction of the retention and of that tier's age.
 */
export function nextMerge(
  rows: readonly SegmentRow[],
  settings: TopicSettings,
  instance: string,
  wall: number,
  isAllowed: (row: SegmentRow) => boolean,
): SegmentRow[] {
  const { cleanup, retention, segment } = settings;
  const tiers = archiveTiers(settings);
  const index = tiers.findIndex(({ to }) => to === instance);
  if (index < 0) return [];
  const orUnlimited = (limit = -1): number => (limit < 0 ? Number.POSITIVE_INFINITY : limit);
  const kept = cleanup === 'compact' ? { ms: -1, bytes: -1 } : retention;
  const ms = Math.min(
    orUnlimited(kept.ms),
    orUnlimited(tiers[index + 1]?.after),
    maxCompactionStepMs(settings) / MERGE_WINDOW_FRACTION,
  );
  const limits = {
    cleanup: 'delete' as const,
    retention: { ...kept, ms },
    segment: { ...segment, bytes: Math.min(segment.bytes, orUnlimited(kept.bytes) * MERGE_WINDOW_FRACTION) },
  };
  const stays = (row: SegmentRow): boolean =>
    row.archived === true && targetInstanceOf(row, settings, wall) === instance && !isExpiring(row, settings, wall);
  // joined with newer records, a compacted segment would count as uncompacted again
  const fits = (row: SegmentRow): boolean => (cleanup === 'delete' || !row.compacted) && stays(row) && isAllowed(row);
  const { within } = settings.archive;
  if (index > 0 || within === undefined) return tierMergeGroup(rows, instance, limits, fits);
  return windowMergeGroup(rows, instance, limits, fits, { within, wall });
}

/**
 * The latest time until which a local copy is kept. Even with `keepLocal: never`, the time must be one that a `Date`
 * can hold.
 */
const MAX_WALL_MS = Date.UTC(9999, 11, 31);

/**
 * Until when an archived segment's local copy is kept on the engine it was written to, as wall time in ms. `undefined`
 * if no copy is kept.
 */
export function keptUntil(row: SegmentRow, settings: TopicSettings, wall: number): number | undefined {
  const until = Math.min(row.appendMaxTs + settings.archive.keepLocal, MAX_WALL_MS);
  return row.instance === settings.engine && until > wall ? until : undefined;
}
