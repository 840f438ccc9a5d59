/** Iceberg's manifest lists. Each snapshot has one. */
import type { Bounds } from '../data-file.ts';
import { AvroFile, optional, record, required } from './avro-file.ts';
import { intBytes, type SnapshotTarget } from './manifest.ts';

export interface Manifest {
  /** In the table's folder. */
  readonly path: string;
  readonly length: number;
  /** The snapshot that wrote the manifest, and its version. */
  readonly snapshotId: number;
  readonly version: number;
  /** The lowest version of its files. */
  readonly minVersion: number;
  readonly files: number;
  readonly rows: number;
  /** The part of `files` and `rows` that its snapshot added. */
  readonly addedFiles: number;
  readonly addedRows: number;
  /** What its snapshot removed. These are not part of `files` and `rows`. */
  readonly deletedFiles: number;
  readonly deletedRows: number;
  readonly days: Bounds;
}

interface Entry {
  readonly manifest_path: string;
  readonly manifest_length: number;
  readonly partition_spec_id: 0;
  readonly content: 0;
  readonly sequence_number: number;
  readonly min_sequence_number: number;
  readonly added_snapshot_id: number;
  readonly added_files_count: number;
  readonly existing_files_count: number;
  readonly deleted_files_count: number;
  readonly added_rows_count: number;
  readonly existing_rows_count: number;
  readonly deleted_rows_count: number;
  readonly partitions: readonly [
    { contains_null: false; contains_nan: false; lower_bound: Buffer; upper_bound: Buffer },
  ];
}

const PARTITION_SUMMARY = record('r508', [
  required(509, 'contains_null', 'boolean'),
  optional(518, 'contains_nan', 'boolean'),
  optional(510, 'lower_bound', 'bytes'),
  optional(511, 'upper_bound', 'bytes'),
]);

const FILE = new AvroFile<Entry>(
  record('manifest_file', [
    required(500, 'manifest_path', 'string'),
    required(501, 'manifest_length', 'long'),
    required(502, 'partition_spec_id', 'int'),
    required(517, 'content', 'int'),
    required(515, 'sequence_number', 'long'),
    required(516, 'min_sequence_number', 'long'),
    required(503, 'added_snapshot_id', 'long'),
    required(504, 'added_files_count', 'int'),
    required(505, 'existing_files_count', 'int'),
    required(506, 'deleted_files_count', 'int'),
    required(512, 'added_rows_count', 'long'),
    required(513, 'existing_rows_count', 'long'),
    required(514, 'deleted_rows_count', 'long'),
    optional(507, 'partitions', { type: 'array', 'element-id': 508, items: PARTITION_SUMMARY }),
  ]),
);

export function encodeManifestList(manifests: readonly Manifest[], target: SnapshotTarget): Buffer {
  const entries = manifests.map(
    ({ days, ...manifest }): Entry => ({
      manifest_path: `${target.location}/${manifest.path}`,
      manifest_length: manifest.length,
      partition_spec_id: 0,
      content: 0,
      sequence_number: manifest.version,
      min_sequence_number: manifest.minVersion,
      added_snapshot_id: manifest.snapshotId,
      added_files_count: manifest.addedFiles,
      existing_files_count: manifest.files - manifest.addedFiles,
      deleted_files_count: manifest.deletedFiles,
      added_rows_count: manifest.addedRows,
      existing_rows_count: manifest.rows - manifest.addedRows,
      deleted_rows_count: manifest.deletedRows,
      partitions: [
        { contains_null: false, contains_nan: false, lower_bound: intBytes(days[0]), upper_bound: intBytes(days[1]) },
      ],
    }),
  );
  return FILE.encode(entries, { 'snapshot-id': `${target.snapshotId}`, 'sequence-number': `${target.version}` });
}

export function decodeManifestList(bytes: Buffer, path: string): Manifest[] {
  return FILE.decode(bytes, path).map(({ partitions: [days], ...entry }) => ({
    path: entry.manifest_path.slice(entry.manifest_path.lastIndexOf('metadata/')),
    length: entry.manifest_length,
    snapshotId: entry.added_snapshot_id,
    version: entry.sequence_number,
    minVersion: entry.min_sequence_number,
    files: entry.added_files_count + entry.existing_files_count,
    rows: entry.added_rows_count + entry.existing_rows_count,
    addedFiles: entry.added_files_count,
    addedRows: entry.added_rows_count,
    deletedFiles: entry.deleted_files_count,
    deletedRows: entry.deleted_rows_count,
    days: [days.lower_bound.readInt32LE(), days.upper_bound.readInt32LE()],
  }));
}
