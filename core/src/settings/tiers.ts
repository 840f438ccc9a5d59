/** A topic's archive tiers: `archive.to`, followed by the colder ones in `archive.tiers`. */

import { type EngineInstance, isWeaker } from '../engine/instance.ts';
import { formatUnit } from '../runtime/units.ts';
import { type ArchiveTier, NO_ARCHIVE, type Topic, type TopicSettings } from '../topic.ts';

/** The maximum length of `archive.tiers`. */
export const MAX_COLDER_TIERS = 4;
/** The limits of `archive.within`. */
export const MIN_WITHIN_MS = 5000;
export const MAX_WITHIN_MS = 3_600_000;
export const DEFAULT_KEEP_LOCAL_MS = 3_600_000;
/** Before compaction, a record is sealed, archived, merged and left to settle. Each takes this part of its lag. */
const COMPACTION_STEP_FRACTION = 1 / 5;

export function hasTiers({ archive }: TopicSettings): boolean {
  return archive.to !== NO_ARCHIVE;
}

export function hasRounds({ archive }: TopicSettings): boolean {
  return archive.within !== undefined;
}

/** All archive tiers from the warmest to the coldest. Empty if `archive.to` is `none`, whatever `archive.tiers` is. */
export function archiveTiers({ archive }: Pick<TopicSettings, 'archive'>): readonly ArchiveTier[] {
  const { to, after, within, tiers = [] } = archive;
  return to === NO_ARCHIVE ? [] : [{ to, after: within ?? after }, ...tiers];
}

/** A warning for each tier whose age the topic's records do not reach. */
export function unreachedTierWarnings(settings: Pick<TopicSettings, 'archive' | 'retention' | 'cleanup'>): string[] {
  const { retention, cleanup } = settings;
  if (cleanup === 'compact' || retention.ms < 0) return [];
  return archiveTiers(settings)
    .filter(({ after }) => after >= retention.ms)
    .map(
      ({ to, after }) =>
        `records move to ${to} after ${formatUnit('ms', after)}, but the retention deletes them after ${formatUnit('ms', retention.ms)}: raise retention.ms to keep them`,
    );
}

export function isArchiveTier(settings: Pick<TopicSettings, 'archive'>, instance: string): boolean {
  return archiveTiers(settings).some(({ to }) => to === instance);
}

/** The topic's engine, followed by the instances of its archive tiers. */
export function instancesOf(settings: Pick<TopicSettings, 'engine' | 'archive'>): string[] {
  return [settings.engine, ...archiveTiers(settings).map(({ to }) => to)];
}

/** The largest batch that a topic's engine and all its tiers accept. */
export function maxBatchBytesOf(
  settings: TopicSettings,
  engines: ReadonlyMap<string, { readonly capabilities: { readonly maxBatchBytes: number } }>,
): number {
  return Math.min(...instancesOf(settings).flatMap((name) => engines.get(name)?.capabilities.maxBatchBytes ?? []));
}

/** A topic's `engineSettings` apply only to the instance that it is written to. */
export function configOn(instance: string, { settings }: Topic): TopicSettings['engineSettings'] | undefined {
  return settings.engine === instance ? settings.engineSettings : undefined;
}

/** The longest that one step on the way to compaction in the archive may take. */
export function maxCompactionStepMs({ cleanup, maxCompactionLagMs }: TopicSettings): number {
  if (cleanup === 'delete' || maxCompactionLagMs === undefined) return Number.POSITIVE_INFINITY;
  return Math.ceil(maxCompactionLagMs * COMPACTION_STEP_FRACTION);
}

/** The maximum age of an open segment, capped by the archive delay and the maximum compaction lag. */
export function maxSegmentAgeMs(settings: TopicSettings): number {
  const { segment, archive, cleanup, maxCompactionLagMs = segment.ms } = settings;
  const age = cleanup === 'delete' ? segment.ms : Math.min(segment.ms, maxCompactionLagMs);
  if (archive.to === NO_ARCHIVE) return age;
  return Math.min(age, maxCompactionStepMs(settings), Math.max(archive.after, archive.within ?? 0));
}

/**
 * Whether a segment may move. Data follows its topic to another engine unless it would be less safe there, in which
 * case only new data goes there. Moves to and from the archive are always allowed, since the archive was chosen for
 * this data.
 */
export function mayMove(
  engines: ReadonlyMap<string, EngineInstance>,
  settings: TopicSettings,
  row: { readonly instance: string; readonly archived?: boolean },
  target: string,
): boolean {
  const from = engines.get(row.instance);
  const to = engines.get(target);
  if (from === undefined || to === undefined) return false;
  return row.archived === true || isArchiveTier(settings, target) || !isWeaker(to, from);
}
