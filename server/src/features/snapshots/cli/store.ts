import { resolve } from 'node:path';
import { type BlobStore, RobustError } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { folderOf, foldersIn, lastSnapshot, type SnapshotFolder } from '@robustmq/core/internal/snapshot';
import { type Call, CONFIG_FLAGS, type Flag, JSON_FLAG } from '../../../cli/command.ts';
import { configure } from '../../../cli/configure.ts';
import { keepAlive } from '../../../cli/keep-alive.ts';
import { SYSTEM_DEPENDENCIES } from '../../../cli/system-dependencies.ts';
import { withSnapshotStore } from '../open-store.ts';

/** Flags of the commands that use the store directly, without a running node. */
export const STORE_FLAGS: Readonly<Record<string, Flag>> = {
  ...CONFIG_FLAGS,
  dir: { value: 'DIR', help: 'Snapshot directory (default: the configured location)' },
  cluster: { value: 'ID', help: 'The cluster that owns the snapshots, if the store holds several' },
  json: JSON_FLAG,
};

export function withSnapshot<T>(call: Call, run: (folder: SnapshotFolder, name: string) => Promise<T>): Promise<T> {
  const [name = ''] = call.operands;
  return withStore(call, async (store) => run(await folderOf(store, name, call.flags.get('cluster')), name));
}

export async function withStore<T>(call: Call, run: (store: BlobStore, config: Config) => Promise<T>): Promise<T> {
  const { flags, io } = call;
  const config = await configure(call);
  const dir = flags.get('dir');
  const storeConfig = dir === undefined ? config : { ...config, snapshots: { dir: resolve(io.cwd, dir) } };
  return interruptible(call, () =>
    keepAlive(() =>
      withSnapshotStore(storeConfig, { ...SYSTEM_DEPENDENCIES, signal: io.signal }, (store) => run(store, config)),
    ),
  );
}

/** The name of a cluster's newest readable snapshot, if the configured store is reachable and has one. */
export function findSnapshot({ io }: Call, config: Config, cluster: string): Promise<string | undefined> {
  const find = async (store: BlobStore): Promise<string | undefined> => {
    const [folder] = await foldersIn(store, cluster);
    return folder && (await lastSnapshot(folder))?.name;
  };
  return withSnapshotStore(config, { ...SYSTEM_DEPENDENCIES, signal: io.signal }, find).catch(() => undefined);
}

/** Reports any error after Control-C as ABORTED: an interrupt can surface in many ways, and none of them is a bug. */
export async function interruptible<T>({ io }: Call, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (cause) {
    if (!io.signal.aborted) throw cause;
    throw new RobustError('ABORTED', 'the command was interrupted', { hint: 'Run it again to continue', cause });
  }
}
