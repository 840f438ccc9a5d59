import { systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { PrometheusMetrics } from '../../src/metrics/prometheus.ts';
import { recordingLogger } from '../support/node-fixture.ts';

const BOARD = 'the broker board';

const samplesOf = async (metrics: PrometheusMetrics): Promise<string[]> =>
  (await metrics.text()).split('\n').filter((line) => line.startsWith('robust_'));

const OTHERS: Record<string, (metrics: PrometheusMetrics) => void> = {
  'another type': (metrics) => {
    metrics.counter('robust_x', 'Built in').value = 1;
  },
  'the same labels': (metrics) => metrics.gauge('robust_x', 'Built in', () => 1),
  'the same labels and help': (metrics) => metrics.gauge('robust_x', 'Own', () => 1),
  'changing series': (metrics) => metrics.gauges('robust_x', 'Built in', async () => [{ value: 1, labels: {} }]),
  'the same labels, of another plug-in': (metrics) =>
    metrics.of('the engine vault').gauge('robust_x', 'Vault', () => 1),
};

test.each(Object.keys(OTHERS).flatMap((name) => [true, false].map((isFirst) => [name, isFirst] as const)))(
  "a plug-in's metric clashes with one that has %s, and only the first is exported (the plug-in is first: %s)",
  async (name, isFirst) => {
    const logger = recordingLogger();
    const metrics = new PrometheusMetrics(systemClock, logger);
    const steps = [() => metrics.of(BOARD).gauge('robust_x', 'Own', () => 2), () => OTHERS[name]?.(metrics)];
    for (const step of isFirst ? steps : steps.reverse()) step();
    expect(() => metrics.refuseClashes([BOARD])).toThrow(/the metric robust_x .*the broker board/);
    expect(await samplesOf(metrics)).toEqual([isFirst ? 'robust_x 2' : 'robust_x 1']);
    expect(logger.lines).toEqual([expect.stringContaining('the metric robust_x')]);
  },
);

test('a plug-in shares a family with other labels, and a series that the same library registers', async () => {
  const metrics = new PrometheusMetrics();
  metrics.counter('robust_x', 'Shared', { instance: 'a' }).value += 1;
  metrics.of(BOARD).counter('robust_x', 'Shared', { instance: 'a' }).value += 1;
  metrics.of(BOARD).counter('robust_x', 'Own', { instance: 'b' }).value += 5;
  expect(() => metrics.refuseClashes([BOARD])).not.toThrow();
  expect(await samplesOf(metrics)).toEqual(['robust_x{instance="a"} 2', 'robust_x{instance="b"} 5']);
});

test('an instance that is opened again replaces its own gauge', async () => {
  const metrics = new PrometheusMetrics();
  for (const value of [1, 2]) metrics.of(BOARD).gauge('robust_x', 'Own', () => value);
  expect(() => metrics.refuseClashes([BOARD])).not.toThrow();
  expect(await samplesOf(metrics)).toEqual(['robust_x 2']);
});

test.each([
  ['robust_my-board', {}],
  ['robust_board', { 'queue name': 'a' }],
])('a metric with an invalid name is refused, and the page stays valid: %s %j', async (name, labels) => {
  const metrics = new PrometheusMetrics();
  metrics.of(BOARD).counter(name, 'Own', labels).value++;
  expect(() => metrics.refuseClashes([BOARD])).toThrow(/of the broker board uses the invalid name/);
  expect(await samplesOf(metrics)).toEqual([]);
});

test('the clash of an engine that is not in the configuration does not stop the start', () => {
  const metrics = new PrometheusMetrics();
  metrics.gauge('robust_x', 'Built in', () => 1);
  metrics.of('the engine vault').counter('robust_x', 'Own');
  expect(() => metrics.refuseClashes([undefined, BOARD])).not.toThrow();
  expect(() => metrics.refuseClashes(['the engine vault'])).toThrow('robust_x');
});
