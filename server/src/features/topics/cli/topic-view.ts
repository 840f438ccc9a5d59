import type { Json } from '@robustmq/core/internal/config';
import type { Call, Flag } from '../../../cli/command.ts';

/** The `value` TIME, SIZE, N, BOOL or JSON determines how the flag is parsed. Other values are text. */
export interface SettingFlag extends Flag {
  readonly path: readonly string[];
  /** Shown for a value that cannot be parsed. */
  readonly hint?: string;
}

/** The command line's side of a `TopicExtension`. Each `object` is a response with the fields that it added. */
export interface TopicView {
  readonly settingFlags: Readonly<Record<string, SettingFlag>>;
  readonly deleteFlags: Readonly<Record<string, Flag>>;
  readonly deleteNotes: readonly string[];
  deleteQuery(call: Call): string[];
  changed(call: Call, topic: string, settings: Readonly<Record<string, Json>>): string[];
  described(topic: object): string[];
  deleted(response: object): string[];
}
