import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/**
 * Copies a package's source into a folder next to it, applies `changes` to the copy, and imports `file` from it. Passes
 * the module and the copy's folder to `use`.
 */
export async function withBrokenCopy(folder, { name, changes }, file, use) {
  const dir = await mkdtemp(join(folder, '.mutant-'));
  try {
    await cp(join(folder, 'src'), join(dir, 'src'), { recursive: true });
    await symlink(join(folder, 'package.json'), join(dir, 'package.json'));
    for (const { file: broken, from, to } of changes) {
      const path = join(dir, 'src', broken);
      const source = await readFile(path, 'utf8');
      if (source.split(from).length !== 2)
        throw new Error(`${name}: the line to mutate does not occur exactly once in ${broken}: ${from}`);
      await writeFile(
        path,
        source.replace(from, () => to),
      );
    }
    return await use(await import(pathToFileURL(join(dir, 'src', file)).href), dir);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}
