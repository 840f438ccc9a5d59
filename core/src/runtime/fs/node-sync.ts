import * as fs from 'node:fs';
import type { SyncFileSystem } from '../world.ts';

/**
 * The real file system for a worker thread: every call blocks until the kernel has answered.
 * @param options tests pass another `platform`
 */
export function createSyncFileSystem(options?: { readonly platform?: NodeJS.Platform }): SyncFileSystem {
  const direct = directFileSystem();
  return (options?.platform ?? process.platform) === 'darwin' ? syncAfterWrites(direct) : direct;
}

/**
 * Replaces O_DSYNC by a sync after each write. On macOS an O_DSYNC write may stay in the drive's cache; only
 * F_FULLFSYNC flushes that, and libuv uses it for `fsync` and `fdatasync` there.
 */
function syncAfterWrites(direct: SyncFileSystem): SyncFileSystem {
  const durable = new Set<number>();
  return {
    ...direct,
    open: (path, flags) => {
      if (flags !== 'r+ds' && flags !== 'wx+ds') return direct.open(path, flags);
      const fd = direct.open(path, flags === 'r+ds' ? 'r+' : 'wx+');
      durable.add(fd);
      return fd;
    },
    writev: (fd, buffers, position) => {
      direct.writev(fd, buffers, position);
      if (durable.has(fd)) direct.datasync(fd);
    },
    close: (fd) => {
      durable.delete(fd);
      direct.close(fd);
    },
  };
}

function directFileSystem(): SyncFileSystem {
  return {
    open: (path, flags) => fs.openSync(path, FLAGS[flags], 0o600),
    read: (fd, into, position) => {
      let done = 0;
      while (done < into.length) {
        const count = fs.readSync(fd, into, done, into.length - done, position + done);
        if (count === 0) break;
        done += count;
      }
      return done;
    },
    writev: (fd, buffers, position) => {
      let total = 0;
      for (const buffer of buffers) total += buffer.length;
      const written = fs.writevSync(fd, buffers, position);
      if (written < total) writeRest(fd, buffers, position, written);
    },
    datasync: (fd) => fs.fdatasyncSync(fd),
    close: (fd) => fs.closeSync(fd),
    rename: (from, to) => fs.renameSync(from, to),
    unlink: (path) => fs.unlinkSync(path),
    syncDirectory: (path) => {
      const fd = fs.openSync(path, 'r');
      try {
        fs.fsyncSync(fd);
      } finally {
        fs.closeSync(fd);
      }
    },
  };
}

const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL, O_DSYNC } = fs.constants;

const FLAGS: Readonly<Record<Parameters<SyncFileSystem['open']>[1], number>> = {
  r: O_RDONLY,
  'r+': O_RDWR,
  'wx+': O_RDWR | O_CREAT | O_EXCL,
  'r+ds': O_RDWR | O_DSYNC,
  'wx+ds': O_RDWR | O_CREAT | O_EXCL | O_DSYNC,
};

/**
 * Finishes a short write, which is rare (a signal, a full disk). The next call either continues or throws the reason.
 */
function writeRest(fd: number, buffers: readonly Uint8Array[], position: number, skip: number): void {
  let at = 0;
  for (const buffer of buffers) {
    let done = Math.min(buffer.length, Math.max(0, skip - at));
    while (done < buffer.length) done += fs.writeSync(fd, buffer, done, buffer.length - done, position + at + done);
    at += buffer.length;
  }
}
