import { segmentIdPrefix, topicKeyOfSegment } from '../chain/chain.ts';
import type { SegmentUsage } from '../engine.ts';
import type { Counter, Metrics } from '../runtime/world.ts';
import type { Topic } from '../topic.ts';

/**
 * The maximum number of topics with their own counters, per instance. Usage of further topics is attributed to no
 * topic, like housekeeping.
 */
const MAX_TOPICS = 2000;
const NO_TOPIC = '';

/**
 * Sums the usage that pay-per-request engines report for segments, per topic and instance. Some requests cannot be
 * attributed: they concern no segment or a deleted topic, or were made before the topics were loaded. These are counted
 * under an empty topic name, so that the totals match the bill.
 */
export class TopicUsage {
  readonly #metrics: Metrics;
  readonly #topics: () => Iterable<Topic>;
  readonly #instances = new Map<string, Map<string, Totals>>();

  /** @param topics returns the topics that currently exist */
  constructor(metrics: Metrics, topics: () => Iterable<Topic>) {
    this.#metrics = metrics;
    this.#topics = topics;
  }

  add(instance: string, report: SegmentUsage): void {
    this.#totals(instance, topicKeyOfSegment(report.segment)).add(report);
  }

  #totals(instance: string, topic: string): Totals {
    let known = this.#instances.get(instance);
    if (known === undefined) {
      known = new Map([[NO_TOPIC, new Totals(this.#metrics, { topic: NO_TOPIC, instance })]]);
      this.#instances.set(instance, known);
    }
    const totals = known.get(topic);
    if (totals !== undefined) return totals;
    const name = known.size <= MAX_TOPICS ? this.#nameOf(topic) : undefined;
    if (name === undefined) return this.#totals(instance, NO_TOPIC);
    const made = new Totals(this.#metrics, { topic: name, instance });
    known.set(topic, made);
    return made;
  }

  #nameOf(key: string): string | undefined {
    for (const { id, name } of this.#topics()) if (segmentIdPrefix(id) === key) return name;
    return undefined;
  }
}

/** The counters of one topic on one instance. */
class Totals {
  readonly #puts: Counter;
  readonly #gets: Counter;
  readonly #lists: Counter;
  readonly #out: Counter;
  readonly #in: Counter;
  readonly #cost: Counter;

  constructor(metrics: Metrics, labels: { readonly topic: string; readonly instance: string }) {
    const requests = (kind: string) =>
      metrics.counter(
        'robust_topic_store_requests_total',
        'Store requests made for a topic. A request that serves several topics is split among them. An empty topic label means housekeeping',
        { ...labels, kind },
      );
    const bytes = (direction: string) =>
      metrics.counter('robust_topic_store_bytes_total', 'Bytes sent to a store and read from it for a topic', {
        ...labels,
        direction,
      });
    this.#puts = requests('put');
    this.#gets = requests('get');
    this.#lists = requests('list');
    this.#out = bytes('out');
    this.#in = bytes('in');
    this.#cost = metrics.counter(
      'robust_topic_store_cost_total',
      "Cost of a topic's requests and reads, at the prices configured for the instance",
      labels,
    );
  }

  add({ puts, gets, lists, bytesOut, bytesIn, cost }: SegmentUsage): void {
    this.#puts.value += puts;
    this.#gets.value += gets;
    this.#lists.value += lists;
    this.#out.value += bytesOut;
    this.#in.value += bytesIn;
    this.#cost.value += cost;
  }
}
