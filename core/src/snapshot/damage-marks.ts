/**
 * A damage mark keeps later snapshots from reusing a file until it has been read back intact. Like a pin, it is an
 * empty file among the manifests, which the schedule lists anyway.
 *
 * A damaged manifest or list hides the files that it names, so their whole folder is marked: `data` or `packs`.
 */
import type { BlobStore } from '../engine.ts';
import { isStorageError, RobustError } from '../runtime/errors.ts';

const PREFIX = '_damaged-';

export class DamageMarks {
  /** The damaged files that this command has found, and has not stored again. */
  readonly found: Set<string> = new Set();
  /** Whether the store has refused a mark, as it does with read-only credentials. */
  hasFailed = false;
  readonly #store: BlobStore;
  readonly #folder: string;
  #listed: Promise<string[]> | undefined;

  constructor(store: BlobStore, folder: string) {
    this.#store = store;
    this.#folder = folder;
  }

  /** Never rejects, so that the caller can report the damage itself. */
  async add(file: string): Promise<void> {
    if (this.found.has(file)) return;
    this.found.add(file);
    try {
      if (!this.hasFailed) await this.#store.put(this.#folder + PREFIX + file, new Uint8Array(0));
    } catch {
      // a write-once store refuses a mark that it already has
      this.#listed ??= this.#store.list(this.#folder).catch(() => []);
      if (!(await this.#listed).includes(PREFIX + file)) this.hasFailed = true;
    }
  }

  remove(file: string): Promise<void> {
    return this.#store.delete(this.#folder + PREFIX + file);
  }
}

/** Includes a bad sector and a frozen object, but not an outage or missing permissions. */
export function isDamage(error: unknown): boolean {
  if (error instanceof RobustError && error.code === 'SNAPSHOT_DAMAGED') return true;
  return isStorageError(error, 'IO_ERROR', 'STORE_MISCONFIGURED');
}

export function markOf(file: string): string {
  return PREFIX + file;
}

export function isMark(name: string): boolean {
  return name.startsWith(PREFIX);
}

/** @param names the files in the folder of the manifests */
export function markedFiles(names: Iterable<string>): string[] {
  return [...names].filter(isMark).map((name) => name.slice(PREFIX.length));
}
