import { flushCompileCache } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Called once when the node is ready. Writes the compile cache so that the next start is fast, and frees the garbage
 * left by module loading (about 15 MB when measured), which V8 would otherwise keep until load forces a collection.
 */
export function settleMemory(): void {
  flushCompileCache();
  setFlagsFromString('--expose-gc');
  const collect: unknown = runInNewContext('gc');
  if (typeof collect === 'function') collect({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}
