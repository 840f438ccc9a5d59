import { readdir, readlink, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { ItemProcess, Site } from './item-process.ts';

const MAX_FILES = 500;

/** The sizes of the files that a store may write to: those that it has open, in its directory or in its settings. */
export async function fileSizes({ target }: Site, { pid }: ItemProcess): Promise<Map<string, number>> {
  const open = await Promise.all((await entriesOf(`/proc/${pid}/fd`)).map((fd) => readlink(fd).catch(() => '')));
  const paths = [target.dir, ...Object.values(Object(target.config)), ...open]
    .filter((path): path is string => typeof path === 'string' && /^\.{0,2}\/./.test(path))
    .map((path) => resolve(path));
  const sizes = new Map<string, number>();
  for (const path of paths) {
    const found = await stat(path).catch(() => undefined);
    if (found?.isFile()) sizes.set(path, found.size);
    else if (found?.isDirectory() && paths.length < MAX_FILES) paths.push(...(await entriesOf(path)));
  }
  return sizes;
}

export async function entriesOf(dir: string): Promise<string[]> {
  return (await readdir(dir).catch(() => [])).slice(0, MAX_FILES).map((name) => join(dir, name));
}
