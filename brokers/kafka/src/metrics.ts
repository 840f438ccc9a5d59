import type { Counter, Histogram, Metrics } from '@robustmq/core';
import { ERRORS, type ErrorName } from './error-codes.ts';

/** Reasons for closing a connection, used as the label of `robust_kafka_disconnects_total`. */
export const CLOSE_REASONS = [
  'client',
  'idle',
  'invalid',
  'isolated',
  'limit',
  'refused',
  'shutdown',
  'stalled',
  'error',
] as const;
export type CloseReason = (typeof CLOSE_REASONS)[number];

const LATENCY_BUCKETS_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5, 30];

export interface ApiMetrics {
  readonly requests: Counter;
  readonly seconds: Histogram;
}

export interface KafkaMetrics {
  readonly bytesIn: Counter;
  readonly bytesOut: Counter;
  /** By the consumer's zone, relative to this node's. */
  readonly fetchedBytes: Readonly<Record<'same' | 'other' | 'unknown', Counter>>;
  readonly disconnects: Readonly<Record<CloseReason, Counter>>;
  readonly pauses: Counter;
  readonly subscriptionOverflows: Counter;
  api(name: string): ApiMetrics;
  /** Counts an error code that goes to a client. */
  error(code: number): void;
}

export function createMetrics(
  metrics: Metrics,
  read: { readonly connections: () => number; readonly outputBytes: () => number },
): KafkaMetrics {
  const apis = new Map<string, ApiMetrics>();
  const errors = new Map<number, Counter>();
  metrics.gauge('robust_kafka_connections', 'Open Kafka connections', read.connections);
  metrics.gauge('robust_kafka_output_bytes', 'Memory of the responses waiting for Kafka clients', read.outputBytes);
  const fetched = (zone: string): Counter =>
    metrics.counter(
      'robust_kafka_fetched_bytes_total',
      "Record bytes in Fetch responses, by whether the consumer's client.rack is this node's zone: same, other, or unknown if either is not set",
      { zone },
    );
  return {
    fetchedBytes: { same: fetched('same'), other: fetched('other'), unknown: fetched('unknown') },
    bytesIn: metrics.counter('robust_kafka_received_bytes_total', 'Bytes received from Kafka clients'),
    bytesOut: metrics.counter('robust_kafka_sent_bytes_total', 'Bytes written to sockets of Kafka clients'),
    pauses: metrics.counter(
      'robust_kafka_pauses_total',
      'Times that reading from a Kafka connection paused, for example because memory was used up or the client was not reading its responses',
    ),
    subscriptionOverflows: metrics.counter(
      'robust_kafka_subscription_overflows_total',
      'Requests of group members that did not get new topics or partitions, because their subscription exceeds a limit',
    ),
    disconnects: disconnects(metrics),
    api(name) {
      const known = apis.get(name) ?? {
        requests: metrics.counter('robust_kafka_requests_total', 'Kafka requests received', { api: name }),
        seconds: metrics.histogram(
          'robust_kafka_request_seconds',
          'Time from receiving a complete Kafka request to its response, including fetch waits',
          LATENCY_BUCKETS_SECONDS,
          { api: name },
        ),
      };
      apis.set(name, known);
      return known;
    },
    error(code) {
      const counter =
        errors.get(code) ??
        metrics.counter('robust_kafka_errors_total', 'Error codes sent to Kafka clients', {
          error: ERROR_NAMES.get(code) ?? 'other',
        });
      errors.set(code, counter);
      counter.value++;
    },
  };
}

const ERROR_NAMES: ReadonlyMap<number, ErrorName> = new Map(
  // Object.entries loses the key type
  (Object.entries(ERRORS) as [ErrorName, number][]).map(([name, code]) => [code, name]),
);

function disconnects(metrics: Metrics): Record<CloseReason, Counter> {
  const counters = CLOSE_REASONS.map((reason) => [
    reason,
    metrics.counter('robust_kafka_disconnects_total', 'Kafka connections that ended, by reason', { reason }),
  ]);
  // the entries cover every reason
  return Object.fromEntries(counters) as Record<CloseReason, Counter>;
}
