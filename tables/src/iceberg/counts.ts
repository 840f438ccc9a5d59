/** The value and null counts of a manifest entry. They stay encoded, because a wide table has thousands per file. */
import type { ColumnCounts } from '../data-file.ts';
import { intMap, optional, typeOf } from './avro-file.ts';

export const COUNTS_FIELDS: readonly object[] = [
  optional(109, 'value_counts', intMap(119, 120, 'long')),
  optional(110, 'null_value_counts', intMap(121, 122, 'long')),
];
const TYPE = typeOf(COUNTS_FIELDS);
const NOTHING = typeOf([]);
const SKIP = NOTHING.createResolver(TYPE);

export const NO_COUNTS: Buffer = TYPE.toBuffer({});

export function encodeCounts(counts: readonly ColumnCounts[]): Buffer {
  return TYPE.toBuffer({
    value_counts: counts.map(({ id, values }) => ({ key: id, value: values })),
    null_value_counts: counts.flatMap(({ id, nulls }) => (nulls === undefined ? [] : { key: id, value: nulls })),
  });
}

/** A copy of the counts that begin at `offset`. */
export function countsAt(bytes: Buffer, offset: number): Buffer {
  return Buffer.from(bytes.subarray(offset, NOTHING.decode(bytes, offset, SKIP).offset));
}
