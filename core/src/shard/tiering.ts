/**
 * Pure functions that decide from the topic's settings where a shard's sealed segments belong: on the topic's engine
 * or, once they are old enough, in its archive.
 */
import { NO_ARCHIVE, type TopicSettings } from '../adapter.ts';
import type { SegmentRow } from './chain.ts';
import { adjacentRuns } from './grouping.ts';

export interface Move {
  /** Adjacent segments that move together. */
  readonly rows: readonly SegmentRow[];
  /** The destination instance. */
  readonly to: string;
  readonly archives: boolean;
}

/** The instance on which a sealed segment should be stored now. */
export function targetInstanceOf(row: SegmentRow, settings: TopicSettings, wall: number): string {
  const { archive, engine } = settings;
  if (archive.to === NO_ARCHIVE) return engine;
  // an archived segment stays archived, even if `after` has been raised since
  if (row.instance === archive.to) return archive.to;
  return isDue(row, settings, wall) ? archive.to : engine;
}

/**
 * Whether a segment is old enough to archive. In a compacted topic only compacted segments are archived, since the
 * others will be rewritten soon.
 */
export function isDue(row: SegmentRow, { archive, cleanup }: TopicSettings, wall: number): boolean {
  if (archive.to === NO_ARCHIVE || row.appendMaxTs + archive.after > wall) return false;
  return cleanup === 'delete' || row.compacted === true;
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
  return group === undefined ? undefined : { rows: group, to, archives: to === settings.archive.to };
}

/** The maximum age of an open segment, capped by the archive delay and the maximum compaction lag. */
export function maxSegmentAgeMs({ segment, archive, cleanup, maxCompactionLagMs = segment.ms }: TopicSettings): number {
  const age = cleanup === 'delete' ? segment.ms : Math.min(segment.ms, maxCompactionLagMs);
  return archive.to === NO_ARCHIVE ? age : Math.min(age, archive.after);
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
