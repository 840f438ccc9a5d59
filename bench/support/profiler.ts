/**
 * Preloaded into a node with `--import`. One SIGWINCH starts V8's profiler, and the next writes the profile to
 * `ROBUST_BENCH_PROFILES`.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector';
import { join } from 'node:path';
import { isMainThread } from 'node:worker_threads';

if (isMainThread) {
  const file = join(process.env.ROBUST_BENCH_PROFILES ?? '.', `${process.pid}`);
  const session = new Session();
  let isRunning = false;
  session.connect();
  session.post('Profiler.enable');
  process.on('SIGWINCH', () => {
    isRunning = !isRunning;
    session.post(isRunning ? 'Profiler.start' : 'Profiler.stop', (_error, answer) => {
      writeFileSync(`${file}.tmp`, JSON.stringify(answer));
      renameSync(`${file}.tmp`, file);
    });
  });
}
