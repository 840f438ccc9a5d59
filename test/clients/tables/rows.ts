/** Records and rows, with bytes as Latin-1 text, and filters that both a reader and the test can apply. */

export interface Header {
  readonly key: string;
  readonly value: string | null;
}

export interface NewRecord {
  readonly shard?: number;
  readonly timestamp?: number;
  readonly key?: string | null;
  readonly value: string | null;
  readonly headers?: readonly Header[];
}

export interface Row extends Required<NewRecord> {
  readonly offset: number;
  readonly data?: unknown;
  readonly error?: unknown;
}

export type Condition =
  | readonly [column: string, operator: '=' | '<' | '>=', value: number | string | Date]
  | readonly [column: string, operator: 'IS' | 'IS NOT', value: null];
/** Selects the rows that meet all conditions. */
export type Filter = readonly Condition[];

export const DAY_MS = 86_400_000;
export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;

/** A header says what was encoded, so that the expected row does not depend on any decoder. */
export function typedRecord(bytes: Uint8Array, data: object): NewRecord {
  const value = Buffer.from(JSON.stringify(data)).toString('latin1');
  return { value: Buffer.from(bytes).toString('latin1'), headers: [{ key: 'expected-data', value }] };
}

export function undecodableRecord(value: string): NewRecord {
  return { value, headers: [{ key: 'expected-error', value: null }] };
}

/** The row that a table must have for a record that a consumer has read. */
export function expectedRow(record: Row): Row {
  const data = record.headers.find(({ key }) => key === 'expected-data')?.value;
  if (data) return { ...record, value: null, data: JSON.parse(Buffer.from(data, 'latin1').toString()) };
  return { ...record, error: record.headers.some(({ key }) => key === 'expected-error') };
}

/** Sorts the rows, and ignores the wording of errors and the difference between null and absent fields of `data`. */
export function comparable(rows: readonly Row[]): Row[] {
  const withoutNulls = (data: unknown) => JSON.parse(JSON.stringify(data ?? null), (_, value) => value ?? undefined);
  return rows
    .map((row) => ({ ...row, data: withoutNulls(row.data), error: Boolean(row.error) }))
    .sort((a, b) => a.shard - b.shard || a.offset - b.offset);
}

export function sqlOf(filter: Filter): string {
  const conditions = filter.map(([column, operator, value]) => {
    const text = value instanceof Date ? value.toISOString().replace('Z', '+00:00') : value;
    return `${column === 'offset' ? '"offset"' : column} ${operator} ${typeof text === 'string' ? `'${text}'` : (text ?? 'NULL')}`;
  });
  return conditions.join(' AND ') || 'true';
}

export function matches(row: Row, filter: Filter): boolean {
  return filter.every(([column, operator, operand]) => {
    const value = valueAt(row, column);
    if (operand === null) return (value === null) === (operator === 'IS');
    if (value === null) return false;
    return { '=': value === operand.valueOf(), '<': value < operand, '>=': value >= operand }[operator];
  });
}

export function valueAt(row: Row, column: string): unknown {
  if (column === 'error') return row.error || null;
  return column.split('.').reduce((struct, name) => struct?.[name], row) ?? null;
}

/** Midnight UTC, some days ago. */
export function midnight(daysAgo: number): number {
  return (Math.floor(performance.timeOrigin / DAY_MS) - daysAgo) * DAY_MS;
}
