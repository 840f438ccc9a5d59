/** A topic's `table` setting, which copies it into an Iceberg table. */
import type { TopicSettings } from '../adapter.ts';

export type TableSettings = Required<NonNullable<TopicSettings['table']>>;

/** The values of `table.to` that are not engine instances. */
export const TABLE_DIRECTORY = 'directory';
export const NO_TABLE = 'none';

/** The prefix of the tables' rows in Meta. It is followed by `<topic id>/<table.to>`. */
export const TABLE_ROWS = 'table/';

/** With defaults filled in. Undefined if the topic has no table. */
export function tableSettingsOf({ table }: Pick<TopicSettings, 'table'>): TableSettings | undefined {
  if (table === undefined || table.to === NO_TABLE) return undefined;
  return { to: table.to ?? TABLE_DIRECTORY, every: table.every ?? 60_000, retention: table.retention ?? -1 };
}
