import { lstat, readdir, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { nodeFileSystem, RobustError } from '@robustmq/core';
import type { Config } from '@robustmq/core/config';
import { errorMessage } from '@robustmq/core/internal';
import { hasFiles } from './data-directory.ts';

/**
 * Moves the data of the replaced member `id` into a folder of its data directory, and deletes nothing. `raft` moves
 * last, so that the next start continues after a crash.
 * @returns the folder
 * @throws MEMBER_REMOVED if some of the data is on another volume
 */
export async function setAside({ data, engines }: Pick<Config, 'data' | 'engines'>, id: number): Promise<string> {
  const target = join(data, `replaced-node-${id}`);
  try {
    for (const { config } of engines)
      if (typeof config.dir === 'string' && (await hasFiles(config.dir)))
        throw new Error(`an engine has its own directory, ${config.dir}`);
    const present = await readdir(data);
    const instances = present.includes('engines') ? await readdir(join(data, 'engines')) : [];
    const names = [
      ...instances.map((instance) => join('engines', instance)),
      ...['MARKER', 'CLUSTER', 'raft'].filter((name) => present.includes(name)),
    ];
    await nodeFileSystem.mkdir(join(target, 'engines'));
    const { dev } = await lstat(target);
    for (const name of names) {
      const entry = await lstat(join(data, name));
      // moving a link would put the new node's records on the wrong volume
      if (entry.isSymbolicLink() || (entry.isDirectory() && entry.dev !== dev))
        throw new Error(`${name} is a link or a mount point`);
    }
    for (const name of names) {
      await rename(join(data, name), join(target, name));
      for (const root of [target, data]) await nodeFileSystem.syncDirectory(dirname(join(root, name)));
    }
    return target;
  } catch (cause) {
    throw new RobustError(
      'MEMBER_REMOVED',
      `node ${id} was replaced while its volume was missing, and cannot set its data aside: ${errorMessage(cause)}`,
      { hint: `Move the contents of ${data} and of its engines' directories elsewhere, then start it again`, cause },
    );
  }
}
