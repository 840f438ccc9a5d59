import { deletionTime } from '@robustmq/core';
import type { TableContext } from './context.ts';
import type { EncodedFile } from './data-file.ts';
import { dayName } from './days.ts';
import type { TableFolder } from './folder.ts';
import { type DataFile, decodeManifest, encodeManifest, type SnapshotTarget } from './iceberg/manifest.ts';
import { decodeManifestList, encodeManifestList, type Manifest } from './iceberg/manifest-list.ts';
import type { TableColumns } from './schema.ts';
import type { Snapshot, TableRow } from './table-row.ts';

/** Manifests are encoded on the event loop, which takes a few ms for this many files. */
export const FILES_PER_MANIFEST = 500;
/** The snapshots that readers can choose from. Files of older ones stay until the grace period ends. */
const MAX_SNAPSHOTS = 20;

/** Writes the files of a table's next snapshot. Readers see none of them until the resulting row is committed. */
export class Draft {
  readonly base: TableRow;
  readonly folder: TableFolder;
  columns: TableColumns;
  readonly #context: TableContext;
  readonly #target: SnapshotTarget;
  readonly #manifests: Set<Manifest>;
  readonly #written: string[] = [];
  #bytes: number;

  private constructor(context: TableContext, folder: TableFolder, base: TableRow, manifests: readonly Manifest[]) {
    this.base = base;
    this.folder = folder;
    this.columns = base.columns;
    this.#context = context;
    // 48 bits are exact in JavaScript and in every JSON parser
    const snapshotId = Number.parseInt(context.random.uuid().slice(-12), 16);
    this.#target = { location: folder.url, snapshotId, version: base.version + 1 };
    this.#manifests = new Set(manifests);
    this.#bytes = base.totals.bytes;
  }

  static async open(context: TableContext, folder: TableFolder, base: TableRow): Promise<Draft> {
    const list = base.snapshots.at(-1)?.list;
    return new Draft(context, folder, base, list === undefined ? [] : decodeManifestList(await folder.get(list), list));
  }

  get manifests(): Manifest[] {
    return [...this.#manifests];
  }

  /** Stores a file. It becomes part of the snapshot through {@link add}. */
  async putData({ stats, content }: EncodedFile): Promise<DataFile> {
    const { snapshotId, version } = this.#target;
    return { ...stats, snapshotId, version, path: await this.#put(`data/${dayName(stats.day)}`, 'parquet', content) };
  }

  /** Removes a manifest from the snapshot, and returns its files. */
  async take(manifest: Manifest): Promise<DataFile[]> {
    const files = decodeManifest(await this.folder.get(manifest.path), manifest.path);
    this.#manifests.delete(manifest);
    this.#bytes -= sumOf(files, 'bytes');
    return files;
  }

  /** Adds the files to the snapshot, in new manifests. */
  async add(all: readonly DataFile[]): Promise<void> {
    const { snapshotId, version } = this.#target;
    for (let at = 0; at < all.length; at += FILES_PER_MANIFEST) {
      const files = all.slice(at, at + FILES_PER_MANIFEST);
      const added = files.filter((file) => file.version === version);
      const days = files.map(({ day }) => day);
      const content = encodeManifest(files, this.#target, this.columns.schema);
      this.#manifests.add({
        path: await this.#put('metadata', 'avro', content),
        length: content.length,
        snapshotId,
        version,
        minVersion: Math.min(...files.map((file) => file.version)),
        files: files.length,
        rows: sumOf(files, 'rows'),
        addedFiles: added.length,
        addedRows: sumOf(added, 'rows'),
        days: [Math.min(...days), Math.max(...days)],
      });
    }
    this.#bytes += sumOf(all, 'bytes');
  }

  /** Writes the manifest list, and returns the row to commit. */
  async finish(operation: Snapshot['operation']): Promise<TableRow> {
    const { base, manifests, columns, folder } = this;
    const { snapshotId, version, location } = this.#target;
    const { clock } = this.#context;
    const list = await this.#put('metadata', 'avro', encodeManifestList(manifests, this.#target));
    const totals = { rows: sumOf(manifests, 'rows'), files: sumOf(manifests, 'files'), bytes: this.#bytes };
    // Iceberg's Java library refuses a history whose times go backwards
    const at = Math.max(Math.floor(clock.wall()), (base.snapshots.at(-1)?.at ?? 0) + 1);
    const snapshot: Snapshot = { id: snapshotId, version, at, operation, list, ...totals };
    const earlier = base.location === location ? base.snapshots : [];
    return {
      ...base,
      folder: folder.name,
      location,
      version,
      columns,
      totals,
      snapshots: [...earlier, snapshot].slice(-MAX_SNAPSHOTS),
      firstDay: manifests.map(({ days }) => days[0]).sort((a, b) => a - b)[0],
      horizon: base.horizon ?? { version, list, since: deletionTime(clock) },
    };
  }

  /** Deletes what was written. Call it only if the row was certainly not committed. */
  discard(): Promise<void> {
    return this.folder.delete(this.#written);
  }

  async #put(folder: string, extension: string, content: Uint8Array): Promise<string> {
    const path = `${folder}/${this.#target.version}-${this.#context.random.uuid()}.${extension}`;
    await this.folder.put(path, content);
    this.#written.push(path);
    return path;
  }
}

export function sumOf<Key extends string>(items: readonly Readonly<Record<Key, number>>[], key: Key): number {
  return items.reduce((sum, item) => sum + item[key], 0);
}
