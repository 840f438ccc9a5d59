import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeFileSystem, noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import localFile from '../src/index.ts';

test('an instance reports its write groups and resource usage', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'local-file-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  const read = new Map<string, () => number>();
  const name = (metric: string, labels: unknown) => `${metric} ${JSON.stringify(labels)}`;
  const engine = await localFile.open({
    instance: 'hot',
    dir,
    config: { walFileBytes: 40 << 20, ringBytes: 20 << 20 },
    fs: nodeFileSystem,
    lock: lockDirectory,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    metrics: {
      ...noopMetrics,
      gauge: (metric, _, now, labels) => void read.set(name(metric, labels), now),
      counter: (metric, _, labels) => {
        const counter = { value: 0 };
        read.set(name(metric, labels), () => counter.value);
        return counter;
      },
    },
    meta: new MemoryMeta(),
    health: () => {},
    signal: new AbortController().signal,
    node: 1,
    usage: () => {},
  });
  const writer = await engine.create('a', { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) });
  await writer.seal();
  const now = Object.fromEntries([...read].map(([metric, value]) => [metric, value()]));
  expect(now).toEqual({
    'robust_local_file_wal_groups_total {"instance":"hot"}': expect.any(Number),
    'robust_direct_write_bytes_total {"instance":"hot"}': 0,
    'robust_local_file_wal_bytes {"instance":"hot"}': expect.any(Number),
    'robust_local_file_tail_bytes {"instance":"hot"}': 0,
    'robust_local_file_open_segments {"instance":"hot"}': 1,
    'robust_local_file_open_files {"instance":"hot"}': 0,
    'robust_memory_pool_limit_bytes {"pool":"engines.hot.log-buffer"}': 148 << 20,
    'robust_memory_pool_used_bytes {"pool":"engines.hot.log-buffer"}': 64 << 10,
  });
  expect(now['robust_local_file_wal_groups_total {"instance":"hot"}']).toBeGreaterThanOrEqual(1);
  await engine.close();
});
