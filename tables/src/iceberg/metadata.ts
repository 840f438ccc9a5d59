import { pathWithRole } from '../folder.ts';
import type { History } from '../history.ts';
import type { IcebergSchema } from '../schema.ts';
import type { Snapshot, TableRow } from '../table-row.ts';
import { uriOf } from './location.ts';
import { PARTITION_FIELDS } from './manifest.ts';
import { PARTITION_FIELD_ID } from './manifest-entry.ts';

/**
 * Iceberg's table metadata, in format 2. It uses only fields of the row that change together with the version, so any
 * node may write a version's file again.
 */
export function tableMetadata(row: TableRow, { schemas, snapshots }: History): Record<string, unknown> {
  const { id, topic, columns } = row;
  const location = uriOf(row);
  const current = snapshots.at(-1);
  const schemaId = columns.schema['schema-id'];
  const schemaIds = new Set<number | undefined>(schemas.map((schema) => schema['schema-id']));
  return {
    'format-version': 2,
    'table-uuid': id,
    location,
    // `gc.enabled` keeps Iceberg's own maintenance procedures from deleting files
    properties: { 'robust.topic': topic, 'gc.enabled': 'false' },
    'last-sequence-number': current?.version,
    'last-updated-ms': current?.at,
    'last-column-id': columns.lastColumnId,
    'current-schema-id': schemaId,
    schemas,
    'last-partition-id': PARTITION_FIELD_ID,
    'default-spec-id': 0,
    'partition-specs': [{ 'spec-id': 0, fields: PARTITION_FIELDS }],
    'default-sort-order-id': 0,
    'sort-orders': [{ 'order-id': 0, fields: [] }],
    'current-snapshot-id': current?.id,
    refs: { main: { 'snapshot-id': current?.id, type: 'branch' } },
    snapshots: snapshots.map((snapshot) => ({
      'snapshot-id': snapshot.id,
      'parent-snapshot-id': snapshot.parentId,
      'sequence-number': snapshot.version,
      'timestamp-ms': snapshot.at,
      'manifest-list': `${location}/${snapshot.deleted ? pathWithRole(snapshot.list, 'changes') : snapshot.list}`,
      // if the history file is lost, the current schema fits, because columns are only added or widened
      'schema-id': schemaIds.has(snapshot.schemaId) ? snapshot.schemaId : schemaId,
      summary: {
        operation: snapshot.operation,
        ...changesOf(snapshot),
        'total-records': `${snapshot.rows}`,
        'total-data-files': `${snapshot.files}`,
        'total-files-size': `${snapshot.bytes}`,
        'total-delete-files': '0',
        'total-position-deletes': '0',
        'total-equality-deletes': '0',
      },
    })),
    'snapshot-log': snapshots.map((snapshot) => ({ 'snapshot-id': snapshot.id, 'timestamp-ms': snapshot.at })),
  };
}

/** Reads the columns and the current snapshot from a file of {@link tableMetadata}. */
export function currentStateOf(file: Buffer): Pick<TableRow, 'columns' | 'totals' | 'snapshots'> {
  const metadata = JSON.parse(`${file}`);
  const schema = metadata.schemas.find((one: IcebergSchema) => one['schema-id'] === metadata['current-schema-id']);
  const current = metadata.snapshots.at(-1);
  const { 'snapshot-id': id, 'sequence-number': version, 'timestamp-ms': at, summary } = current;
  const list = current['manifest-list'].slice(metadata.location.length + 1).replace('-changes.avro', '.avro');
  const total = (name: string): number => Number(summary[`total-${name}`]);
  const totals = { rows: total('records'), files: total('data-files'), bytes: total('files-size') };
  const snapshots = [{ id, version, at, operation: summary.operation, list, schemaId: schema['schema-id'], ...totals }];
  return { columns: { schema, lastColumnId: metadata['last-column-id'] }, totals, snapshots };
}

/** Like Iceberg's libraries, omits counts that are zero. */
function changesOf({ added, deleted, changedDays }: Snapshot): Record<string, string> {
  const counts = {
    'added-data-files': added?.files,
    'added-records': added?.rows,
    'added-files-size': added?.bytes,
    'deleted-data-files': deleted?.files,
    'deleted-records': deleted?.rows,
    'removed-files-size': deleted?.bytes,
    'changed-partition-count': changedDays,
  };
  return Object.fromEntries(Object.entries(counts).flatMap(([name, count]) => (count ? [[name, `${count}`]] : [])));
}
