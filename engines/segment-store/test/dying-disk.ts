import type { SyncFileSystem } from '@robustmq/core/internal/runtime';

/** A file system for the worker that exits the thread at write number `dieAt`. With 0, the thread fails to start. */
export async function createSyncFileSystem(options: {
  readonly under: { readonly module: string; readonly options: unknown };
  readonly dieAt: number;
}): Promise<SyncFileSystem> {
  if (options.dieAt === 0) throw new Error('the module is broken');
  const under = await import(options.under.module);
  const disk: SyncFileSystem = await under.createSyncFileSystem(options.under.options);
  let writes = 0;
  return {
    ...disk,
    writev: (fd, buffers, position) => {
      if (++writes === options.dieAt) process.exit(0);
      disk.writev(fd, buffers, position);
    },
  };
}
