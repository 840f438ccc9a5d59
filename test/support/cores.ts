import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { fitThreadsTo } from '@robustmq/core/internal/runtime';

/** Makes this process behave as on a machine with this many cores. @returns a function that undoes it */
export function pretendCores(cores: number): () => void {
  const real = os.availableParallelism;
  const use = (count: () => number): void => {
    os.availableParallelism = count;
    syncBuiltinESMExports();
  };
  use(() => cores);
  // an earlier test's node may have had a small memory total
  fitThreadsTo();
  return () => use(real);
}
