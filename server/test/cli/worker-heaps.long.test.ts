import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';

/** When the command has finished, a worker passes 300 MB through a small cache, as the Raft log does. */
const PRELOAD = `
const { Worker, isMainThread, parentPort } = require('node:worker_threads');
const exit = process.exit;
if (isMainThread)
  process.exit = () => new Worker(__filename, { execArgv: [] }).on('message', (mb) => {
    process.stdout.write(' ' + mb, () => exit());
  });
else {
  const cache = [];
  let peak = 0;
  for (let count = 0; count < 40_000; count++) {
    cache[count % 3000] = new Array(1000).fill(count);
    if (count % 100 > 0) continue;
    const old = require('node:v8').getHeapSpaceStatistics().find((space) => space.space_name === 'old_space');
    peak = Math.max(peak, old.space_used_size);
  }
  parentPort.postMessage(peak / 2 ** 20);
}`;

test("a worker thread collects its garbage before it reaches the main thread's threshold", async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-heaps-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, 'preload.cjs'), PRELOAD);
  const env = { ...process.env, NODE_OPTIONS: '--require ./preload.cjs' };
  const launcher = join(import.meta.dirname, '../../../bin/robust-server');
  const { stdout } = await promisify(execFile)(launcher, ['start', '--help'], { env, cwd: folder });
  expect(Number(stdout.split(' ').at(-1))).toBeLessThan(90);
});
