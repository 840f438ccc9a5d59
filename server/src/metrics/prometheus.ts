import { type Clock, type Counter, type Histogram, type Metrics, Pace, systemClock } from '@robustmq/core';
import { collectDefaultMetrics, type Metric, Registry } from 'prom-client';

type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly value: number;
  readonly labels: Labels;
  readonly metricName?: string;
}

/** How long a scrape runs before yielding to the event loop: some families visit every shard. */
const TIME_SLICE_MS = 2;

/**
 * Implements core's metrics on prom-client's exposition. Hot paths update plain fields, which prom-client reads only on
 * scrape.
 */
export class PrometheusMetrics implements Metrics {
  readonly #registry = new Registry();
  readonly #families = new Map<string, Family>();
  readonly #refreshes: (() => Promise<void>)[] = [];
  readonly #clock: Clock;

  constructor(clock: Clock = systemClock) {
    this.#clock = clock;
  }

  /** Adds the process metrics: memory, CPU, garbage collection, event loop lag. */
  addProcessMetrics(): void {
    collectDefaultMetrics({ register: this.#registry });
  }

  counter(name: string, help: string, labels: Labels = {}): Counter {
    return this.#series(name, help, 'counter', labels, () => new CounterSeries());
  }

  gauge(name: string, help: string, read: () => number, labels: Labels = {}): void {
    this.#series(name, help, 'gauge', labels, () => new GaugeSeries(read)).read = read;
  }

  /** Registers a gauge whose series come and go. `read` returns all current series on each scrape. */
  gauges(name: string, help: string, read: () => Promise<readonly Sample[]>): void {
    this.#addChanging(name, help, 'gauge', read);
  }

  /** Like {@link gauges}, for counters. */
  counters(name: string, help: string, read: () => Promise<readonly Sample[]>): void {
    this.#addChanging(name, help, 'counter', read);
  }

  histogram(name: string, help: string, buckets: readonly number[], labels: Labels = {}): Histogram {
    return this.#series(name, help, 'histogram', labels, () => new HistogramSeries(buckets));
  }

  /** Sums a counter or gauge by the values of one label. Series without that label are summed under `''`. */
  sums(name: string, label = ''): Map<string, number> {
    const sums = new Map<string, number>();
    for (const { labels, series } of this.#families.get(name)?.series.values() ?? []) {
      const key = labels[label] ?? '';
      for (const { value } of series.samples(name, labels)) sums.set(key, (sums.get(key) ?? 0) + value);
    }
    return sums;
  }

  names(): string[] {
    return [...this.#families.keys()];
  }

  /** Runs `refresh` at the start of each scrape, concurrently with the others, so that their waits do not add up. */
  beforeScrape(refresh: () => Promise<void>): void {
    this.#refreshes.push(refresh);
  }

  /** Renders one family at a time, in registration order. */
  async text(): Promise<string> {
    await Promise.all(this.#refreshes.map((refresh) => refresh()));
    const pace = new Pace(this.#clock, TIME_SLICE_MS);
    const families: string[] = [];
    for (const { name } of this.#registry.getMetricsAsArray()) {
      families.push(await this.#registry.getSingleMetricAsString(name));
      await pace.turn();
    }
    return `${families.join('\n\n')}\n`;
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  #addChanging(name: string, help: string, type: Family['type'], read: () => Promise<readonly Sample[]>): void {
    // prom-client uses only name, help, type and get() of a registered metric
    const family = { name, help, type, get: async () => ({ name, help, type, values: await read() }) };
    this.#registry.registerMetric(family as unknown as Metric<string>);
  }

  #series<S extends Series>(name: string, help: string, type: Family['type'], labels: Labels, make: () => S): S {
    let family = this.#families.get(name);
    if (family === undefined) {
      family = new Family(name, help, type);
      this.#families.set(name, family);
      // prom-client uses only name, help, type and get() of a registered metric
      this.#registry.registerMetric(family as unknown as Metric<string>);
    }
    if (family.type !== type) throw new Error(`metric ${name} is registered as both a ${family.type} and a ${type}`);
    const key = JSON.stringify(Object.entries(labels).toSorted());
    const known = family.series.get(key);
    // each name has one type, so an existing series has the class that `make` creates
    if (known !== undefined) return known.series as S;
    const series = make();
    family.series.set(key, { labels, series });
    return series;
  }
}

class Family {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly aggregator = 'sum';
  readonly series: Map<string, { readonly labels: Labels; readonly series: Series }> = new Map();

  constructor(name: string, help: string, type: Family['type']) {
    this.name = name;
    this.help = help;
    this.type = type;
  }

  async get(): Promise<object> {
    const values = [...this.series.values()].flatMap(({ labels, series }) => series.samples(this.name, labels));
    return { name: this.name, help: this.help, type: this.type, aggregator: this.aggregator, values };
  }
}

interface Series {
  samples(name: string, labels: Labels): Sample[];
}

class CounterSeries implements Counter, Series {
  value = 0;

  samples(_name: string, labels: Labels): Sample[] {
    return [{ value: this.value, labels }];
  }
}

class GaugeSeries implements Series {
  read: () => number;

  constructor(read: () => number) {
    this.read = read;
  }

  samples(_name: string, labels: Labels): Sample[] {
    return [{ value: this.read(), labels }];
  }
}

class HistogramSeries implements Histogram, Series {
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  #sum = 0;

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds.toSorted((a, b) => a - b);
    this.#counts = new Array<number>(bounds.length + 1).fill(0);
  }

  observe(value: number): void {
    let at = 0;
    while (at < this.#bounds.length && value > (this.#bounds[at] ?? Number.POSITIVE_INFINITY)) at++;
    this.#counts[at] = (this.#counts[at] ?? 0) + 1;
    this.#sum += value;
  }

  samples(name: string, labels: Labels): Sample[] {
    let total = 0;
    const buckets = this.#counts.map((count, i): Sample => {
      total += count;
      const le = i < this.#bounds.length ? String(this.#bounds[i]) : '+Inf';
      return { value: total, labels: { ...labels, le }, metricName: `${name}_bucket` };
    });
    return [
      ...buckets,
      { value: this.#sum, labels, metricName: `${name}_sum` },
      { value: total, labels, metricName: `${name}_count` },
    ];
  }
}
