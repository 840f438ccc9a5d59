import { dirname } from 'node:path';
import type { SystemCall } from './system-calls.ts';

export interface TracedFile {
  /** `undefined` once it is deleted or replaced. */
  path: string | undefined;
  wasSynced: boolean;
  isMapped: boolean;
  /** Descriptors that were opened with O_SYNC or O_DSYNC. */
  readonly syncFds: Set<string>;
  unsynced: TracedWrite[];
}

export interface TracedWrite {
  readonly file: TracedFile;
  readonly path: string;
  readonly bytes: number;
  readonly ended: number;
  /** After a failed sync, the kernel may drop the pages and report success the next time. */
  state: 'written' | 'synced' | 'sync failed';
}

/** What a trace does not show. */
export interface Paths {
  real(path: string): string;
  existedBefore(path: string): boolean;
}

/** Follows system calls, and knows which writes and names a power cut would keep. It does no I/O. */
export class TracedDisk {
  readonly files: Map<string, TracedFile> = new Map();
  readonly writes: TracedWrite[] = [];
  /** The line on which each name was created. */
  readonly unsyncedNames: Map<string, number> = new Map();
  /** The line on which each synced file was deleted. */
  readonly unsyncedDeletions: Map<string, number> = new Map();
  /** Writes to files that are synced at other times, which were unsynced when a synced file was deleted or emptied. */
  readonly exposed: Set<TracedWrite> = new Set();
  /** Synced files that were replaced with unsynced ones. */
  readonly replacedEarly: string[] = [];
  /** The line on which the last successful sync began. */
  lastSync = -1;
  lastFailedSync = -1;
  sentBytes = 0;
  hasAsyncIo = false;
  readonly #paths: Paths;
  readonly #mappings: { from: number; to: number; path: string }[] = [];

  constructor(paths: Paths) {
    this.#paths = paths;
  }

  apply(call: SystemCall): void {
    const { name, args, result, ended } = call;
    const path = (at: number): string => this.#paths.real(call.paths[at] ?? '');
    if (name.includes('sync')) this.#sync(call);
    else if (result < 0) return;
    else if (/write|^send|^copy/.test(name)) this.#write(call);
    else if (/^open|^creat/.test(name)) this.#open(call);
    else if (name.startsWith('mkdir')) this.unsyncedNames.set(path(0), ended);
    else if (/^rename|^link/.test(name)) this.#rename(path(0), path(1), ended);
    else if (name.startsWith('unlink')) this.#unlink(path(0), ended);
    else if (name === 'ftruncate' && args.endsWith(', 0')) this.#discard(call.files[0]?.path ?? '');
    else if (name === 'mmap') this.#map(call);
    // each of Node's event loops has a ring of 256 entries, which it does not use for files
    else if (name.startsWith('io_') && !args.startsWith('256,')) this.hasAsyncIo = true;
  }

  /** The file or one of its directories, if that name was created after the line `since` and is not synced. */
  unsyncedNameOf({ path }: TracedFile, since: number): string | undefined {
    for (let name = path; name !== undefined && name !== dirname(name); name = dirname(name))
      if ((this.unsyncedNames.get(name) ?? -1) > since) return name;
    return undefined;
  }

  #sync({ name, args, result, began, files }: SystemCall): void {
    if (name === 'msync' && !args.includes('MS_SYNC')) return;
    const address = Number(args.split(',')[0]);
    const target = files[0] ?? this.#mappings.findLast(({ from, to }) => from <= address && address < to);
    const covers = (path: string): boolean => name.startsWith('sync') || path === target?.path;
    for (const [path, file] of this.files) {
      if (!covers(path)) continue;
      file.wasSynced = true;
      for (const write of file.unsynced) if (write.ended < began) write.state = result < 0 ? 'sync failed' : 'synced';
      file.unsynced = file.unsynced.filter(({ state }) => state === 'written');
    }
    if (result < 0) {
      this.lastFailedSync = began;
      return;
    }
    this.lastSync = Math.max(this.lastSync, began);
    for (const names of [this.unsyncedNames, this.unsyncedDeletions])
      for (const [path, line] of names) if (line < began && covers(dirname(path))) names.delete(path);
  }

  #write({ name, args, result: bytes, ended, files }: SystemCall): void {
    const { fd = '', path = '' } = files[name === 'copy_file_range' ? 1 : 0] ?? {};
    if (path.startsWith('socket:')) this.sentBytes += bytes;
    if (!isFile(path)) return;
    const file = this.#file(path);
    const isSynced = file.syncFds.has(fd) || /RWF_D?SYNC/.test(args);
    const write: TracedWrite = { file, path, bytes, ended, state: isSynced ? 'synced' : 'written' };
    this.writes.push(write);
    if (isSynced) file.wasSynced = true;
    else file.unsynced.push(write);
  }

  #open({ name, args, ended, files }: SystemCall): void {
    const { fd = '', path = '' } = files.at(-1) ?? {};
    if (!isFile(path)) return;
    const mayCreate = name === 'creat' || args.includes('O_CREAT');
    if (mayCreate && !this.files.has(path) && !this.#paths.existedBefore(path)) this.unsyncedNames.set(path, ended);
    if (/O_D?SYNC/.test(args)) this.#file(path).syncFds.add(fd);
    else this.#file(path).syncFds.delete(fd);
  }

  #rename(from: string, to: string, line: number): void {
    const source = this.files.get(from);
    if (this.files.get(to)?.wasSynced && source?.wasSynced === false && source.unsynced.length > 0)
      this.replacedEarly.push(to);
    this.#remove(to);
    for (const [path, file] of [...this.files]) {
      if (path !== from && !path.startsWith(`${from}/`)) continue;
      this.files.delete(path);
      file.path = to + path.slice(from.length);
      this.files.set(file.path, file);
    }
    this.unsyncedNames.set(to, line);
  }

  #unlink(path: string, line: number): void {
    if (this.files.get(path)?.wasSynced) this.unsyncedDeletions.set(path, line);
    this.#discard(path);
    this.#remove(path);
  }

  #discard(path: string): void {
    if (!this.files.get(path)?.wasSynced) return;
    for (const file of this.files.values())
      if (file.wasSynced && file.path !== path) for (const write of file.unsynced) this.exposed.add(write);
  }

  #remove(path: string): void {
    this.#file(path).path = undefined;
    this.files.delete(path);
  }

  #map({ args, result, files }: SystemCall): void {
    const path = files[0]?.path ?? '';
    if (!isFile(path) || !args.includes('MAP_SHARED')) return;
    this.#mappings.push({ from: result, to: result + Number(args.split(',')[1]), path });
    if (args.includes('PROT_WRITE')) this.#file(path).isMapped = true;
  }

  #file(path: string): TracedFile {
    const file = this.files.get(path) ?? { path, wasSynced: false, isMapped: false, syncFds: new Set(), unsynced: [] };
    this.files.set(path, file);
    return file;
  }
}

function isFile(path: string): boolean {
  return /^\/(?!proc\/|sys\/|memfd:|dev\/(?!shm\/))/.test(path);
}
