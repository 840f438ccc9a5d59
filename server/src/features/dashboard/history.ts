import type { Clock, Timer } from '@robustmq/core';
import { loopUtilization } from '@robustmq/core/internal/runtime';
import { readResidentBytes } from '../../memory/resident-bytes.ts';
import type { PrometheusMetrics } from '../../metrics/prometheus.ts';

const STEP_MS = 5000;
const MAX_POINTS = 3_600_000 / STEP_MS;

/** A sample of one node's metrics. Rates are per second since the previous point. */
export interface Point {
  /** Wall time in ms. */
  readonly time: number;
  readonly writtenRecords: number;
  readonly writtenBytes: number;
  readonly readBytes: number;
  readonly movedBytes: number;
  readonly mqttConnections: number;
  readonly kafkaConnections: number;
  readonly amqpConnections: number;
  readonly rocketmqConnections: number;
  /** By the instance name of each broker plug-in that uses `serveProtocol`. */
  readonly plugInConnections: Readonly<Record<string, number>>;
  readonly residentBytes: number;
  /** Event loop utilization, from 0 to 1. */
  readonly busy: number;
}

/** The last hour of a few metrics, in memory. */
export class History {
  readonly points: Point[] = [];
  readonly #metrics: PrometheusMetrics;
  readonly #clock: Clock;
  readonly #busy = loopUtilization();
  readonly #totals = new Map<string, number>();
  #at: number;
  #timer: Timer;

  constructor(metrics: PrometheusMetrics, clock: Clock) {
    this.#metrics = metrics;
    this.#clock = clock;
    this.#at = clock.monotonic();
    this.#timer = clock.timer(STEP_MS, () => this.#sample());
  }

  close(): void {
    this.#timer.cancel();
  }

  #sample(): void {
    const now = this.#clock.monotonic();
    const seconds = Math.max(1, now - this.#at) / 1000;
    const total = (name: string): number => this.#metrics.sums(name).get('') ?? 0;
    const rate = (name: string): number => {
      const increase = total(name) - (this.#totals.get(name) ?? 0);
      this.#totals.set(name, total(name));
      return Math.round((10 * increase) / seconds) / 10;
    };
    const time = this.#clock.wall();
    // the clock was set back
    while ((this.points.at(-1)?.time ?? -1) >= time) this.points.pop();
    this.points.push({
      time,
      writtenRecords: rate('robust_append_records_total'),
      writtenBytes: rate('robust_append_bytes_total'),
      readBytes: rate('robust_read_bytes_total'),
      movedBytes: rate('robust_moved_bytes_total'),
      mqttConnections: total('robust_mqtt_connections'),
      kafkaConnections: total('robust_kafka_connections'),
      amqpConnections: total('robust_amqp_connections'),
      rocketmqConnections: total('robust_rocketmq_connections'),
      plugInConnections: Object.fromEntries(this.#metrics.sums('robust_protocol_connections', 'protocol')),
      residentBytes: readResidentBytes(),
      busy: Math.round(1000 * this.#busy()) / 1000,
    });
    if (this.points.length > MAX_POINTS) this.points.shift();
    this.#at = now;
    this.#timer = this.#clock.timer(STEP_MS, () => this.#sample());
  }
}
