interface Delivery {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

/** A record, or a line of librdkafka's log. */
export type TraceEvent = Delivery | string;

const VALIDATION = /\/(\d+): \S+ \[(\d+)\]: querying broker for epoch validation of offset (\d+)/;
const TRACE_LINES = 60;
const SEEK = /Seek \S+ \[(\d+)\] to offset (\d+) \(leader epoch \d+\) \(v/;

/**
 * What one librdkafka consumer received, without the repeats that a known fault of a633bc55 causes. That release lets a
 * Fetch overtake an offset validation. The client takes the outdated response for a truncation, and seeks back, but
 * never below the offset that it asked about. Every other repeat is kept.
 */
export class Deliveries {
  readonly #received: Delivery[] = [];
  /** The offset in each partition's latest validation, if a node with the fault was asked. */
  readonly #askedOffsets = new Map<number, number>();
  readonly #expectedAgain = new Set<string>();
  /** The latest log lines, and the records that did not follow their predecessor, to explain a repeat. */
  readonly trace: string[] = [];
  /** How many repeats were left out. */
  excused = 0;

  get values(): string[] {
    return this.#received.map(({ value }) => value);
  }

  add(event: TraceEvent, faultyNodes: readonly number[]): void {
    this.#addToTrace(event);
    if (typeof event === 'string') this.#addLine(event, faultyNodes);
    else if (this.#expectedAgain.delete(JSON.stringify(event))) this.excused++;
    else this.#received.push(event);
  }

  #addToTrace(event: TraceEvent): void {
    const isNext = ({ partition, offset }: Delivery): boolean =>
      this.#received.findLast((record) => record.partition === partition)?.offset === offset - 1;
    if (typeof event !== 'string' && isNext(event)) return;
    if (this.trace.push(`${new Date().toISOString()} ${JSON.stringify(event)}`) > TRACE_LINES) this.trace.shift();
  }

  #addLine(line: string, faultyNodes: readonly number[]): void {
    const validation = VALIDATION.exec(line);
    if (validation !== null) {
      const [, node, partition, offset] = validation.map(Number);
      if (faultyNodes.includes(node)) this.#askedOffsets.set(partition, offset);
      else this.#askedOffsets.delete(partition);
    }
    const seek = SEEK.exec(line);
    if (seek === null) return;
    const [, partition, offset] = seek.map(Number);
    const asked = this.#askedOffsets.get(partition);
    if (asked === undefined || offset < asked) return;
    for (const record of this.#received)
      if (record.partition === partition && record.offset >= offset) this.#expectedAgain.add(JSON.stringify(record));
  }
}
