import { registerHooks } from 'node:module';

const STORE = new URL('../../', import.meta.url).href;

/** Loads `IoErrorWorld` with its own copy of the segment store, whose write-ahead log has no thread. */
export async function loadIoErrorWorld() {
  const hooks = registerHooks({
    resolve: (specifier, context, next) => {
      const found = next(specifier, context);
      if (!found.url.startsWith(STORE)) return found;
      const url = found.url.split('?')[0].replace('src/wal/wal-worker.ts', 'test/inline-wal-worker.ts');
      return { ...found, url: `${url}?inline` };
    },
  });
  try {
    return (await import('./world.ts')).IoErrorWorld;
  } finally {
    hooks.deregister();
  }
}
