/** The figures of each queue, from the node that serves it. They are computed only on scrape. */
import type { Clock, QueueKey } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { PrometheusMetrics, Sample } from '../../metrics/prometheus.ts';
import { SlowReading } from '../../metrics/slow-reading.ts';
import { firstSorted } from './first-sorted.ts';
import type { LocalQueues } from './local-queues.ts';
import { backlogOf, type QueueRow } from './queue-row.ts';

/** The queues of a node that get their own series. The rest share one series with an empty `queue` label. */
const MAX_QUEUES = 500;
const TIME_SLICE_MS = 2;
const SAMPLE_TIMEOUT_MS = 5000;

interface Selection {
  readonly shown: readonly QueueRow[];
  /** Without streams, whose messages are no backlog. */
  readonly others: readonly QueueRow[];
  readonly otherCount: number;
}

export function addQueueMetrics(metrics: PrometheusMetrics, queues: LocalQueues, clock: Clock): void {
  const selection = new SlowReading(clock, SAMPLE_TIMEOUT_MS, async () =>
    select((await queues.sample()).rows, new Pace(clock, TIME_SLICE_MS)),
  );
  metrics.beforeScrape(() => selection.refresh());

  metrics.gauges(
    'robust_queues_without_series',
    'Queues of this node that have no series of their own, because 500 others have a larger backlog',
    async () => [{ value: selection.value?.otherCount ?? 0, labels: {} }],
  );

  /** `merge` combines the values of the queues that share a series. */
  const series =
    (read: (row: QueueRow) => number | undefined, merge?: (one: number, other: number) => number) =>
    async (): Promise<Sample[]> => {
      const { shown = [], others = [] } = selection.value ?? {};
      const samples = shown.flatMap((row) => {
        const value = read(row);
        return value === undefined ? [] : { value, labels: labelsOf(row), resource: row.resource };
      });
      if (merge === undefined || others.length === 0) return samples;
      const value = others.reduce((all, row) => merge(all, read(row) ?? 0), 0);
      return [...samples, { value, labels: labelsOf({ kind: '', name: '' }) }];
    };
  const sum = (one: number, other: number): number => one + other;
  const seriesIfServed: typeof series = (read, merge) =>
    series((row) => (row.isSecondary ? undefined : read(row)), merge);

  metrics.gauges(
    'robust_queue_ready_messages',
    'Messages that wait for delivery in a queue; for a stream, all that it keeps',
    seriesIfServed(({ ready }) => ready, sum),
  );
  metrics.gauges(
    'robust_queue_unacknowledged_messages',
    'Messages of a queue that were delivered and are not finished',
    seriesIfServed(({ unacknowledged }) => unacknowledged, sum),
  );
  metrics.gauges(
    'robust_queue_held_messages',
    'Messages of an AMQP queue that are neither ready nor delivered, such as dead letters that wait for their target',
    seriesIfServed(({ held }) => held, sum),
  );
  metrics.gauges(
    'robust_queue_consumers',
    'Consumers of a queue, including HTTP and RocketMQ clients that polled in the last 45 s',
    series(({ consumers }) => consumers, sum),
  );
  metrics.gauges(
    'robust_queue_oldest_message_age_seconds',
    "The age of a queue's oldest ready message, by its timestamp. 0 if there is none",
    seriesIfServed(({ ready, oldestAgeMs }) => (ready === 0 ? 0 : oldestAgeMs && oldestAgeMs / 1000), Math.max),
  );
  // Counters have no shared series: it would jump whenever a queue entered or left it.
  metrics.counters(
    'robust_queue_messages_published_total',
    'Messages added to a queue, or to the topics that it reads',
    seriesIfServed(({ totals }) => totals.published),
  );
  metrics.counters(
    'robust_queue_messages_delivered_total',
    'Deliveries from a queue, including redeliveries',
    series(({ totals }) => totals.delivered),
  );
  metrics.counters(
    'robust_queue_messages_acknowledged_total',
    'Messages of a queue that consumers acknowledged',
    seriesIfServed(({ totals }) => totals.acknowledged),
  );
  metrics.counters(
    'robust_queue_messages_dead_lettered_total',
    'Messages of a queue that became dead letters',
    seriesIfServed(({ totals }) => totals.deadLettered),
  );
  metrics.counters(
    'robust_queue_messages_dropped_total',
    'Messages of a queue that expired, overflowed or failed, and got no dead letter',
    seriesIfServed(({ totals }) => totals.dropped),
  );
}

async function select(rows: readonly QueueRow[], pace: Pace): Promise<Selection> {
  const shown = await firstSorted(rows, MAX_QUEUES, byInterest, pace);
  const isShown = new Set(shown);
  const others = rows.filter((row) => !isShown.has(row) && row.kind !== 'stream');
  return { shown, others, otherCount: rows.length - shown.length };
}

/** Among equal backlogs, queues that have lost messages come first, then those in use. */
function byInterest(one: QueueRow, other: QueueRow): number {
  return (
    backlogOf(other) - backlogOf(one) ||
    other.totals.dropped + other.totals.deadLettered - (one.totals.dropped + one.totals.deadLettered) ||
    (other.consumers ?? 0) - (one.consumers ?? 0)
  );
}

function labelsOf({ kind, vhost = '', name, broker }: QueueKey): Sample['labels'] {
  return { kind, vhost, queue: name, ...(broker !== undefined && { broker }) };
}
