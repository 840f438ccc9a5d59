/** Iceberg tables as the `table` commands print them. */

import { table } from '../../../cli/table.ts';
import type { NamedTable } from '../table-lookup.ts';
import type { TableDescriptionJson, TableJson } from '../table-routes.ts';
import { problemLine } from './topic-view.ts';

export function tableListText(tables: readonly TableJson[]): string {
  const rows = tables.map((each) => [
    each.name,
    each.state,
    each.store,
    each.rows,
    lagText(each, each.lag),
    each.files,
    each.bytes,
    each.committedAt === undefined ? 'never' : new Date(each.committedAt).toISOString(),
  ]);
  const head = ['TABLE', 'STATE', 'STORE', 'ROWS', 'LAG', 'FILES', 'BYTES', 'LAST COMMIT'];
  return table(head, rows) + tables.map(problemLine).join('');
}

export function tableText(described: TableDescriptionJson): string {
  const { topic, location, snapshots, undecoded, ambiguous, query, skipped } = described;
  const facts = [
    ['Location', location ?? 'none yet'],
    ['Snapshots', snapshots],
    ...(described.subject === undefined ? [] : [['Subject', subjectText(described)]]),
    ...(undecoded > 0 ? [['Undecoded rows', `${undecoded} (see their error column)`]] : []),
    ...(ambiguous
      ? [['Ambiguous rows', `${ambiguous} (decoded with the version in force; value has their bytes)`]]
      : []),
  ];
  const columns = described.columns.map(({ name, type }) => [name, type]);
  const shards = described.shards.map(({ shard, next, lag }) => [shard, next, lagText(described, lag)]);
  return [
    tableListText([described]),
    table(['Topic', topic], facts),
    ...(skipped.length > 0 ? [offsetsText(described)] : []),
    table(['COLUMN', 'TYPE'], columns),
    table(['SHARD', 'NEXT OFFSET', 'LAG'], shards),
    ...(query === undefined ? [] : [`Query it with DuckDB:\n${query}\n`]),
  ].join('\n');
}

function subjectText({ subject = '', rows, columns }: TableDescriptionJson): string {
  if (rows === 0 || columns.some(({ name }) => name === 'data')) return subject;
  return `${subject} (warning: no row has fit it yet; check that the subject exists)`;
}

function offsetsText({ rows, offsets, skipped }: TableDescriptionJson): string {
  const lines = [
    ['rows', rows, 'In the table'],
    ...skipped.map(({ reason, count, description }) => [reason, count, description]),
    ['total', offsets, "The sum of the shards' next offsets"],
  ];
  const warnings = skipped.map(({ reason, warning }) => (warning ? `Warning (${reason}): ${warning}.\n` : ''));
  return table(['OFFSETS', 'COUNT', 'MEANING'], lines) + warnings.join('');
}

function lagText({ state }: NamedTable, lag: number | undefined): string {
  return state === 'active' ? String(lag ?? '?') : '-';
}
