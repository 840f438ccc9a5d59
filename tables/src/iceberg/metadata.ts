import type { TableRow } from '../table-row.ts';
import { PARTITION_FIELD_ID, PARTITION_FIELDS } from './manifest.ts';

/**
 * Iceberg's table metadata, in format 2. It uses only fields of the row that change together with the version, so any
 * node may write a version's file again. Columns are only added or widened, so the current schema fits all snapshots.
 */
export function tableMetadata({ id, topic, location, columns, snapshots }: TableRow): Record<string, unknown> {
  const current = snapshots.at(-1);
  const schemaId = columns.schema['schema-id'];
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
    schemas: [columns.schema],
    'last-partition-id': PARTITION_FIELD_ID,
    'default-spec-id': 0,
    'partition-specs': [{ 'spec-id': 0, fields: PARTITION_FIELDS }],
    'default-sort-order-id': 0,
    'sort-orders': [{ 'order-id': 0, fields: [] }],
    'current-snapshot-id': current?.id,
    refs: { main: { 'snapshot-id': current?.id, type: 'branch' } },
    snapshots: snapshots.map((snapshot, at) => ({
      'snapshot-id': snapshot.id,
      'parent-snapshot-id': snapshots[at - 1]?.id,
      'sequence-number': snapshot.version,
      'timestamp-ms': snapshot.at,
      'manifest-list': `${location}/${snapshot.list}`,
      'schema-id': schemaId,
      summary: {
        operation: snapshot.operation,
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
