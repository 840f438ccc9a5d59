import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { addGroupLag } from '../src/metrics/group-lag.ts';
import { PrometheusMetrics } from '../src/metrics/prometheus.ts';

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
