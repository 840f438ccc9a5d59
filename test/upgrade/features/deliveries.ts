interface Delivery {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

/** A record, or a line of librdkafka's log. */
export type TraceEvent = Delivery | string;

const VALIDATION = /\/(\d+): \S+ \[(\d+)\]: querying broker for epoch validation of offset (\d+)/;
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
  /** How many repeats were left out. */
  excused = 0;

  get values(): string[] {
    return this.#received.map(({ value }) => value);
  }

  add(event: TraceEvent, faultyNodes: readonly number[]): void {
    if (typeof event === 'string') this.#addLine(event, faultyNodes);
    else if (this.#expectedAgain.delete(JSON.stringify(event))) this.excused++;
    else this.#received.push(event);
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
