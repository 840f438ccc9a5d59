/**
 * The value and null counts of a manifest entry.
 *
 * Commit a633bc55 decodes manifests with its own schema, which has no counts, and ignores the string `file_format`. An
 * Avro string is a long followed by that many bytes. So we write the format and the counts in its place, and declare
 * their length as `block_size_in_bytes`, which readers of format 2 ignore. Both schemas then fit the same bytes, and
 * upkeep copies the counts of a wide table without decoding them.
 */
import avro from 'avsc';
import type { ColumnCounts } from '../data-file.ts';
import { BASE_COLUMNS } from '../schema.ts';
import { intMap, optional, record, required } from './avro-file.ts';

const FORMAT = 'PARQUET';
const FIELDS = [
  required(101, 'file_format', 'string'),
  optional(109, 'value_counts', intMap(119, 120, 'long')),
  optional(110, 'null_value_counts', intMap(121, 122, 'long')),
];
const TYPE = avro.Type.forSchema(record('counts', FIELDS) as avro.Schema); // `record` builds a valid schema

/** How readers see the encoded counts. */
export const COUNTS_FIELDS: readonly object[] = [required(105, 'block_size_in_bytes', 'long'), ...FIELDS];
export const NO_COUNTS: Buffer = TYPE.toBuffer({ file_format: FORMAT });

export function encodeCounts(counts: readonly ColumnCounts[]): Buffer {
  return TYPE.toBuffer({
    file_format: FORMAT,
    value_counts: counts.map(({ id, values }) => ({ key: id, value: values })),
    null_value_counts: counts.flatMap(({ id, nulls }) => (nulls === undefined ? [] : { key: id, value: nulls })),
  });
}

/** False if a column within `data` has no nulls, which proves that `data` has none. */
export function mayHaveNullData(encoded: Buffer = NO_COUNTS): boolean {
  const nulls: { key: number; value: number }[] = TYPE.fromBuffer(encoded).null_value_counts ?? [];
  return !nulls.some(({ key, value }) => key > BASE_COLUMNS.lastColumnId && value === 0);
}

/** False for {@link NO_COUNTS}, and for the bare format that a633bc55 writes. */
export function hasCounts(encoded: Buffer): boolean {
  return encoded.length > NO_COUNTS.length;
}
