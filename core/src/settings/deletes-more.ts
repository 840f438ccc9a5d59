/** Says what a change of settings deletes. Confirmations, snapshots and changes of the rules all go by this. */

import type { Unit } from '../runtime/units.ts';
import type { Topic, TopicSettings } from '../topic.ts';
import { valueAt } from './settings.ts';
import { tableSettingsOf } from './tables/settings.ts';
import { isRetentionWritten } from './written-retention.ts';

/** A changed setting that deletes records, now or later, which the old settings kept or kept for longer. */
export interface DeletingChange {
  /** Such as `retention.ms`. */
  readonly setting: string;
  /** The unit of its value, if that is a limit. */
  readonly unit?: Unit;
  /**
   * - `old`: the oldest segments, by their age.
   * - `owed`: what durable readers are owed, which only the built-in retention waits for.
   * - `excess`: the oldest segments of a shard that is over its size limit.
   * - `expired`: records in any segment, by their timestamps.
   * - `compacted`: records in any segment, by their keys.
   * - `rows`: the old rows of the table that is written from now on.
   * - `uncopied`: records that were held for a table, which is no longer written.
   */
  readonly takes: 'old' | 'owed' | 'excess' | 'expired' | 'compacted' | 'rows' | 'uncopied';
}

/** The wall times of a topic's latest purge, and of changes that deleted more, which may have been put back since. */
export type Lowered = Readonly<Partial<Record<'any' | 'oldest' | 'purge', number>>>;

interface Version {
  readonly settings: TopicSettings;
  /** A snapshot does not have them. */
  readonly origins?: Topic['origins'];
  readonly lowered?: Lowered | undefined;
}

const PARTS_OF_LOG: Readonly<Record<keyof Lowered, readonly DeletingChange['takes'][]>> = {
  any: ['expired', 'compacted'],
  oldest: ['old', 'excess'],
  purge: [],
};

/** A setting is listed once for each way in which it deletes. */
export function deletingChanges(from: Version, to: Version): DeletingChange[] {
  const [before, after] = [from.settings, to.settings];
  const limit = (settings: TopicSettings, setting: string): number => {
    const value = Number(valueAt(settings, setting) ?? -1);
    return value < 0 ? Infinity : value;
  };
  const lowered = (takes: DeletingChange['takes'], ...settings: string[]): DeletingChange[] =>
    settings
      .filter((setting) => limit(after, setting) < limit(before, setting))
      .map((setting) => ({ setting, unit: setting.endsWith('bytes') ? 'bytes' : 'ms', takes }));
  const begins = (kind: string, takes: DeletingChange['takes']): DeletingChange[] =>
    before.cleanup.includes(kind) ? [] : [{ setting: 'cleanup', takes }];
  const changes = lowered('expired', 'messageTtlMs');
  if (after.cleanup.includes('compact'))
    changes.push(...lowered('compacted', 'minCompactionLagMs', 'deleteRetentionMs'), ...begins('compact', 'compacted'));
  if (after.cleanup.includes('delete') && after.retention.ms >= 0) {
    changes.push(...lowered('old', 'retention.ms'), ...begins('delete', 'old'));
    if (waitsForReaders(from) && !waitsForReaders(to))
      changes.push({ setting: 'retention.ms', unit: 'ms', takes: 'owed' });
  }
  // a size limit deletes only sealed segments, so smaller ones bring it closer
  if (after.cleanup.includes('delete') && after.retention.bytes >= 0)
    changes.push(...lowered('excess', 'retention.bytes', 'segment.bytes', 'segment.ms'), ...begins('delete', 'excess'));
  const [was, now] = [tableSettingsOf(before), tableSettingsOf(after)];
  if (now !== undefined) changes.push(...lowered('rows', 'table.retention'));
  // a kept table meets the retention when the topic returns to it
  if (now !== undefined && now.to !== was?.to && now.retention >= 0)
    changes.push({ setting: 'table.to', takes: 'rows' });
  if (was !== undefined && now?.to !== was.to) changes.push({ setting: 'table.to', takes: 'uncopied' });
  return changes;
}

/** Which records of the log the settings since `before` delete that its own kept. */
export function deletesMore(before: Version, after: Version): keyof Lowered | undefined {
  const changes = deletingChanges(before, after);
  return (['any', 'oldest', 'purge'] as const).find(
    (kind) =>
      changes.some(({ takes }) => PARTS_OF_LOG[kind].includes(takes)) ||
      (after.lowered?.[kind] ?? 0) > (before.lowered?.[kind] ?? 0),
  );
}

function waitsForReaders({ settings, origins }: Version): boolean {
  return origins !== undefined && !isRetentionWritten({ settings, origins });
}
