import { dirname } from 'node:path';
import { RecordedDisk, SparseBytes } from '@robustmq/core/internal/testing';

const ZEROS = Buffer.alloc(1024 * 1024);
const isZero = (bytes) => bytes[0] === 0 && ZEROS.compare(bytes, 0, bytes.length, 0, bytes.length) === 0;
const errorWithCode = (code) => Object.assign(new Error(code), { code });

/**
 * An in-memory disk on which a power cut can undo unsynced changes. `left` returns the image that the next start finds.
 */
export class PowerDisk {
  files = new Map();
  /** The number of the change, counting from 1, at which power fails. That change starts but never completes. */
  cutAt = Number.POSITIVE_INFINITY;
  isCut = false;
  #changes = 0;
  #model = new RecordedDisk('/');
  #fds = new Map();

  /** @param image a result of `left`, possibly modified */
  constructor(image = { directories: [], files: new Map() }) {
    for (const path of image.directories) this.#change([{ does: 'mkdir', path: `/${path}` }]);
    for (const [path, bytes] of image.files) {
      const fd = this.sync.open(`/${path}`, 'wx+ds');
      if (bytes.size > 0) this.sync.writev(fd, [bytes.read(0, bytes.size)], 0);
    }
    for (const path of ['/', ...image.directories.map((one) => `/${one}`)]) this.sync.syncDirectory(path);
    this.#changes = 0;
  }

  get changes() {
    return this.#changes;
  }

  /** Returns all synced data, plus the unsynced changes that `survives` selects. */
  left(survives) {
    return this.#model.left(survives);
  }

  /** Applies the changes made by one call. */
  #change(calls, work = () => {}) {
    if (this.isCut) throw errorWithCode('EIO');
    const ops = calls.map(({ bytes, ...call }) => {
      const op = this.#nextOp++;
      this.#model.apply({ kind: 'begin', op, call, bytes });
      return op;
    });
    this.isCut = ++this.#changes >= this.cutAt;
    if (this.isCut) throw errorWithCode('EIO');
    work();
    for (const op of ops) this.#model.apply({ kind: 'end', op, failed: false });
    return ops[0];
  }
  #nextOp = 1;

  sync = {
    open: (path, flags) => {
      if (this.isCut) throw errorWithCode('EIO');
      const isNew = flags.startsWith('w');
      if (flags.startsWith('wx') && this.files.has(path)) throw errorWithCode('EEXIST');
      if (!isNew && !this.files.has(path)) throw errorWithCode('ENOENT');
      const make = () => isNew && this.files.set(path, new SparseBytes());
      const file = this.#change([{ does: 'open', path, flags }], make);
      this.#fds.set(file, { file, path, synced: flags.endsWith('ds') });
      return file;
    },
    read: (fd, into, position) => {
      if (this.isCut) throw errorWithCode('EIO');
      return this.files.get(this.#fds.get(fd).path).read(position, into.length).copy(into);
    },
    writev: (fd, buffers, position) => {
      const { file, path, synced } = this.#fds.get(fd);
      let at = position;
      const calls = buffers.map((buffer) => {
        const { length } = buffer;
        at += length;
        const bytes = isZero(buffer) ? undefined : Buffer.from(buffer);
        return { does: 'write', file, position: at - length, length, synced, bytes };
      });
      this.#change(calls, () => {
        for (const call of calls) this.files.get(path).write(call.position, call.length, call.bytes);
      });
    },
    datasync: (fd) => this.#change([{ does: 'datasync', file: this.#fds.get(fd).file }]),
    close: (fd) => this.#fds.delete(fd),
    rename: () => {
      throw new Error('PowerDisk does not implement rename');
    },
    unlink: (path) => this.#change([{ does: 'unlink', path }], () => this.files.delete(path)),
    syncDirectory: (path) => this.#change([{ does: 'syncDirectory', path }]),
  };

  fs = {
    open: async (path, flags) => {
      const fd = this.sync.open(path, flags);
      const file = () => this.files.get(path);
      return {
        read: async (into, at, length, position) => file().read(position, length).copy(into, at),
        write: async (bytes, position) => this.sync.writev(fd, [bytes], position),
        datasync: async () => this.sync.datasync(fd),
        truncate: async (length) =>
          void this.#change([{ does: 'truncate', file: fd, length }], () => file().truncate(length)),
        size: async () => file().size,
        close: async () => void this.sync.close(fd),
      };
    },
    readdir: async (path) =>
      [...this.files.keys()].filter((one) => dirname(one) === path).map((one) => one.slice(path.length + 1)),
    mkdir: async (path) => {
      this.#change([{ does: 'mkdir', path }]);
      this.sync.syncDirectory(dirname(path));
    },
    syncDirectory: async (path) => void this.sync.syncDirectory(path),
    worker: { module: new URL('./given-disk.ts', import.meta.url).href, options: this.sync },
  };
}
