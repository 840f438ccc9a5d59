import { monitorEventLoopDelay } from 'node:perf_hooks';
import { collectDefaultMetrics, Gauge, type Registry } from 'prom-client';

/** Each sample wakes the event loop. prom-client's default of 10 ms caused most wake-ups of an idle main thread. */
const SAMPLE_INTERVAL_MS = 100;
/** prom-client's lag includes its sampling interval. Existing alerts and dashboards expect that offset. */
const OFFSET_MS = 10;
/** prom-client's own monitor cannot be disabled, so it gets an interval that makes it harmless. */
const DAY_MS = 86_400_000;

/** Registers prom-client's default metrics, with event loop lag statistics that are sampled less often. */
export function registerProcessMetrics(registry: Registry): void {
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: DAY_MS });
  const delay = monitorEventLoopDelay({ resolution: SAMPLE_INTERVAL_MS });
  delay.enable();
  const lagSeconds = (ns: number): number => (Math.max(0, ns / 1e6 - SAMPLE_INTERVAL_MS) + OFFSET_MS) / 1000;
  const statistics: Readonly<Record<string, () => number>> = {
    min: () => lagSeconds(delay.min),
    max: () => lagSeconds(delay.max),
    mean: () => lagSeconds(delay.mean),
    stddev: () => delay.stddev / 1e9,
    p50: () => lagSeconds(delay.percentile(50)),
    p90: () => lagSeconds(delay.percentile(90)),
    p99: () => lagSeconds(delay.percentile(99)),
  };
  // the first gauge of a scrape updates all of them, and starts a new period
  const collect = (): void => {
    if (delay.count === 0) return;
    for (const { gauge, read } of gauges) gauge.set(read());
    delay.reset();
  };
  const gauges = Object.entries(statistics).map(([statistic, read], at) => {
    const name = `nodejs_eventloop_lag_${statistic}_seconds`;
    const help = `Event loop lag since the previous scrape (${statistic}), plus ${OFFSET_MS} ms`;
    registry.removeSingleMetric(name);
    return { read, gauge: new Gauge({ name, help, registers: [registry], ...(at === 0 && { collect }) }) };
  });
}
