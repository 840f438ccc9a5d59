import { setFlagsFromString } from 'node:v8';

const FLAG = '--initial-old-space-size';
const WORKER_MB = 32;

/**
 * The launcher lets the main thread use 224 MB before a full garbage collection. V8's flags apply to the whole
 * process, so each worker thread would hold that much garbage too. A thread reads this flag only when it starts.
 *
 * Call this before loading the node's modules: cached code is valid only under the flags that it was compiled with.
 */
export function keepWorkerHeapsSmall(): void {
  if (process.execArgv.some((flag) => flag.startsWith(FLAG))) setFlagsFromString(`${FLAG}=${WORKER_MB}`);
}
