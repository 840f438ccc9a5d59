import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { History } from '../../../src/features/dashboard/history.ts';
import { PrometheusMetrics } from '../../../src/metrics/prometheus.ts';

test('sampling continues while the process has no free file descriptor', async () => {
  const clock = new VirtualClock();
  const { points } = new History(new PrometheusMetrics(clock, silentLogger), clock);
  const rss = vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => {
    throw new Error('EMFILE: too many open files, uv_resident_set_memory');
  });
  onTestFinished(() => rss.mockRestore());
  rss.mockReturnValueOnce(7);
  await clock.advance(15_000);
  expect(points.map(({ residentBytes }) => residentBytes)).toEqual([7, 7, 7]);
});
