import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { advanceUntil } from '../advance-until.ts';
import { Nodes } from './nodes.ts';

test.each([
  ['changed', 'shard/', (storage, name) => storage.alterTopic(name, { retention: { ms: 5000 } })],
  ['deleted', 'chain/', (storage, name) => storage.deleteTopic(name)],
])('a stop does not wait until all %s topics have been scanned', async (_, prefix, change) => {
  const [clock, nodes] = [new VirtualClock(), new Nodes()];
  const run = (work) => advanceUntil(clock, work, 5);
  onTestFinished(() => run(nodes.close()));
  const { storage } = await run(nodes.start(1, { clock, tuning: { maintenanceIntervalMs: 30_000 } }));
  const names = Array.from({ length: 30 }, (_, at) => `t${at}`);
  for (const name of names) await run(storage.createTopic(name));
  const list = nodes.meta.list.bind(nodes.meta);
  let slowReads = 0;
  nodes.meta.list = async (options) => {
    if (options.prefix.startsWith(prefix)) {
      await new Promise((resolve) => clock.timer(200, resolve));
      if (options.prefix !== prefix) slowReads++;
    }
    return list(options);
  };
  await run(Promise.all(names.map((name) => change(storage, name))));
  await run(new Promise((resolve) => clock.timer(1000, resolve)));
  expect(slowReads).toBeGreaterThan(0);
  slowReads = 0;
  await run(storage.drain());
  expect(slowReads).toBeLessThan(4);
});
