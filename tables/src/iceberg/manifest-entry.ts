/** The layouts of a manifest's entries. Avro concatenates a record's fields, so an entry is encoded in flat parts. */
import {
  AvroFile,
  decodeRows,
  intMap,
  optional,
  propertiesOf,
  type RowDecoder,
  record,
  required,
  typeOf,
} from './avro-file.ts';
import { COUNTS_FIELDS, countsAt, NO_COUNTS } from './counts.ts';

type Bound = { readonly key: number; readonly value: Buffer };
export type ColumnBounds = readonly [shard: Bound, offset: Bound, timestamp: Bound];

export interface Entry {
  readonly status: number;
  readonly snapshot_id: number;
  readonly sequence_number: number;
  readonly file_sequence_number: number;
  readonly content: 0;
  readonly file_path: string;
  readonly partition: { readonly timestamp_day: number };
  readonly record_count: number;
  readonly file_size_in_bytes: number;
  readonly counts: Buffer;
  readonly lower_bounds: ColumnBounds;
  readonly upper_bounds: ColumnBounds;
}

export const PARTITION_FIELD_ID = 1000;

const TRACKING = [
  required(0, 'status', 'int'),
  optional(1, 'snapshot_id', 'long'),
  optional(3, 'sequence_number', 'long'),
  optional(4, 'file_sequence_number', 'long'),
];
const PATH = [required(134, 'content', 'int'), required(100, 'file_path', 'string')];
const FORMAT = required(101, 'file_format', 'string');
const DAY = optional(PARTITION_FIELD_ID, 'timestamp_day', { type: 'int', logicalType: 'date' });
const EXTENT = [
  required(102, 'partition', record('r102', [DAY])),
  required(103, 'record_count', 'long'),
  required(104, 'file_size_in_bytes', 'long'),
];
const BOUNDS = [
  optional(125, 'lower_bounds', intMap(126, 127, 'bytes')),
  optional(128, 'upper_bounds', intMap(129, 130, 'bytes')),
];

const PARQUET = { file_format: 'PARQUET' };
const HEAD = typeOf([...TRACKING, ...PATH, FORMAT, ...EXTENT]);
const TAIL = typeOf(BOUNDS);

export const STANDARD_LAYOUT: AvroFile<Entry> = new AvroFile(
  entrySchema([...PATH, FORMAT, ...EXTENT, ...COUNTS_FIELDS, ...BOUNDS]),
  {
    toBuffer: (entry) => Buffer.concat([HEAD.toBuffer({ ...entry, ...PARQUET }), entry.counts, TAIL.toBuffer(entry)]),
    decode(bytes, at) {
      const head = HEAD.decode(bytes, at);
      const counts = countsAt(bytes, head.offset);
      const { value, offset } = TAIL.decode(bytes, head.offset + counts.length);
      return { value: { ...head.value, counts, ...value }, offset };
    },
  },
);

const LEGACY = typeOf([...TRACKING, ...PATH, { name: 'counts', type: 'bytes' }, ...EXTENT, ...BOUNDS]);
const LEGACY_PREFIX_BYTES = typeOf([FORMAT]).toBuffer(PARQUET).length;

/**
 * The layout of releases up to 0.1.1. Where a633bc55 has the string `file_format`, 0.1.1 has the format and the counts,
 * with their length as field 105.
 */
const decodeLegacyEntry: RowDecoder<Entry> = (bytes, at) => {
  const { value, offset } = LEGACY.decode(bytes, at);
  const counts = value.counts.subarray(LEGACY_PREFIX_BYTES);
  return { value: { ...value, counts: counts.length > 0 ? counts : NO_COUNTS }, offset };
};

/** Reads the manifests of every release. @throws TABLE_DAMAGED */
export function decodeEntries(bytes: Buffer, path: string): Entry[] {
  const schema = propertiesOf(bytes, path)['avro.schema'] ?? '';
  const isStandard = schema.includes('value_counts') && !schema.includes('block_size_in_bytes');
  return isStandard ? STANDARD_LAYOUT.decode(bytes, path) : decodeRows(bytes, path, decodeLegacyEntry);
}

function entrySchema(dataFile: readonly object[]): object {
  return record('manifest_entry', [...TRACKING, required(2, 'data_file', record('r2', dataFile))]);
}
