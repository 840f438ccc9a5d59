import { Registry } from 'prom-client';
import { expect, it, vi } from 'vitest';
import { registerProcessMetrics } from '../src/metrics/process-metrics.ts';

const { monitor } = vi.hoisted(() => ({ monitor: vi.fn() }));
vi.mock('node:perf_hooks', () => ({ monitorEventLoopDelay: monitor }));

it('samples event loop lag ten times a second, and reports it as if sampled every 10 ms', async () => {
  const delay = { count: 9, min: 100e6, max: 400e6, mean: 110e6, stddev: 0, percentile: () => 150e6 };
  const reset = vi.fn();
  monitor.mockReturnValue({ ...delay, enable: () => {}, reset });
  const registry = new Registry();
  registerProcessMetrics(registry);
  expect(monitor.mock.calls).toEqual([[{ resolution: 100 }]]);
  const lines = (await registry.metrics()).split('\n');
  for (const line of ['min_seconds 0.01', 'max_seconds 0.31', 'p99_seconds 0.06'])
    expect(lines).toContain(`nodejs_eventloop_lag_${line}`);
  expect(reset).toHaveBeenCalledOnce();
});
