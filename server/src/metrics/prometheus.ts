import { collectDefaultMetrics, type Metric, Registry } from '@prometheus-io/client';
import {
  type Clock,
  type Counter,
  type Histogram,
  type Logger,
  type Metrics,
  type Resource,
  RobustError,
  silentLogger,
  systemClock,
} from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';

/** Undefined for the server and its built-ins. */
type PlugIn = string | undefined;
type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly value: number;
  readonly labels: Labels;
  readonly metricName?: string;
  /** What the sample describes, if that is not the topic in its label `topic`. */
  readonly resource?: Resource;
}

/** How long a scrape runs before yielding to the event loop: some families visit every shard. */
const TIME_SLICE_MS = 2;
const LONGEST_TIMER_MS = 2 ** 31 - 1;
/** Prometheus rejects the whole page for one other name. */
const METRIC_NAME = /^[a-zA-Z_:][\w:]*$/;
const LABEL_NAME = /^[a-zA-Z_]\w*$/;

/**
 * Implements core's metrics on the Prometheus client library. Hot paths update plain fields, which the library reads
 * only on scrape.
 */
export class PrometheusMetrics implements Metrics {
  readonly #registry = new Registry();
  readonly #families = new Map<string, Family>();
  readonly #refreshes: (() => Promise<void>)[] = [];
  /** By the name of the metric. */
  readonly #refusals = new Map<string, { readonly error: RobustError; readonly plugIns: readonly PlugIn[] }>();
  readonly #clock: Clock;
  readonly #logger: Logger;

  constructor(clock: Clock = systemClock, logger: Logger = silentLogger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The metrics as a plug-in gets them, so that a clash can name it. A built-in gets this object itself. */
  of(plugIn: string | undefined): Metrics {
    if (plugIn === undefined) return this;
    const series = <S extends Series>(name: string, help: string, type: MetricType, labels: Labels, make: () => S): S =>
      this.#series({ name, help, type, plugIn }, labels, make);
    return {
      counter: (name, help, labels = {}) => series(name, help, 'counter', labels, () => new CounterSeries()),
      gauge: (name, help, read, labels = {}) => {
        series(name, help, 'gauge', labels, () => new GaugeSeries(read)).read = read;
      },
      histogram: (name, help, buckets, labels = {}) =>
        series(name, help, 'histogram', labels, () => new HistogramSeries(buckets)),
    };
  }

  /**
   * Registering a metric that clashes or has an invalid name does not throw, because it may happen while a request is
   * served. That is logged, and the metric is not exported.
   * @throws PLUGIN_NAME_CLASH or PLUGIN_INVALID if that has happened to one of these plug-ins
   */
  refuseClashes(of: readonly PlugIn[]): void {
    for (const { error, plugIns } of this.#refusals.values())
      if (plugIns.some((plugIn) => plugIn !== undefined && of.includes(plugIn))) throw error;
  }

  /** Adds the process metrics: memory, CPU, garbage collection, event loop lag. */
  addProcessMetrics(): void {
    // The utilization sampler cannot be turned off, and would run ten times a second even after the node has stopped.
    collectDefaultMetrics({ register: this.#registry, eventLoopUtilizationTimeout: LONGEST_TIMER_MS });
    for (const type of ['summary', 'histogram'])
      this.#registry.removeSingleMetric(`nodejs_eventloop_utilization_${type}`);
  }

  counter(name: string, help: string, labels: Labels = {}): Counter {
    return this.#series({ name, help, type: 'counter' }, labels, () => new CounterSeries());
  }

  gauge(name: string, help: string, read: () => number, labels: Labels = {}): void {
    this.#series({ name, help, type: 'gauge' }, labels, () => new GaugeSeries(read)).read = read;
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
    return this.#series({ name, help, type: 'histogram' }, labels, () => new HistogramSeries(buckets));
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

  /** Removes some series of a built-in family. */
  remove(name: string, matches: (labels: Labels) => boolean): void {
    const series = this.#families.get(name)?.series;
    for (const [key, { labels }] of series ?? []) if (matches(labels)) series?.delete(key);
  }

  names(): string[] {
    return [...this.#families.values()].flatMap(({ name, read }) => (read === undefined ? name : []));
  }

  /** Runs `refresh` at the start of each scrape, concurrently with the others, so that their waits do not add up. */
  beforeScrape(refresh: () => Promise<void>): void {
    this.#refreshes.push(refresh);
  }

  /** Renders one family at a time, in registration order, without the series of topics and queues that are hidden. */
  async text(isVisible: (resource: Resource) => boolean = () => true): Promise<string> {
    await Promise.all(this.#refreshes.map((refresh) => refresh()));
    const pace = new Pace(this.#clock, TIME_SLICE_MS);
    const families: string[] = [];
    const view = new Registry();
    for (const { name } of this.#registry.getMetricsAsArray()) {
      const family = this.#families.get(name);
      // as in #register
      if (family !== undefined) view.registerMetric({ name, get: () => family.get(isVisible) } as unknown as Metric);
      families.push(await (family === undefined ? this.#registry : view).getSingleMetricAsString(name));
      await pace.turn();
    }
    return `${families.join('\n\n')}\n`;
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  #addChanging(name: string, help: string, type: MetricType, read: () => Promise<readonly Sample[]>): void {
    const wanted = { name, help, type };
    const known = this.#families.get(name)?.declaration;
    if (known?.plugIn === undefined) this.#register(wanted).read = read;
    else this.#reportClash(wanted, known);
  }

  #series<S extends Series>(wanted: Declaration, labels: Labels, make: () => S): S {
    const { name, type } = wanted;
    const invalid = [name, ...Object.keys(labels)].find(
      (word, at) => !(at === 0 ? METRIC_NAME : LABEL_NAME).test(word),
    );
    if (invalid !== undefined) {
      const message = `the metric ${name} of ${wanted.plugIn ?? 'the server'} uses the invalid name ${JSON.stringify(invalid)}`;
      const hint = 'Names of metrics and labels have letters, digits and underscores';
      this.#refuse(name, [wanted.plugIn], new RobustError('PLUGIN_INVALID', message, { hint }));
      return make();
    }
    const key = JSON.stringify(Object.entries(labels).toSorted());
    const other = this.#clashOf(wanted, key);
    if (other !== undefined) {
      this.#reportClash(wanted, other);
      return make();
    }
    const family = this.#families.get(name) ?? this.#register(wanted);
    if (family.type !== type) throw new Error(`metric ${name} is registered as both a ${family.type} and a ${type}`);
    const known = family.series.get(key);
    // each name has one type, so an existing series has the class that `make` creates
    if (known !== undefined) return known.series as S;
    const series = make();
    family.series.set(key, { labels, series, declaration: wanted });
    return series;
  }

  /**
   * Plug-ins use the same libraries as the built-ins. They may therefore add series to a family of the same type, and
   * share a counter or histogram that has the same help. A gauge has only one `read`, so it cannot be shared.
   */
  #clashOf({ name, help, type, plugIn }: Declaration, key: string): Pick<Declaration, 'plugIn'> | undefined {
    const family = this.#families.get(name);
    // the process metrics have no family
    if (family === undefined) return this.#registry.getSingleMetric(name) && {};
    if (family.read !== undefined || family.type !== type)
      return family.declaration.plugIn === plugIn ? undefined : family.declaration;
    const known = family.series.get(key)?.declaration;
    return known?.plugIn === plugIn || (type !== 'gauge' && known?.help === help) ? undefined : known;
  }

  #reportClash({ name, plugIn }: Declaration, other: Pick<Declaration, 'plugIn'>): void {
    const message = `the metric ${name} is registered by both ${other.plugIn ?? 'the server'} and ${plugIn ?? 'the server'}`;
    const hint =
      'The plug-in must rename its metric, or label it with ctx.instance if it has several instances. Upgrade it, or remove the instance from the configuration';
    this.#refuse(name, [plugIn, other.plugIn], new RobustError('PLUGIN_NAME_CLASH', message, { hint }));
  }

  #refuse(name: string, plugIns: readonly PlugIn[], error: RobustError): void {
    if (this.#refusals.has(name)) return;
    this.#refusals.set(name, { error, plugIns });
    this.#logger.error({ code: error.code, hint: error.hint }, error.message);
  }

  #register(declaration: Declaration): Family {
    const family = new Family(declaration);
    // the library uses only name, help, type and get() of a registered metric
    this.#registry.registerMetric(family as unknown as Metric<string>);
    this.#families.set(family.name, family);
    return family;
  }
}

type MetricType = 'counter' | 'gauge' | 'histogram';

interface Declaration {
  readonly name: string;
  readonly help: string;
  readonly type: MetricType;
  /** Absent for a built-in metric. */
  readonly plugIn?: string;
}

class Family {
  readonly name: string;
  readonly help: string;
  readonly type: MetricType;
  readonly aggregator = 'sum';
  /** The first one. */
  readonly declaration: Declaration;
  readonly series: Map<
    string,
    { readonly labels: Labels; readonly series: Series; readonly declaration: Declaration }
  > = new Map();
  /** Set for a built-in family whose series come and go. */
  read: (() => Promise<readonly Sample[]>) | undefined;

  constructor(declaration: Declaration) {
    this.name = declaration.name;
    this.help = declaration.help;
    this.type = declaration.type;
    this.declaration = declaration;
  }

  async get(isVisible: (resource: Resource) => boolean = () => true): Promise<object> {
    const samples =
      (await this.read?.()) ??
      [...this.series.values()].flatMap(({ labels, series }) => series.samples(this.name, labels));
    const values = samples.filter(({ resource, labels: { topic } }) => {
      if (resource !== undefined) return isVisible(resource);
      return !topic || isVisible({ type: 'topic', name: topic });
    });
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
