import { basename, join } from 'node:path';
import type { FileSystem } from '@robustmq/core';
import type { FileGrant } from './channel.ts';
import type { FilePreparer } from './file-preparer.ts';

/**
 * Maximum number of files retired after failed writes. It limits disk usage: each retired file may be full size, and
 * none is freed while all writes fail.
 */
const MAX_RETIRED = 24;

export interface WalFile {
  readonly path: string;
  /** Sequence number of its current content; 0 while it has none. */
  sequence: number;
  /** The generation in which it was written; 0 if it has not been. */
  generation: number;
  zeroedBytes: number;
  /** Its directory entry is durable. */
  present: boolean;
  /** It was retired before any group was committed in it. */
  isEmpty?: boolean;
  /** It is being erased, and must not be granted again until that is done. */
  isHeld?: boolean;
  state: 'preparing' | 'free' | 'granted' | 'used' | 'retired';
}

/** The files of the WAL. Some hold data that is not yet durable elsewhere; the others wait to be reused. */
export class WalFiles {
  readonly #fs: FileSystem;
  readonly #dir: string;
  readonly limit: number;
  readonly #generation: number;
  readonly #files: WalFile[] = [];
  #nextName = 0;
  nextSequence: number;
  /** Number of files that have become durably present in the directory. */
  made = 0;

  /** `found`: the files in the directory at open, all of them still needed. */
  constructor(
    fs: FileSystem,
    dir: string,
    limit: number,
    found: readonly WalFile[],
    now: { readonly generation: number; readonly nextSequence: number },
  ) {
    this.#generation = now.generation;
    this.#fs = fs;
    this.#dir = dir;
    this.limit = limit;
    this.nextSequence = now.nextSequence;
    for (const file of found) {
      this.#files.push(file);
      this.#nextName = Math.max(this.#nextName, Number.parseInt(file.path.slice(dir.length + 1), 10) + 1);
    }
  }

  /** Grants an existing free file; `undefined` if all are in use. */
  grant(): FileGrant | undefined {
    const file = this.#files.find(isAvailable);
    return file === undefined ? undefined : this.#grant(file);
  }

  /** Grants a new, empty file; `undefined` if the file limit is reached. */
  grantEmpty(): FileGrant | undefined {
    return this.#mayGrow ? this.#grant(this.#add('free')) : undefined;
  }

  /** Prepares a new file unless the file limit is reached. @returns false if none was prepared */
  async prepare(preparer: FilePreparer): Promise<boolean> {
    if (!this.#mayGrow) return false;
    const file = this.#add('preparing');
    const done = await preparer.prepare(file.path);
    if (done) {
      file.zeroedBytes = preparer.fileBytes;
      this.#markPresent(file);
      file.state = 'free';
    } else this.#files.splice(this.#files.indexOf(file), 1);
    return done;
  }

  get hasFree(): boolean {
    return this.#files.some(isAvailable);
  }

  get hasGranted(): boolean {
    return this.#files.some((file) => file.state === 'granted');
  }

  get hasRetired(): boolean {
    return this.#files.some((file) => file.state === 'retired');
  }

  /** Retired files do not count towards the limit, since they are replaced. */
  get #mayGrow(): boolean {
    // asked after each group commit, so it builds no array and no closure
    return this.#files.reduce(countUnretired, 0) < this.limit;
  }

  #add(state: 'free' | 'preparing'): WalFile {
    const path = join(this.#dir, walFileName(this.#nextName++));
    const file: WalFile = { path, sequence: 0, generation: 0, zeroedBytes: 0, present: false, state };
    this.#files.push(file);
    return file;
  }

  #grant(file: WalFile): FileGrant {
    file.state = 'granted';
    file.sequence = this.nextSequence++;
    file.generation = this.#generation;
    return { path: file.path, sequence: file.sequence, zeroedBytes: file.zeroedBytes };
  }

  /** Records that the worker now writes to this file and is done with earlier ones. */
  entered(sequence: number): void {
    for (const file of this.#files) {
      if (file.state !== 'granted' || file.sequence > sequence) continue;
      file.state = 'used';
      // a skipped file may never have been created
      if (file.sequence === sequence) this.#markPresent(file);
    }
  }

  left(sequence: number, zeroedBytes: number): void {
    const file = this.#bySequence(sequence);
    if (file !== undefined) file.zeroedBytes = zeroedBytes;
  }

  /**
   * Retires the current and granted files after a failed write. They keep their data and are never written again.
   * @returns false if too many files have failed to continue
   */
  retire(sequence: number): boolean {
    for (const file of this.#files) {
      if (file.state === 'granted') file.isEmpty = true;
      if (file.state === 'granted' || (file.state === 'used' && file.sequence === sequence)) file.state = 'retired';
    }
    return this.#files.filter((file) => file.state === 'retired').length <= MAX_RETIRED;
  }

  /** Releases all files before `sequence`. */
  async release(sequence: number): Promise<void> {
    for (const file of [...this.#files]) {
      if (file.sequence >= sequence || file.sequence === 0) continue;
      if (file.state === 'used') file.state = 'free';
      if (file.state === 'retired') {
        this.#files.splice(this.#files.indexOf(file), 1);
        await this.#fs.unlink(file.path).catch(() => {});
      }
    }
  }

  /**
   * Creates granted files that do not exist yet. Otherwise a lost file could not be told from one that was never
   * created.
   */
  async makeGranted(): Promise<void> {
    const missing = this.#files.filter((file) => file.state === 'granted' && !file.present);
    for (const file of missing) await (await this.#fs.open(file.path, 'w+')).close();
    // the process that created the existing files may have been killed before it synced the directory
    await this.#fs.syncDirectory(this.#dir);
    for (const file of missing) this.#markPresent(file);
  }

  /** Names of the files that must exist at the next startup, if replay begins at file `sequence`. */
  namesFrom(sequence: number): string[] {
    return this.#files
      .filter((file) => file.present && (file.state !== 'retired' || file.sequence >= sequence))
      .map((file) => basename(file.path));
  }

  get spare(): boolean {
    // a held file counts, because it returns without another checkpoint
    return this.#files.some(isFree) || this.#mayGrow;
  }

  /** Sequence number of the lowest granted file, which is where the next group goes if nothing was written yet. */
  get firstGranted(): number {
    let first = this.nextSequence;
    for (const file of this.#files) if (file.state === 'granted') first = Math.min(first, file.sequence);
    return first;
  }

  /** The files that may hold entries at or after file `sequence`, in order. */
  from(sequence: number): WalFile[] {
    return this.#files
      .filter((file) => file.sequence >= sequence && (file.state === 'used' || file.state === 'retired'))
      .sort((a, b) => a.sequence - b.sequence);
  }

  oldestFirst(): WalFile[] {
    return this.#files.filter((file) => file.state !== 'preparing').sort((a, b) => a.sequence - b.sequence);
  }

  #markPresent(file: WalFile): void {
    if (!file.present) this.made++;
    file.present = true;
  }

  #bySequence(sequence: number): WalFile | undefined {
    return this.#files.find((file) => file.sequence === sequence);
  }
}

export function walFileName(number: number): string {
  return `${String(number).padStart(6, '0')}.wal`;
}

export function isWalFileName(name: string): boolean {
  return /^\d{6,}\.wal$/.test(name);
}

function isAvailable({ state, isHeld }: WalFile): boolean {
  return state === 'free' && isHeld !== true;
}

function isFree({ state }: WalFile): boolean {
  return state === 'free';
}

function countUnretired(count: number, { state }: WalFile): number {
  return state === 'retired' ? count : count + 1;
}
