import type { TableHead } from '../table-row.ts';

/**
 * How Iceberg's files name the table's folder. Readers take what follows `file://` literally, so it is not
 * percent-encoded. Some end it at `#` or `?`, so a path with those stays bare.
 */
export function uriOf({ location, isStandard }: Pick<TableHead, 'location' | 'isStandard'>): string {
  return isStandard && /^\/[^#?]*$/.test(location) ? `file://${location}` : location;
}
