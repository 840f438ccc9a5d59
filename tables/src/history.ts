/** A table's past schemas and older snapshots. They are kept in a file, so that its row in Meta stays small. */
import type { TableFolder } from './folder.ts';
import type { HistoryCache } from './history-cache.ts';
import { AvroFile, record, required } from './iceberg/avro-file.ts';
import { BASE_COLUMNS, type IcebergSchema } from './schema.ts';
import type { Snapshot, TableRow } from './table-row.ts';

/** Both lists are oldest first. */
export interface History {
  readonly schemas: readonly IcebergSchema[];
  readonly snapshots: readonly Snapshot[];
}

/** JSON in a container, for its checksum. */
const FILE = new AvroFile<{ readonly json: string }>(record('history', [required(0, 'json', 'string')]));

export function encodeHistory(history: History): Buffer {
  return FILE.encode([{ json: JSON.stringify(history) }], {});
}

/** All schemas and unexpired snapshots. Without the folder or the file, only those of the row. @throws TABLE_DAMAGED */
export async function readHistory(
  cache: HistoryCache,
  folder: TableFolder | undefined,
  row: TableRow,
): Promise<History> {
  const stored = folder && row.history && (await readFile(cache, folder, row.id, row.history.path));
  const recent = row.snapshots;
  const older = stored?.snapshots.filter(({ version }) => version >= firstKeptVersion(row)) ?? [];
  return {
    schemas: withSchema(stored?.schemas ?? [BASE_COLUMNS.schema], row.columns.schema),
    // the file counts only if the row continues its chain, which a move of the folder breaks
    snapshots: older.at(-1)?.id === recent[0]?.parentId ? [...older, ...recent] : recent,
  };
}

/** Needs no store. */
export function countSnapshots(row: TableRow): number {
  const [first] = row.snapshots;
  const hasOlder = first?.parentId !== undefined && firstKeptVersion(row) < first.version;
  return row.snapshots.length + (hasOlder ? (row.history?.count ?? 0) : 0);
}

export function withSchema(schemas: readonly IcebergSchema[], latest: IcebergSchema): IcebergSchema[] {
  return [...schemas.filter((schema) => schema['schema-id'] !== latest['schema-id']), latest];
}

function firstKeptVersion({ horizon }: TableRow): number {
  return horizon?.keptFrom ?? horizon?.version ?? Infinity;
}

async function readFile(
  cache: HistoryCache,
  folder: TableFolder,
  tableId: string,
  path: string,
): Promise<History | undefined> {
  const cached = cache.get(tableId, path);
  if (cached !== undefined) return JSON.parse(cached);
  const bytes = await folder.find(path);
  const content = bytes && FILE.decode(bytes, path)[0];
  if (content === undefined) return undefined;
  cache.set(tableId, path, content.json);
  return JSON.parse(content.json);
}
