import { registerHooks } from 'node:module';
import { basename } from 'node:path';
import { LevelWrites } from '@robustmq/core/internal/runtime';

const META = new URL('../../../', import.meta.url).href;
const MEMORY_LEVEL = new URL('./memory-level.ts', import.meta.url).href;

/**
 * Loads `MetaWorld` with every import of `level` redirected to an in-memory database.
 * @param copy a folder next to `src` with a mutated copy of the source to run instead
 */
export async function loadMetaWorld(copy = '') {
  // that database has no directory to sync
  LevelWrites.prototype.run = async (write) => void (await write());
  const hooks = registerHooks({
    resolve: (specifier, context, next) => {
      const found =
        specifier === 'level' ? { url: MEMORY_LEVEL, format: 'module-typescript' } : next(specifier, context);
      if (!found.url.startsWith(META) || found.url.includes('/node_modules/')) return { ...found, shortCircuit: true };
      const url = copy === '' ? found.url : found.url.replace(`${META}src/`, `${META}${basename(copy)}/src/`);
      // the query string makes each copy load as a separate set of modules
      return { ...found, url: `${url.split('?')[0]}?world=${basename(copy)}`, shortCircuit: true };
    },
  });
  try {
    return (await import('./meta-world.ts')).MetaWorld;
  } finally {
    hooks.deregister();
  }
}
