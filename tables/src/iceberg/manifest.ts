/** Iceberg's manifests, which list data files. */
import type { Bounds, FileStats } from '../data-file.ts';
import { FIELD_IDS, type IcebergSchema } from '../schema.ts';
import { propertiesOf } from './avro-file.ts';
import { NO_COUNTS } from './counts.ts';
import { type ColumnBounds, decodeEntries, type Entry, PARTITION_FIELD_ID, STANDARD_LAYOUT } from './manifest-entry.ts';

export interface DataFile extends FileStats {
  /** In the table's folder. */
  readonly path: string;
  /** The snapshot that added the file, and its version. */
  readonly snapshotId: number;
  readonly version: number;
  /** From `encodeCounts`. Undefined until stored/missing-counts.ts has added them to an old entry. */
  readonly counts: Buffer | undefined;
}

/** The snapshot for which a file is written. */
export interface SnapshotTarget {
  /** From `uriOf`. */
  readonly location: string;
  readonly snapshotId: number;
  readonly version: number;
}

export const PARTITION_FIELDS: readonly object[] = [
  { name: 'timestamp_day', transform: 'day', 'source-id': FIELD_IDS.timestamp, 'field-id': PARTITION_FIELD_ID },
];

const STATUS = { existing: 0, added: 1, deleted: 2 } as const;

/** Writes out snapshot ids and sequence numbers, because not every reader inherits them from the manifest list. */
export function encodeManifest(
  files: readonly DataFile[],
  target: SnapshotTarget,
  schema: IcebergSchema,
  state: 'live' | 'deleted',
): Buffer {
  const isDeleted = state === 'deleted';
  const entries = files.map(
    (file): Entry => ({
      status: isDeleted ? STATUS.deleted : file.version === target.version ? STATUS.added : STATUS.existing,
      snapshot_id: isDeleted ? target.snapshotId : file.snapshotId,
      sequence_number: file.version,
      file_sequence_number: file.version,
      content: 0,
      file_path: `${target.location}/${file.path}`,
      counts: file.counts ?? NO_COUNTS,
      partition: { timestamp_day: file.day },
      record_count: file.rows,
      file_size_in_bytes: file.bytes,
      lower_bounds: columnBounds(file, 0),
      upper_bounds: columnBounds(file, 1),
    }),
  );
  return STANDARD_LAYOUT.encode(entries, {
    schema: JSON.stringify(schema),
    'schema-id': `${schema['schema-id']}`,
    'partition-spec': JSON.stringify(PARTITION_FIELDS),
    'partition-spec-id': '0',
    content: 'data',
  });
}

/** The live files. */
export function decodeManifest(bytes: Buffer, path: string): DataFile[] {
  const entries = decodeEntries(bytes, path).filter(({ status }) => status !== STATUS.deleted);
  return entries.map((file) => {
    const bounds = (column: 0 | 1 | 2, read: (value: Buffer) => number): Bounds => [
      read(file.lower_bounds[column].value),
      read(file.upper_bounds[column].value),
    ];
    return {
      path: pathInFolder(file),
      snapshotId: file.snapshot_id,
      version: file.sequence_number,
      counts: file.counts.equals(NO_COUNTS) ? undefined : file.counts,
      day: file.partition.timestamp_day,
      rows: file.record_count,
      bytes: file.file_size_in_bytes,
      shards: bounds(0, (value) => value.readInt32LE()),
      offsets: bounds(1, (value) => Number(value.readBigInt64LE())),
      timestamps: bounds(2, (value) => Number(value.readBigInt64LE() / 1000n)),
    };
  });
}

/** The same entries and table schema, in the standard layout and with paths under `location`. */
export function toStandardManifest(bytes: Buffer, path: string, location: string): Buffer {
  const entries = decodeEntries(bytes, path).map((one) => ({ ...one, file_path: `${location}/${pathInFolder(one)}` }));
  return STANDARD_LAYOUT.encode(entries, propertiesOf(bytes, path));
}

export function intBytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeInt32LE(value);
  return bytes;
}

function longBytes(value: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64LE(value);
  return bytes;
}

function columnBounds({ shards, offsets, timestamps }: FileStats, side: 0 | 1): ColumnBounds {
  return [
    { key: FIELD_IDS.shard, value: intBytes(shards[side]) },
    { key: FIELD_IDS.offset, value: longBytes(BigInt(offsets[side])) },
    { key: FIELD_IDS.timestamp, value: longBytes(BigInt(timestamps[side]) * 1000n) },
  ];
}

/** Identifies a file regardless of where the folder was, and of how its location was written. */
function pathInFolder({ file_path }: Entry): string {
  return file_path.slice(file_path.lastIndexOf('data/'));
}
