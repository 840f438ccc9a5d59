/** A topic's `table` setting, which copies it into an Iceberg table. */
import type { TopicOverrides, TopicSettings } from '../../topic.ts';

export type TableSettings = Required<Omit<NonNullable<TopicSettings['table']>, 'schema'>>;

/** The values of `table.to` that are not engine instances. */
export const TABLE_DIRECTORY = 'directory';
export const NO_TABLE = 'none';

export const MIN_TABLE_EVERY_MS = 1000;
export const MAX_TABLE_EVERY_MS = 86_400_000;

/** The prefix of the tables' rows in Meta. It is followed by `<topic id>/<table.to>`. */
export const TABLE_ROWS = 'table/';

/** The hold that keeps a topic's records until its table has them. */
export const TABLE_HOLD = { id: 'table', name: 'Iceberg table' } as const;

/** With defaults filled in. Undefined if the topic has no table. */
export function tableSettingsOf({ table }: Pick<TopicSettings, 'table'>): TableSettings | undefined {
  if (table === undefined || table.to === NO_TABLE) return undefined;
  return { to: table.to ?? TABLE_DIRECTORY, every: table.every ?? 60_000, retention: table.retention ?? -1 };
}

/** False if the overrides only reset table settings or turn the table off. */
export function asksForTable({ table }: TopicOverrides): boolean {
  if (table === undefined || table.to === NO_TABLE) return false;
  const values = Object.values(table);
  return values.length === 0 || values.some((value) => value !== null);
}
