/**
 * Loaded into the node that is watched: says each minute what its heap holds once it is collected, which at a low rate
 * V8 would not do for hours. SIGUSR2 writes a heap snapshot: two of them, hours apart, show what grows.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setFlagsFromString, writeHeapSnapshot } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';

const folder = process.env.SOAK_FOLDER;
if (isMainThread && folder !== undefined && process.argv[2] === 'start') {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  const look = () => {
    collect();
    // the first leaves buffers to a thread, for which the second waits
    collect();
    const file = join(folder, 'memory.json');
    writeFileSync(`${file}.new`, JSON.stringify(process.memoryUsage()));
    renameSync(`${file}.new`, file);
  };
  setInterval(look, 60_000).unref();
  process.on('SIGUSR2', () => writeHeapSnapshot(join(folder, `${Date.now()}.heapsnapshot`)));
}
