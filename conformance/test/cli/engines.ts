import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface TempFolder extends AsyncDisposable {
  readonly dir: string;
  write(name: string, text: string): Promise<void>;
}

const MODULES = fileURLToPath(new URL('../../../node_modules', import.meta.url));

/**
 * Creates a folder outside the repository whose node_modules links to the repository's. With `installed`, node_modules
 * is a real folder that links only to `@robustmq`, so a test can add packages to it.
 */
export async function emptyFolder(installed?: 'installed'): Promise<TempFolder> {
  const dir = await mkdtemp(join(tmpdir(), 'robust-cli-'));
  const modules = join(dir, 'node_modules');
  if (installed === undefined) await symlink(MODULES, modules);
  else {
    await mkdir(modules);
    await symlink(join(MODULES, '@robustmq'), join(modules, '@robustmq'));
  }
  return {
    dir,
    write: (name, text) => writeFile(join(dir, name), text),
    [Symbol.asyncDispose]: () => rm(dir, { recursive: true }),
  };
}

/** Returns the source of a module that exports the memory engine with `changes` applied. */
export function modifiedEngineSource(changes: string, open = ''): string {
  return `
import memory from '@robustmq/engine-memory';
export default {
  ...memory,
  name: 'changed',
  ${changes}
  ${open === '' ? '' : `open: async (ctx) => { const engine = await memory.open(ctx); ${open} return engine; },`}
};
`;
}
