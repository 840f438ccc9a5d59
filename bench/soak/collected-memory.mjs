/**
 * Preloaded into each node under test. Each minute, every thread forces a garbage collection, which V8 would not run
 * for hours under light load. Those with an event loop also report their heap usage. SIGUSR2 writes a heap snapshot of
 * the main thread; compare two taken hours apart to see what grows.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setFlagsFromString, writeHeapSnapshot } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { getEnvironmentData, isMainThread, setEnvironmentData, threadName } from 'node:worker_threads';

const INTERVAL_MS = 60_000;

if (isMainThread && process.argv[2] === 'start') {
  setEnvironmentData('soak', join(dirname(process.argv[process.argv.indexOf('--data') + 1]), 'memory'));
  setFlagsFromString('--expose-gc');
  process.on('SIGUSR2', () => writeHeapSnapshot(join(dirname(folder), `${Date.now()}.heapsnapshot`)));
}
const folder = getEnvironmentData('soak');
if (folder !== undefined) {
  const collect = runInNewContext('gc');
  setInterval(report, INTERVAL_MS, collect).unref();
  collectBeforeWaits(collect);
}

/** For the write-ahead log's thread, which never returns to its event loop. */
function collectBeforeWaits(collect) {
  const { wait } = Atomics;
  let collectedAt = performance.now();
  Atomics.wait = (...args) => {
    if (performance.now() - collectedAt > INTERVAL_MS) {
      collectedAt = performance.now();
      collect();
    }
    return wait(...args);
  };
}

function report(collect) {
  collect();
  // the first collection frees buffers on a background thread, and the second waits for that
  collect();
  mkdirSync(folder, { recursive: true });
  const file = join(folder, `${threadName || 'main'}.json`);
  writeFileSync(`${file}.new`, JSON.stringify(process.memoryUsage()));
  renameSync(`${file}.new`, file);
}
