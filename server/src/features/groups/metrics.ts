import type { Clock, ConsumerGroups, Logger, Storage } from '@robustmq/core';
import type { NodeReports } from '../../admin/node-reports.ts';
import type { PrometheusMetrics, Sample } from '../../metrics/prometheus.ts';
import { SlowReading } from '../../metrics/slow-reading.ts';
import { addLag, LagReader, NO_LAG } from './group-lag.ts';

/**
 * Only the group and topic pairs with the largest lag get their own series. The rest are summed into one series with
 * empty labels.
 */
const MAX_SERIES = 1000;
/** Maximum number of shards that scrapes may open over the lifetime of the process. */
const MAX_OPENED = 1000;
/** A scrape opens shards that were not used since startup, until it has taken this long. */
const OPEN_UNTIL_MS = 1000;
/** Longer than the wait for a node that does not answer, and well within Prometheus's default timeout of 10 s. */
const READ_TIMEOUT_MS = 4000;

export interface GroupLagParts {
  readonly groups: () => ConsumerGroups | undefined;
  readonly storage: () => Storage | undefined;
  readonly reports: NodeReports;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Registers consumer lag metrics, which are computed only on scrape. */
export function addGroupLag(metrics: PrometheusMetrics, parts: GroupLagParts): void {
  let opened = 0;
  const reading = new SlowReading(parts.clock, READ_TIMEOUT_MS, readNow);
  metrics.beforeScrape(() => reading.refresh());

  async function readNow(): Promise<Reading> {
    const [groups, storage] = [parts.groups(), parts.storage()];
    if (groups === undefined || storage === undefined) return EMPTY_READING;
    try {
      const reader = new LagReader(groups, storage, parts);
      const endsAt = parts.clock.monotonic() + OPEN_UNTIL_MS;
      const found = await furthestBehind(reader);
      if (reader.closed === 0 || opened >= MAX_OPENED) return found;
      const count = await reader.open(MAX_OPENED - opened, Math.max(0, endsAt - parts.clock.monotonic()));
      opened += Math.max(1, count); // one may still be opening
      return count === 0 ? found : await furthestBehind(reader);
    } catch (err) {
      // the other metrics are needed most when something is wrong
      parts.logger.warn({ err }, 'the lag of consumer groups cannot be read');
      return EMPTY_READING;
    }
  }

  metrics.gauges(
    'robust_group_lag_records',
    "Records between a consumer group's committed offset and the end of a topic. The 1,000 largest series are listed; the rest are summed into one with empty labels",
    async () => reading.value?.series ?? [],
  );
  metrics.gauges(
    'robust_group_lag_unknown_shards',
    'Committed offsets whose lag is unknown, because their shard has not been used since startup or is unavailable',
    async () => (reading.value === undefined ? [] : [{ value: reading.value.unknownShards, labels: {} }]),
  );
}

interface Reading {
  readonly series: readonly Sample[];
  readonly unknownShards: number;
}

const EMPTY_READING: Reading = { series: [], unknownShards: 0 };

async function furthestBehind(reader: LagReader): Promise<Reading> {
  const series: Sample[] = [];
  let total = NO_LAG;
  let others = 0;
  const trimSeries = (): void => {
    series.sort((a, b) => b.value - a.value);
    for (const { value } of series.splice(MAX_SERIES)) others += value;
  };
  for await (const { group, topics } of reader.read())
    for (const [topic, lag] of topics) {
      total = addLag(total, lag);
      series.push({ value: lag.records, labels: { group, topic } });
      // sort and trim periodically, so that a scrape's memory is bounded for any number of groups
      if (series.length === 2 * MAX_SERIES) trimSeries();
    }
  trimSeries();
  if (others > 0) series.push({ value: others, labels: { group: '', topic: '' } });
  return { series, unknownShards: total.unknownShards };
}
