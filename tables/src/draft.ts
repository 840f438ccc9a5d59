import { deletionTime } from '@robustmq/core/internal/runtime';
import { TABLE_SNAPSHOTS_IN_ROW } from '@robustmq/core/internal/settings';
import type { TableContext } from './context.ts';
import type { EncodedFile } from './data-file.ts';
import { dayName } from './days.ts';
import { type FileRole, pathWithRole, roleOf, type TableFolder } from './folder.ts';
import { encodeHistory, readHistory, withSchema } from './history.ts';
import { encodeCounts } from './iceberg/counts.ts';
import { uriOf } from './iceberg/location.ts';
import { type DataFile, decodeManifest, encodeManifest, type SnapshotTarget } from './iceberg/manifest.ts';
import { decodeManifestList, encodeManifestList, type Manifest } from './iceberg/manifest-list.ts';
import type { TableColumns } from './schema.ts';
import type { Snapshot, TableRow, Totals } from './table-row.ts';

/** Manifests are encoded on the event loop, which takes a few ms for this many files. */
export const FILES_PER_MANIFEST = 500;

/** Writes the files of a table's next snapshot. Readers see none of them until the resulting row is committed. */
export class Draft {
  readonly base: TableRow;
  readonly folder: TableFolder;
  columns: TableColumns;
  readonly #context: TableContext;
  readonly #target: SnapshotTarget;
  readonly #manifests: Set<Manifest>;
  readonly #written: string[] = [];
  /** The difference from the base, by path. */
  readonly #added = new Map<string, DataFile>();
  readonly #deleted = new Map<string, DataFile>();
  /** What {@link addAgain} has removed and added: the manifests of the removals, and the files' totals and days. */
  readonly #removals: Manifest[] = [];
  #addedAgain: Totals | undefined;
  readonly #daysAddedAgain = new Set<number>();

  private constructor(context: TableContext, folder: TableFolder, base: TableRow, manifests: readonly Manifest[]) {
    this.base = base;
    this.folder = folder;
    this.columns = base.columns;
    this.#context = context;
    // 48 bits are exact in JavaScript and in every JSON parser
    const snapshotId = Number.parseInt(context.random.uuid().slice(-12), 16);
    const location = uriOf({ location: folder.url, isStandard: base.isStandard });
    this.#target = { location, snapshotId, version: base.version + 1 };
    this.#manifests = new Set(manifests);
  }

  static async open(context: TableContext, folder: TableFolder, base: TableRow): Promise<Draft> {
    const list = base.snapshots.at(-1)?.list;
    return new Draft(context, folder, base, list === undefined ? [] : decodeManifestList(await folder.get(list), list));
  }

  get manifests(): Manifest[] {
    return [...this.#manifests];
  }

  /** Stores a file. It becomes part of the snapshot through {@link add}. */
  async putData({ stats, counts, content }: EncodedFile): Promise<DataFile> {
    const { snapshotId, version } = this.#target;
    const path = await this.put(`data/${dayName(stats.day)}/${this.#newName()}.parquet`, content);
    return { ...stats, snapshotId, version, path, counts: encodeCounts(counts) };
  }

  /** Stores a temporary file, and returns its path. Every sweep covers this folder. */
  putSpill(content: Uint8Array): Promise<string> {
    return this.put(`metadata/${this.#newName()}.spill`, content);
  }

  putMetadata(content: Uint8Array, role?: FileRole): Promise<string> {
    const path = `metadata/${this.#newName()}.avro`;
    return this.put(role === undefined ? path : pathWithRole(path, role), content);
  }

  async put(path: string, content: Uint8Array): Promise<string> {
    await this.folder.put(path, content);
    this.#written.push(path);
    return path;
  }

  /** True if an entry lacks counts, or was added with earlier columns. */
  isOutdated({ path, minVersion }: Manifest): boolean {
    return roleOf(path) !== 'counted' || minVersion < this.#schemaVersion();
  }

  /** If a taken file was added with earlier columns, returns an entry with which this snapshot adds it again. */
  withCurrentSchema(file: DataFile): DataFile {
    const { snapshotId, version } = this.#target;
    return file.version < this.#schemaVersion() ? { ...file, snapshotId, version } : file;
  }

  /** Removes a manifest from the snapshot, and returns its files. */
  async take(manifest: Manifest): Promise<DataFile[]> {
    const files = decodeManifest(await this.folder.get(manifest.path), manifest.path);
    this.#manifests.delete(manifest);
    for (const file of files) if (!this.#added.delete(file.path)) this.#deleted.set(file.path, file);
    return files;
  }

  /** Adds the files to the snapshot, in new manifests. */
  async add(files: readonly DataFile[]): Promise<void> {
    for (const manifest of await this.#putManifests(files, 'live')) this.#manifests.add(manifest);
    for (const file of files)
      if (file.version === this.#target.version || !this.#deleted.delete(file.path)) this.#added.set(file.path, file);
  }

  /** Removes the files of one of the base's manifests and adds them again, without keeping them in memory. */
  async addAgain(manifest: Manifest): Promise<void> {
    const { snapshotId, version } = this.#target;
    const files = decodeManifest(await this.folder.get(manifest.path), manifest.path);
    const renewed = files.map((file) => ({ ...file, snapshotId, version }));
    this.#manifests.delete(manifest);
    for (const live of await this.#putManifests(renewed, 'live')) this.#manifests.add(live);
    this.#removals.push(...(await this.#putManifests(files, 'deleted')));
    this.#addedAgain = totalsOf(files, this.#addedAgain);
    for (const { day } of files) this.#daysAddedAgain.add(day);
  }

  /** Writes the manifest list, and returns the row to commit. */
  async finish(operation: Snapshot['operation']): Promise<TableRow> {
    const { base, columns, folder } = this;
    const { snapshotId, version } = this.#target;
    const location = folder.url;
    // manifests contain absolute paths
    if (base.location !== location)
      for (const manifest of this.manifests) if (manifest.version < version) await this.add(await this.take(manifest));
    const { manifests } = this;
    const { clock } = this.#context;
    const [added, deleted] = [[...this.#added.values()], [...this.#deleted.values()]];
    const list = await this.putMetadata(encodeManifestList(manifests, this.#target));
    if (deleted.length > 0 || this.#removals.length > 0) {
      // readers get this list; the next draft starts from the one with only live manifests
      const all = [...manifests, ...this.#removals, ...(await this.#putManifests(deleted, 'deleted'))];
      await this.put(pathWithRole(list, 'changes'), encodeManifestList(all, this.#target));
    }
    const bytes = base.totals.bytes + sumOf(added, 'bytes') - sumOf(deleted, 'bytes');
    const totals = { rows: sumOf(manifests, 'rows'), files: sumOf(manifests, 'files'), bytes };
    // Iceberg's Java library refuses a history whose times go backwards
    const at = Math.max(Math.floor(clock.wall()), (base.snapshots.at(-1)?.at ?? 0) + 1);
    const earlier = base.location === location ? base.snapshots : [];
    const snapshot: Snapshot = {
      id: snapshotId,
      version,
      at,
      operation,
      list,
      ...totals,
      parentId: earlier.at(-1)?.id,
      schemaId: columns.schema['schema-id'],
      added: totalsOf(added, this.#addedAgain),
      deleted: totalsOf(deleted, this.#addedAgain),
      changedDays: new Set([...this.#daysAddedAgain, ...[...added, ...deleted].map(({ day }) => day)]).size,
    };
    // streams stay at the last append, so upkeep alone must not expire it
    const kept = operation === 'append' ? snapshot : (earlier.at(-1) ?? snapshot);
    return {
      ...base,
      folder: folder.name,
      location,
      version,
      columns,
      totals,
      ...(await this.#extendHistory(earlier, snapshot)),
      schemaSince: { schemaId: columns.schema['schema-id'], version: this.#schemaVersion() },
      countedVersion: manifests.some((manifest) => this.isOutdated(manifest)) ? undefined : version,
      firstDay: manifests.map(({ days }) => days[0]).sort((a, b) => a - b)[0],
      horizon: base.horizon ?? {
        version: kept.version,
        list: kept.list,
        since: deletionTime(clock),
        keptFrom: earlier[0]?.version,
      },
    };
  }

  /** Deletes what was written. Call it only if the row was certainly not committed. */
  discard(): Promise<void> {
    return this.folder.delete(this.#written);
  }

  #schemaVersion(): number {
    const { schemaId, version } = this.base.schemaSince ?? { schemaId: 0, version: 0 };
    return schemaId === this.columns.schema['schema-id'] ? version : this.#target.version;
  }

  /** Writes a new history file when the row is full or the schema is new. */
  async #extendHistory(
    earlier: readonly Snapshot[],
    latest: Snapshot,
  ): Promise<Pick<TableRow, 'snapshots' | 'history'>> {
    const { base, folder, columns } = this;
    const schemaId = columns.schema['schema-id'];
    if (earlier.length < TABLE_SNAPSHOTS_IN_ROW && schemaId === (base.history?.schemaId ?? 0))
      return { snapshots: [...earlier, latest] };
    const past = await readHistory(this.#context.histories, folder, base);
    const all = earlier.length > 0 ? [...past.snapshots, latest] : [latest];
    const inRow = TABLE_SNAPSHOTS_IN_ROW / 2;
    const older = all.slice(0, -inRow).slice(TABLE_SNAPSHOTS_IN_ROW - this.#context.maxSnapshots);
    const content = encodeHistory({ schemas: withSchema(past.schemas, columns.schema), snapshots: older });
    const path = await this.putMetadata(content, 'history');
    return { snapshots: all.slice(-inRow), history: { path, count: older.length, schemaId } };
  }

  async #putManifests(all: readonly DataFile[], state: 'live' | 'deleted'): Promise<Manifest[]> {
    const { snapshotId, version } = this.#target;
    const manifests: Manifest[] = [];
    for (let at = 0; at < all.length; at += FILES_PER_MANIFEST) {
      const files = all.slice(at, at + FILES_PER_MANIFEST);
      const [live, deleted] = state === 'live' ? [files, []] : [[], files];
      const added = live.filter((file) => file.version === version);
      const days = files.map(({ day }) => day);
      const content = encodeManifest(files, this.#target, this.columns.schema, state);
      const liveRole = live.every(({ counts }) => counts !== undefined) ? 'counted' : undefined;
      manifests.push({
        path: await this.putMetadata(content, state === 'live' ? liveRole : 'changes'),
        length: content.length,
        snapshotId,
        version,
        minVersion: Math.min(version, ...live.map((file) => file.version)),
        files: live.length,
        rows: sumOf(live, 'rows'),
        addedFiles: added.length,
        addedRows: sumOf(added, 'rows'),
        deletedFiles: deleted.length,
        deletedRows: sumOf(deleted, 'rows'),
        days: [Math.min(...days), Math.max(...days)],
      });
    }
    return manifests;
  }

  #newName(): string {
    return `${this.#target.version}-${this.#context.random.uuid()}`;
  }
}

export function sumOf<Key extends string>(items: readonly Readonly<Record<Key, number>>[], key: Key): number {
  return items.reduce((sum, item) => sum + item[key], 0);
}

function totalsOf(more: readonly DataFile[], before: Totals | undefined): Totals | undefined {
  if (more.length === 0) return before;
  const { rows = 0, files = 0, bytes = 0 } = before ?? {};
  return { rows: rows + sumOf(more, 'rows'), files: files + more.length, bytes: bytes + sumOf(more, 'bytes') };
}
