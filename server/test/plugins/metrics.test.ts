import { systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { PrometheusMetrics } from '../../src/metrics/prometheus.ts';
import { recordingLogger } from '../support/node-fixture.ts';

const samplesOf = async (metrics: PrometheusMetrics): Promise<string[]> =>
  (await metrics.text()).split('\n').filter((line) => line.startsWith('robust_'));

const BUILT_INS: Record<string, (metrics: PrometheusMetrics) => void> = {
  'another type': (metrics) => {
    metrics.counter('robust_x', 'Built in').value = 1;
  },
  'the same labels': (metrics) => metrics.gauge('robust_x', 'Built in', () => 1),
  'changing series': (metrics) => metrics.gauges('robust_x', 'Built in', async () => [{ value: 1, labels: {} }]),
};

test.each(Object.keys(BUILT_INS).flatMap((name) => [true, false].map((isFirst) => [name, isFirst] as const)))(
  'a plug-in keeps the name of a built-in metric with %s (registered first: %s)',
  async (name, isFirst) => {
    const logger = recordingLogger();
    const metrics = new PrometheusMetrics(systemClock, logger);
    const steps = [() => metrics.forPlugIn().gauge('robust_x', 'Own', () => 2), () => BUILT_INS[name]?.(metrics)];
    for (const step of isFirst ? steps : steps.reverse()) step();
    expect(await samplesOf(metrics)).toEqual(['robust_x 2', 'robust_builtin_x 1']);
    expect(logger.lines).toEqual([expect.stringContaining('robust_builtin_x')]);
  },
);

test('a plug-in shares a family with other labels, and a series that the same library registers', async () => {
  const metrics = new PrometheusMetrics();
  metrics.counter('robust_x', 'Shared', { instance: 'a' }).value += 1;
  metrics.forPlugIn().counter('robust_x', 'Shared', { instance: 'a' }).value += 1;
  metrics.forPlugIn().counter('robust_x', 'Own', { instance: 'b' }).value += 5;
  expect(await samplesOf(metrics)).toEqual(['robust_x{instance="a"} 2', 'robust_x{instance="b"} 5']);
});
