import { flushCompileCache } from 'node:module';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Config } from '@robustmq/core/internal/config';
import { limitHeapGrowth } from '../memory/heap-growth.ts';
import { MemoryPlan } from '../memory/memory-plan.ts';

/**
 * Called once when the node is ready. Writes the compile cache so that the next start is fast, and frees the garbage
 * left by module loading (about 15 MB when measured), which V8 would otherwise keep until load forces a collection.
 */
export function settleMemory(config: Config, stopped: AbortSignal): void {
  flushCompileCache();
  setFlagsFromString('--expose-gc');
  const collect: unknown = runInNewContext('gc');
  if (typeof collect !== 'function') return;
  collect({ type: 'major', execution: 'sync', flavor: 'last-resort' });
  const { totalBytes } = new MemoryPlan(config);
  if (totalBytes !== undefined) limitHeapGrowth(totalBytes, (type) => collect({ type, execution: 'sync' }), stopped);
}
