import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { eventually, until } from '../../test/support/wait.ts';

const PARTITIONS_PER_REQUEST = 500;
const POLL_MS = 10;
const METADATA_BACKOFF_MS = 250;
const FLUSH_TIMEOUT_MS = 600_000;
const READERS = 48;
const FETCH_BYTES = 1024 * 1024;

/** Writes to the leaders of one topic with acks=all, retries forever, and remembers what was acknowledged. */
export class WideProducer {
  readonly #ports: readonly number[];
  readonly #topic: string;
  /** The partitions that have a record to send, and since when. */
  readonly #waiting = new Map<number, number>();
  /** Not sent to a new leader meanwhile, or the acknowledgements could arrive out of the log's order. */
  readonly #inFlight = new Set<number>();
  readonly #acknowledged = new Map<number, string[]>();
  readonly #loops: Promise<void>[];
  #leaders: readonly number[] = [];
  #needsMetadata = true;
  #requests = 0;
  #longestWaitMs = 0;
  #isClosed = false;

  /** @param ports of the brokers, whose ids start at 1 */
  constructor(ports: readonly number[], topic: string) {
    this.#ports = ports;
    this.#topic = topic;
    this.#loops = [this.#followLeaders(), ...ports.map((port, at) => this.#sendTo(at + 1, port))];
  }

  /** Does nothing while the partition's previous record is unacknowledged. */
  send(partition: number): void {
    if (!this.#waiting.has(partition)) this.#waiting.set(partition, performance.now());
  }

  /** Waits for the records sent so far. @returns the longest wait of a record since the last call, in ms */
  async flush(): Promise<number> {
    const began = performance.now();
    const countLeft = (): number => [...this.#waiting.values()].filter((since) => since <= began).length;
    await eventually(countLeft, (left) => left === 0, FLUSH_TIMEOUT_MS, `the records of ${this.#topic}`);
    const longest = this.#longestWaitMs;
    this.#longestWaitMs = 0;
    return longest;
  }

  /** @returns the number of acknowledged records. @throws if one of them cannot be read */
  async verify(): Promise<number> {
    const left = [...this.#acknowledged];
    const read = async (): Promise<void> => {
      const wires = await Promise.all(this.#ports.map((port) => KafkaWire.open(port)));
      for (let next = left.pop(); next !== undefined; next = left.pop()) await this.#find(wires, ...next);
      for (const wire of wires) wire.close();
    };
    await Promise.all(Array.from({ length: READERS }, read));
    return [...this.#acknowledged.values()].flat().length;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#loops);
  }

  async #followLeaders(): Promise<void> {
    for (let turn = 0; !this.#isClosed; await sleep(POLL_MS)) {
      const lacksLeader = [...this.#waiting.keys()].some((partition) => (this.#leaders[partition] ?? -1) < 0);
      if (!this.#needsMetadata && !lacksLeader) continue;
      this.#needsMetadata = false;
      try {
        const wire = await KafkaWire.open(this.#ports[turn++ % this.#ports.length] ?? 0);
        this.#leaders = await wire.leaders(this.#topic).finally(() => wire.close());
        await sleep(METADATA_BACKOFF_MS);
      } catch {
        this.#needsMetadata = true;
      }
    }
  }

  async #sendTo(broker: number, port: number): Promise<void> {
    let wire: KafkaWire | undefined;
    for (; !this.#isClosed; await sleep(POLL_MS)) {
      const own = [...this.#waiting.keys()]
        .filter((partition) => this.#leaders[partition] === broker && !this.#inFlight.has(partition))
        .slice(0, PARTITIONS_PER_REQUEST);
      if (own.length === 0) continue;
      for (const partition of own) this.#inFlight.add(partition);
      try {
        wire ??= await KafkaWire.open(port);
        if (await this.#produce(wire, own)) continue;
      } catch {
        wire?.close();
        wire = undefined;
      } finally {
        for (const partition of own) this.#inFlight.delete(partition);
      }
      this.#needsMetadata = true;
      await sleep(10 * POLL_MS);
    }
    wire?.close();
  }

  /** @returns whether all partitions accepted their record */
  async #produce(wire: KafkaWire, partitions: readonly number[]): Promise<boolean> {
    const value = `<request ${this.#requests++}>`;
    const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from(value.padEnd(100)) }]);
    const accepted = await wire.produceToEach(this.#topic, partitions, batch);
    const now = performance.now();
    for (const partition of accepted) {
      this.#longestWaitMs = Math.max(this.#longestWaitMs, now - (this.#waiting.get(partition) ?? now));
      this.#waiting.delete(partition);
      const values = this.#acknowledged.get(partition) ?? [];
      values.push(value);
      this.#acknowledged.set(partition, values);
    }
    return accepted.length === partitions.length;
  }

  /** Reads the partition until it has returned all `values` in order. Retries may have left duplicates. */
  async #find(wires: readonly KafkaWire[], partition: number, values: readonly string[]): Promise<void> {
    let offset = 0;
    let found = 0;
    await until(`the acknowledged records of ${this.#topic}/${partition}`, async () => {
      const wire = wires[(this.#leaders[partition] ?? 0) - 1];
      const answer = await wire?.fetch(this.#topic, partition, offset, FETCH_BYTES);
      if (answer?.error !== 0) this.#needsMetadata = true;
      // each batch has one record, and starts with its offset (8 bytes) and the length of the rest (4 bytes)
      for (let rest = Buffer.from(answer?.records ?? []); rest.length >= 12 && found < values.length; ) {
        const length = 12 + rest.readInt32BE(8);
        if (length > rest.length) break;
        if (rest.subarray(0, length).includes(values[found] ?? '')) found++;
        offset = Number(rest.readBigInt64BE(0)) + 1;
        rest = rest.subarray(length);
      }
      return (
        found === values.length ||
        `${values[found]} is missing (error ${answer?.error}) below offset ${offset}; expected ${values.join()}`
      );
    });
  }
}
