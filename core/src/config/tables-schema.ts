import { resolve } from 'node:path';
import type { JsonSchema } from '../runtime/json-schema.ts';
import { duration, section, size } from './schema-builders.ts';

export interface TablesValues {
  /** Absent: `tables` in the data directory, which only a single node can use. */
  readonly dir?: string;
  readonly memoryBytes: number;
  readonly graceMs: number;
  readonly maxSnapshots?: number;
}

const MiB = 1024 * 1024;

export const TABLES_DEFAULTS: TablesValues & { readonly maxSnapshots: number } = {
  memoryBytes: 256 * MiB,
  graceMs: 3_600_000,
  maxSnapshots: 250,
};

export const TABLES_SCHEMA: JsonSchema = section('Iceberg tables of the topics that have the setting `table`', {
  dir: {
    type: 'string',
    localPath: true,
    format: 'directory',
    minLength: 1,
    description:
      'Directory for `table.to: directory`; tables in the data directory unless set. A cluster needs one that all nodes share at the same path',
  },
  memoryBytes: size('Memory for writing all tables of this node', TABLES_DEFAULTS.memoryBytes, 64 * MiB),
  graceMs: duration(
    'How long a replaced snapshot or file of a table stays readable, at least',
    TABLES_DEFAULTS.graceMs,
    1000,
  ),
  maxSnapshots: {
    type: 'integer',
    minimum: 40,
    maximum: 10_000,
    default: TABLES_DEFAULTS.maxSnapshots,
    description: 'The most snapshots that a table lists, however recent they are',
  },
});

/** `from` is the directory against which a relative path is resolved. */
export function tablesOf(values: TablesValues | undefined, from: string): TablesValues {
  return { ...TABLES_DEFAULTS, ...values, ...(values?.dir !== undefined && { dir: resolve(from, values.dir) }) };
}
