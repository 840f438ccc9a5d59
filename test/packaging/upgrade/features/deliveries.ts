interface Delivery {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

/** A record, or a line of librdkafka's log. */
export type TraceEvent = Delivery | string;

const TRACE_LINES = 60;

/** What one librdkafka consumer received. */
export class Deliveries {
  readonly #received: Delivery[] = [];
  /** The latest log lines, and the records that did not follow their predecessor, to explain a repeat. */
  readonly trace: string[] = [];

  get values(): string[] {
    return this.#received.map(({ value }) => value);
  }

  add(event: TraceEvent): void {
    this.#addToTrace(event);
    if (typeof event !== 'string') this.#received.push(event);
  }

  #addToTrace(event: TraceEvent): void {
    const isNext = ({ partition, offset }: Delivery): boolean =>
      this.#received.findLast((record) => record.partition === partition)?.offset === offset - 1;
    if (typeof event !== 'string' && isNext(event)) return;
    if (this.trace.push(`${new Date().toISOString()} ${JSON.stringify(event)}`) > TRACE_LINES) this.trace.shift();
  }
}
