/** Combines a source's settings with a mirror's own. No default of this cluster removes a mirrored record. */

import type { MirrorRow, SourceSettings, TopicMirror } from '../../broker/mirrored.ts';
import type { TopicPolicy } from '../../settings/policy.ts';
import { mergeOverrides, overridesOf, type ResolvedSettings, valueAt } from '../../settings/settings.ts';
import { instancesOf } from '../../settings/tiers.ts';
import type { Topic, TopicSettings } from '../../topic.ts';

type Retention = TopicSettings['retention'];

export const UNLIMITED: Retention = { ms: -1, bytes: -1 };
/** Belongs to `deadLetterTopic`: dead letters are written with this user's rights. */
const DEAD_LETTER_AUTHOR = 'queue.dead-letter-author';

/** @param local the topic's settings without the source's */
export function resolveMirror(row: MirrorRow, local: ResolvedSettings, policy: TopicPolicy): TopicMirror {
  const own = withoutOverriddenRule(local, row);
  const theirs = merged(merged(againstDefaults(row, own.settings), row.settings), row.details?.settings ?? {});
  const ownPaths = Object.keys(own.origins).filter((path) => isOwn(own, path));
  const taken = merged(adjusted(theirs, own, policy), {
    ...overridesOf(new Map(ownPaths.map((path) => [path, null]))),
    archive: {},
    ...(isOwn(own, 'deadLetterTopic') && { annotations: { [DEAD_LETTER_AUTHOR]: null } }),
  });
  const state = row.promotion !== undefined ? 'promoting' : row.stop !== undefined ? 'stopped' : 'following';
  return { ...row, state, taken, hasOwnRetention: isOwn(own, 'retention.ms') || isOwn(own, 'retention.bytes') };
}

/** The limits by which the topic deletes records. Those of a mirror's source apply only to what the source deleted. */
export function appliedRetention(topic: Pick<Topic, 'settings' | 'mirror'>): Retention {
  const { settings, mirror } = topic;
  // With equal limits, as on a standby with the same rules, other segment boundaries would delete records earlier.
  return mirror !== undefined && hasSourcesLimits(settings.retention, mirror) ? UNLIMITED : ownRetention(topic);
}

/** The topic's limits, without those that it has taken from a source. */
export function ownRetention({
  settings: { cleanup, retention },
  mirror,
}: Pick<Topic, 'settings' | 'mirror'>): Retention {
  if (cleanup === 'compact') return UNLIMITED;
  if (mirror === undefined) return retention;
  const { ms, bytes } = mirror.taken.retention ?? {};
  return { ms: ms === undefined ? retention.ms : -1, bytes: bytes === undefined ? retention.bytes : -1 };
}

/**
 * Whether a mirror deletes all that its source has deleted. It does not with another retention time, or with a
 * higher size limit. A size limit of its own may delete more in either case.
 */
export function followsLogStart({ settings, mirror }: Topic): boolean {
  if (mirror === undefined) return false;
  if (settings.cleanup === 'compact') return true;
  return (
    !hasOwnRetentionTime(mirror, settings) &&
    !exceeds(settings.retention.bytes, retentionAtSource(mirror.settings).bytes)
  );
}

/** Pass the topic as it was before the row's change. */
export function rememberCompaction(row: MirrorRow, { settings }: Topic): MirrorRow {
  const isCompacted = settings.cleanup !== 'delete' || (row.settings.cleanup ?? 'delete') !== 'delete';
  if (!isCompacted) return row;
  const ttls = [row.shortestTtlMs, settings.messageTtlMs, row.details?.settings.messageTtlMs].flatMap((ms = -1) =>
    ms < 0 ? [] : ms,
  );
  return { ...row, wasCompacted: true, ...(ttls.length > 0 && { shortestTtlMs: Math.min(...ttls) }) };
}

export function hasOwnRetentionTime(mirror: TopicMirror, { retention }: TopicSettings): boolean {
  return mirror.taken.retention?.ms === undefined && !hasSourcesLimits(retention, mirror);
}

/** False without any limit, since a mirror that is told to keep everything also keeps what the source deletes. */
function hasSourcesLimits({ ms, bytes }: Retention, mirror: TopicMirror): boolean {
  const theirs = retentionAtSource(mirror.settings);
  return ms === theirs.ms && bytes === theirs.bytes && Math.max(ms, bytes) >= 0;
}

/**
 * A topic that overrides a rule at a source of ours overrides the same rule here. Its retention also overrides any
 * shorter rule, because the two clusters' rules differ while an operator changes them.
 */
function withoutOverriddenRule({ settings, origins }: ResolvedSettings, row: MirrorRow): ResolvedSettings {
  if (row.details?.kind !== 'robustmq') return { settings, origins };
  const { overriddenRule = {}, ownLimits = [] } = row.details;
  const theirs = retentionAtSource(row.settings);
  const longer = ownLimits
    .filter((one) => exceeds(theirs[one], settings.retention[one]))
    .map((one) => `retention.${one}`);
  const isOverridden = (path: string): boolean =>
    longer.includes(path) || overriddenRule[path] === JSON.stringify(valueAt(settings, path) ?? null);
  const kept = Object.entries(origins).filter(([path, origin]) => origin === 'topic' || !isOverridden(path));
  return { settings, origins: Object.fromEntries(kept) };
}

function merged(...[before, changes]: Parameters<typeof mergeOverrides>): SourceSettings {
  return mergeOverrides(before, changes) as SourceSettings; // a merge leaves no null
}

/** Turns off the defaults for which the source has no value. */
function againstDefaults({ details }: MirrorRow, own: TopicSettings): SourceSettings {
  return {
    cleanup: 'delete',
    ...(own.messageTtlMs !== undefined && { messageTtlMs: -1 }),
    ...(details?.isComplete && own.valueSchema !== undefined && { valueSchema: 'none' }),
    ...(details?.isComplete && own.keySchema !== undefined && { keySchema: 'none' }),
  };
}

function isOwn({ origins }: ResolvedSettings, path: string): boolean {
  return (origins[path] ?? 'default') !== 'default';
}

/** Changes the source's settings that would be invalid next to the topic's own, or would mean something else. */
function adjusted(theirs: SourceSettings, own: ResolvedSettings, policy: TopicPolicy): SourceSettings {
  const { maxMessageBytes, minCompactionLagMs: minLag, maxCompactionLagMs: maxLag } = theirs;
  const { minCompactionLagMs: ownMinLag, maxCompactionLagMs: ownMaxLag = Number.POSITIVE_INFINITY } = own.settings;
  const limits = instancesOf(own.settings).flatMap((instance) => policy.batchBytesOf?.(instance) ?? []);
  return {
    ...theirs,
    retention: retentionFrom(theirs, own),
    ...(maxMessageBytes !== undefined && { maxMessageBytes: Math.min(maxMessageBytes, ...limits) }),
    ...(minLag && isOwn(own, 'maxCompactionLagMs') && { minCompactionLagMs: Math.min(minLag, ownMaxLag) }),
    ...(maxLag && isOwn(own, 'minCompactionLagMs') && { maxCompactionLagMs: Math.max(maxLag, ownMinLag) }),
  };
}

function retentionFrom(theirs: SourceSettings, own: ResolvedSettings): Retention {
  const cleanup = isOwn(own, 'cleanup') ? own.settings.cleanup : theirs.cleanup;
  if (cleanup === 'compact') return { ...UNLIMITED, ...theirs.retention };
  const { ms, bytes } = retentionAtSource(theirs);
  // the source's size limit must not cut a longer history short
  const isLonger = isOwn(own, 'retention.ms') && (ms < 0 || exceeds(own.settings.retention.ms, ms));
  return { ms, bytes: isLonger ? -1 : bytes };
}

/** A source that only compacts ignores its limits. */
function retentionAtSource({ cleanup, retention }: SourceSettings): Retention {
  return cleanup === 'compact' ? UNLIMITED : { ...UNLIMITED, ...retention };
}

function exceeds(limit: number, other: number): boolean {
  return other >= 0 && (limit < 0 || limit > other);
}
