/** Compares the settings of a restored topic with those that it had. */
import { isDeepStrictEqual } from 'node:util';
import type { TopicSettings } from '../topic.ts';
import { INSTANCE_SETTINGS, valueAt } from './settings.ts';

/** A setting that a restore could not keep. */
export interface ChangedSetting {
  /** Such as `archive.to`. */
  readonly setting: string;
  readonly was: unknown;
  readonly now: unknown;
}

/** Only settings that depend on an engine instance are compared, because a restore keeps all others. */
export function changedSettings(before: TopicSettings, after: TopicSettings): ChangedSetting[] {
  return [...new Set(['engine', 'engineSettings', 'maxMessageBytes', ...INSTANCE_SETTINGS.keys()])]
    .map((setting) => ({ setting, was: valueAt(before, setting), now: valueAt(after, setting) }))
    .filter(({ was, now }) => was !== undefined && !isDeepStrictEqual(was, now));
}
