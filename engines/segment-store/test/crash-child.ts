/**
 * Appends endlessly to several segments in the given directory, and prints each acknowledged offset to stdout. The test
 * kills it.
 */

import { nodeFileSystem, noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import { openSegmentStore } from '../src/index.ts';
import { batch } from './batches.ts';

const [dir = '', round = '0', scaleText = '1'] = process.argv.slice(2);
const scale = Number(scaleText);
const ctx = {
  instance: 'child',
  dir,
  config: {
    walFileBytes: 1 << 20,
    walFiles: 4,
    ringBytes: 1 << 19,
    checkpointBytes: 1 << 20,
    tailBytes: 1 << 20,
    directWriteBytes: 4096 * scale,
  },
  fs: nodeFileSystem,
  lock: lockDirectory,
  // time stands still, so that a store with large appends counts as busy on any machine
  clock: scale === 1 ? systemClock : { ...systemClock, monotonic: () => 0 },
  random: systemRandom,
  logger: silentLogger,
  metrics: noopMetrics,
  meta: new MemoryMeta(),
  health: () => {},
  signal: new AbortController().signal,
  node: 1,
  usage: () => {},
};
const engine = await openSegmentStore(ctx, { name: 'store', onGroup: () => {} });

for (let name = 0; name < 8; name++) void write(`s${round}-${name}`);

async function write(id: string): Promise<void> {
  const writer = await engine.create(id, { base: 0, epoch: 1, config: {}, state: Buffer.from(id) });
  for (let base = 0; ; base++) {
    await writer.ready(8192 * scale);
    await writer.append([batch(base, 50 + scale * ((base * 37 * scale) % 6000))], { base });
    process.stdout.write(`${id} ${base}\n`);
  }
}
