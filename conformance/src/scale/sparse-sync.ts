import { fstatSync } from 'node:fs';
import type { FileSystem } from '@robustmq/core';
import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { partsToWrite } from './holes.ts';

/** The part of {@link sparseFileSystem} that runs in a worker thread. */
export async function createSyncFileSystem({ module, options }: FileSystem['worker']): Promise<SyncFileSystem> {
  const { createSyncFileSystem: create }: { createSyncFileSystem: typeof createSyncFileSystem } = await import(module);
  const under = await create(options as FileSystem['worker']); // the wrapped file system's own options
  return {
    ...under,
    writev: (fd, buffers, position) => {
      const { size } = fstatSync(fd);
      let at = position;
      for (const buffer of buffers) {
        for (const { from, to } of partsToWrite(buffer, at, size))
          under.writev(fd, [buffer.subarray(from, to)], at + from);
        at += buffer.length;
      }
    },
  };
}
