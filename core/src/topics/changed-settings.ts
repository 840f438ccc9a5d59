/** Compares the settings of a restored topic with those that it had. */
import { isDeepStrictEqual } from 'node:util';
import type { TopicSettings } from '../adapter.ts';

/** A setting that a restore could not keep. */
export interface ChangedSetting {
  /** Such as `archive.to`. */
  readonly setting: string;
  readonly was: unknown;
  readonly now: unknown;
}

/** Only settings that depend on an engine instance are compared, because a restore keeps all others. */
export function changedSettings(before: TopicSettings, after: TopicSettings): ChangedSetting[] {
  const restored = new Map(instanceSettings(after));
  return instanceSettings(before)
    .map(([setting, was]) => ({ setting, was, now: restored.get(setting) }))
    .filter(({ was, now }) => was !== undefined && !isDeepStrictEqual(was, now));
}

function instanceSettings(settings: TopicSettings): [string, unknown][] {
  return [
    ['engine', settings.engine],
    ['engineSettings', settings.engineSettings],
    ['maxMessageBytes', settings.maxMessageBytes],
    ['archive.to', settings.archive.to],
    ['archive.tiers', settings.archive.tiers],
    ['table.to', settings.table?.to],
  ];
}
