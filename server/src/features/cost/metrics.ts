import type { Clock, Logger, Storage, StoredOnInstance } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import type { PrometheusMetrics, Sample } from '../../metrics/prometheus.ts';
import { SlowReading } from '../../metrics/slow-reading.ts';
import { type StoragePrices, type StoredCost, storagePrices, storedCost } from './prices.ts';

/** Per instance, only the largest topics get their own series. The rest are summed into one with an empty topic. */
const MAX_TOPICS = 500;
/** How long a scrape waits for Meta before it reports the previous figures. */
const READ_TIMEOUT_MS = 1000;

export interface StoredMetricsParts {
  readonly storage: () => Storage | undefined;
  readonly engines: () => readonly ConfiguredEngine[];
  readonly clock: Clock;
  readonly logger: Logger;
}

type TopicCost = StoredCost & { readonly topic: string };

/** Registers the bytes and cost of this node's shards, so that the sum over all nodes counts each shard once. */
export function addStoredMetrics(metrics: PrometheusMetrics, parts: StoredMetricsParts): void {
  const reading = new SlowReading(parts.clock, READ_TIMEOUT_MS, read);
  metrics.beforeScrape(() => reading.refresh());

  async function read(): Promise<readonly TopicCost[] | undefined> {
    const storage = parts.storage();
    if (storage === undefined) return undefined;
    try {
      const stored = await storage.placement.storedOnOwnShards();
      const prices = storagePrices(parts.engines(), storage);
      return stored.flatMap((onInstance) => largestTopics(onInstance, prices));
    } catch (err) {
      parts.logger.warn({ err }, 'the stored bytes of topics cannot be read');
      return reading.value;
    }
  }

  const samples = (field: 'bytes' | 'perMonth'): Sample[] =>
    (reading.value ?? []).flatMap(({ topic, instance, [field]: value }) =>
      value === undefined ? [] : { value, labels: { topic, instance } },
    );

  metrics.gauges(
    'robust_topic_stored_bytes',
    'Bytes of a topic on an engine instance, for the shards that this node owns. The 500 largest topics of each instance are listed; the rest are summed into one series with an empty topic label',
    async () => samples('bytes'),
  );
  metrics.gauges(
    'robust_topic_storage_cost_per_month',
    'Monthly cost of each series of robust_topic_stored_bytes, at the prices configured for the instance',
    async () => samples('perMonth'),
  );
}

function largestTopics({ instance, shards }: StoredOnInstance, prices: StoragePrices): TopicCost[] {
  const byTopic = new Map<string, number>();
  for (const { topic, bytes } of shards) if (bytes > 0) byTopic.set(topic.name, (byTopic.get(topic.name) ?? 0) + bytes);
  const listed = [...byTopic].sort(([, a], [, b]) => b - a);
  const others = listed.splice(MAX_TOPICS).reduce((sum, [, bytes]) => sum + bytes, 0);
  if (others > 0) listed.push(['', others]);
  return listed.map(([topic, bytes]) => ({ topic, ...storedCost(instance, bytes, prices) }));
}
