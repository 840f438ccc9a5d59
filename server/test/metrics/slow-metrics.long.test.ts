import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { addMetaMetrics } from '../../src/features/cluster/metrics.ts';
import { addStoredMetrics } from '../../src/features/cost/metrics.ts';
import { addGroupLag } from '../../src/features/groups/metrics.ts';
import { addQueueMetrics } from '../../src/features/queues/metrics.ts';
import { PrometheusMetrics } from '../../src/metrics/prometheus.ts';
import { addDiskUsageMetric } from '../../src/node/engine-facts.ts';

const never = () => new Promise(() => {});

// only the long tier isolates its files, which a module mock needs
vi.mock('node:fs/promises', async (original) => ({
  ...(await original()),
  statfs: async (dir) => (dir === 'hung' ? never() : { blocks: 4, bfree: 3, bavail: 3, bsize: 4096 }),
}));

test('sources that all hang delay a scrape by 5 s in total, and a healthy disk is still reported', async () => {
  const clock = new VirtualClock();
  const metrics = new PrometheusMetrics(clock);
  const definition = { name: 'journal', capabilities: {} };
  const source = 'first-party';
  const engines = [];
  addDiskUsageMetric(metrics, engines, clock);
  for (const name of ['hung', 'healthy']) engines.push({ name, dir: name, config: {}, definition, source });
  addQueueMetrics(metrics, { sample: never }, clock);
  addMetaMetrics(metrics, { member: () => ({ status: never }), clock });
  addStoredMetrics(metrics, { storage: () => ({ placement: { storedOnOwnShards: never } }), clock });
  const answered = vi.fn();
  void metrics.text().then(answered);
  await clock.advance(5000);
  expect(answered).toHaveBeenCalledOnce();
  expect(answered.mock.calls[0][0].match(/^robust_disk.*/gm)).toEqual([
    'robust_disk_used_ratio{instance="healthy"} 0.25',
  ]);
});

test('a group coordinator that hangs delays one scrape, and its lag is reported for a minute', async () => {
  const clock = new VirtualClock();
  const metrics = new PrometheusMetrics(clock);
  let [offset, reads, answered] = [3, 0, Promise.resolve()];
  const groups = {
    async *committed() {
      reads++;
      await answered;
      yield { group: 'g', positions: [{ topic: 't', shard: 0, offset }] };
    },
  };
  const storage = {
    topic: () => ({ id: '1', shards: 1 }),
    offsetsInMemory: () => ({ logStart: 0, committed: 10 }),
  };
  const reports = { others: async () => ({ answers: [] }) };
  addGroupLag(metrics, { groups: () => groups, storage: () => storage, reports, clock, logger: silentLogger });
  const lag = async () => /^robust_group_lag_records\S+ (\d+)/m.exec(await metrics.text())?.[1];
  expect(await lag()).toBe('7');

  const hang = Promise.withResolvers();
  [offset, answered] = [8, hang.promise];
  const delayed = lag();
  await clock.advance(4000);
  expect([await delayed, await lag()]).toEqual(['7', '7']);
  await clock.advance(60_000);
  expect([await lag(), reads]).toEqual([undefined, 2]);

  hang.resolve();
  await clock.advance(1);
  expect(await lag()).toBe('2');
});
