/**
 * Preloaded into each node under test. Each minute it forces a garbage collection, which V8 would not run for hours
 * under light load, and reports heap usage. SIGUSR2 writes a heap snapshot; compare two taken hours apart to see what
 * grows.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setFlagsFromString, writeHeapSnapshot } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';

if (isMainThread && process.argv[2] === 'start') {
  const folder = dirname(process.argv[process.argv.indexOf('--data') + 1]);
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  const look = () => {
    collect();
    // the first collection frees buffers on a background thread, and the second waits for that
    collect();
    const file = join(folder, 'memory.json');
    writeFileSync(`${file}.new`, JSON.stringify(process.memoryUsage()));
    renameSync(`${file}.new`, file);
  };
  setInterval(look, 60_000).unref();
  process.on('SIGUSR2', () => writeHeapSnapshot(join(folder, `${Date.now()}.heapsnapshot`)));
}
