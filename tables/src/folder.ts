/**
 * A table's folder in its store:
 *
 *     robust-<table id>                       marks the folder as taken
 *     data/<day>/<version>-<uuid>.parquet
 *     metadata/<version>-<uuid>.avro          manifests and manifest lists
 *     metadata/<version>-<uuid>-<role>.avro   see FileRole
 *     metadata/<version>-<uuid>.spill         records that a running commit is sorting
 *     metadata/rewind-<version>.json          the positions to which a restore has rewound the table
 *     metadata/v<version>.metadata.json       this and the hint are for readers without a catalog
 *     metadata/version-hint.text
 *
 * A file can only be added by the version in its name. The sweep relies on this to recognize orphans.
 */
import { RobustError } from '@robustmq/core';
import type { TableStore } from './store.ts';
import type { TableHead } from './table-row.ts';

/**
 * The suffix of a metadata file's name, which says what it holds.
 * - `counted`: a manifest whose entries all have value and null counts
 * - `changes`: a manifest of deleted files, or the manifest list that includes those
 * - `history`: past schemas and older snapshots
 */
export type FileRole = (typeof ROLES)[number];
const ROLES = ['counted', 'changes', 'history'] as const;

export const VERSION_HINT = 'metadata/version-hint.text';
const MAX_FILE_BYTES = 2 ** 30;
/** Leaves room for a suffix within the 255 bytes of a file name. */
const MAX_PREFIX_LENGTH = 200;
const REQUESTS_AT_ONCE = 4;

/** Ends work that has given way to a copy. The sweep deletes its files. */
export class Interruption extends Error {}

export class TableFolder {
  readonly name: string;
  readonly url: string;
  /** How many files this object has stored. */
  puts = 0;
  /** Makes all further requests of this object throw an {@link Interruption}. */
  isInterrupted = false;
  readonly #store: TableStore;
  readonly #mark: string;
  readonly #signal: AbortSignal;

  constructor(store: TableStore, { id, folder }: Pick<TableHead, 'id' | 'folder'>, signal: AbortSignal) {
    this.name = folder;
    this.url = `${store.url}/${folder}`;
    this.#store = store;
    this.#mark = `robust-${id}`;
    this.#signal = signal;
  }

  /** Takes the folder with the topic's name, or a unique one if another table of any cluster has that. Idempotent. */
  static async claim(store: TableStore, { id, topic }: TableHead, signal: AbortSignal): Promise<TableFolder> {
    const plain = new TableFolder(store, { id, folder: topic }, signal);
    const names = await plain.list('');
    if (names.length === 0 || names.includes(plain.#mark)) {
      await plain.put(plain.#mark, Buffer.from(topic));
      // if two tables claim the folder at once, at least one of them sees the other's mark
      if ((await plain.list('')).filter((name) => name.startsWith('robust-')).length === 1) return plain;
    }
    const folder = `${topic.slice(0, MAX_PREFIX_LENGTH)}-${id.slice(-12)}`;
    const unique = new TableFolder(store, { id, folder }, signal);
    await unique.put(unique.#mark, Buffer.from(topic));
    return unique;
  }

  async isMarked(): Promise<boolean> {
    return (await this.find(this.#mark)) !== undefined;
  }

  /** @throws TABLE_DAMAGED unless the folder belongs to this table */
  async checkMark(): Promise<void> {
    await this.get(this.#mark);
  }

  async deleteMark(): Promise<void> {
    await this.#store.delete(this.#pathOf(this.#mark));
  }

  async put(path: string, bytes: Uint8Array): Promise<void> {
    await this.#store.put(this.#pathOf(path), bytes);
    this.puts++;
  }

  async find(path: string): Promise<Buffer | undefined> {
    const bytes = await this.#store.get(this.#pathOf(path), MAX_FILE_BYTES);
    return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** @throws TABLE_DAMAGED if the file does not exist */
  async get(path: string): Promise<Buffer> {
    const bytes = await this.find(path);
    if (bytes !== undefined) return bytes;
    throw new RobustError('TABLE_DAMAGED', `the table's file ${this.url}/${path} is missing`, {
      hint: 'Check that all nodes use the same bucket or shared directory. If the location has changed, move the folder there. If files were deleted, restore them, or rebuild the table from the log with `robust-server table drop`',
    });
  }

  /** `folder` is empty or ends in a slash. */
  async list(folder: string): Promise<string[]> {
    return await this.#store.list(this.#pathOf(folder));
  }

  async delete(paths: readonly string[]): Promise<void> {
    await mapRequests(paths, (path) => this.#store.delete(this.#pathOf(path)));
  }

  /** Deletes the files directly in `folder` for which `isUnwanted` is true. */
  async deleteWhere(folder: string, isUnwanted: (path: string) => boolean): Promise<void> {
    const paths = (await this.list(folder)).map((name) => folder + name).filter(isUnwanted);
    if (paths.length === 0) return;
    // while this node was paused, the table may have been dropped and its folder taken by a new one
    await this.checkMark();
    await this.delete(paths);
  }

  /** The names of the folders in `data/`, oldest first. */
  async days(): Promise<string[]> {
    return (await this.list('data/')).filter((name) => /^\d{4}-\d\d-\d\d$/.test(name)).sort();
  }

  #pathOf(path: string): string {
    this.#signal.throwIfAborted();
    if (this.isInterrupted) throw new Interruption();
    return `${this.name}/${path}`;
  }
}

/** Sends a few requests at a time. None is still running when it fails, so the caller can delete what they wrote. */
export async function mapRequests<T, R>(items: readonly T[], request: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += REQUESTS_AT_ONCE) {
    const running = items.slice(at, at + REQUESTS_AT_ONCE).map(async (item) => await request(item));
    await Promise.allSettled(running);
    results.push(...(await Promise.all(running)));
  }
  return results;
}

export function metadataPath(version: number): string {
  return `metadata/v${version}.metadata.json`;
}

export function pathWithRole(path: string, role: FileRole): string {
  return path.replace(/\.avro$/, `-${role}.avro`);
}

export function roleOf(path: string): FileRole | undefined {
  return ROLES.find((role) => path.endsWith(`-${role}.avro`));
}

/** The version for which a file, or a store's temporary copy of it, was written. Undefined for any other file. */
export function versionOf(path: string): number | undefined {
  const version = /\/\.?v?(\d+)(?:-[0-9a-f-]{36}(?:-[a-z]+)?\.(?:parquet|avro|spill)|\.metadata\.json)[^/]*$/.exec(
    path,
  )?.[1];
  return version === undefined ? undefined : Number(version);
}
