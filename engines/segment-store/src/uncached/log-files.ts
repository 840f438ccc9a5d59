import { constants } from 'node:fs';
import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { alignedBuffer, isRefusal, openUncached } from './aligned.ts';

/** A larger group takes several writes, each with a sync. */
const STAGE_BYTES = 4 * 1024 * 1024;

/**
 * The real file system for the files of the write-ahead log, which are written in whole sectors with O_DSYNC. Each gets
 * a second descriptor with O_DIRECT. Where that is refused, the first one takes the writes.
 */
export function withoutPageCache(fs: SyncFileSystem): SyncFileSystem {
  const twins = new Map<number, number>();
  const stage = alignedBuffer(STAGE_BYTES);
  const closeTwin = (fd: number): void => {
    const twin = twins.get(fd);
    twins.delete(fd);
    if (twin !== undefined) fs.close(twin);
  };
  const writeStaged = (twin: number, buffers: readonly Uint8Array[], position: number): void => {
    let [at, filled] = [position, 0];
    const flush = (): void => {
      fs.writev(twin, [stage.subarray(0, filled)], at);
      at += filled;
      filled = 0;
    };
    for (const buffer of buffers)
      for (let done = 0; done < buffer.length;) {
        if (filled === stage.length) flush();
        const copied = stage.copy.call(buffer, stage, filled, done);
        filled += copied;
        done += copied;
      }
    flush();
  };
  return {
    ...fs,
    open(path, flags) {
      const fd = fs.open(path, flags);
      try {
        const twin = openUncached(path, constants.O_DSYNC);
        if (twin !== undefined) twins.set(fd, twin);
        return fd;
      } catch (error) {
        fs.close(fd);
        throw error;
      }
    },
    writev(fd, buffers, position) {
      const twin = twins.get(fd);
      try {
        if (twin !== undefined) return writeStaged(twin, buffers, position);
      } catch (error) {
        if (!isRefusal(error)) throw error;
        closeTwin(fd);
      }
      fs.writev(fd, buffers, position);
    },
    close(fd) {
      try {
        closeTwin(fd);
      } finally {
        fs.close(fd);
      }
    },
  };
}
