import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { eventually } from '../../test/support/wait.ts';

const PARTITIONS_PER_REQUEST = 500;
const POLL_MS = 10;
const METADATA_BACKOFF_MS = 250;
const FLUSH_TIMEOUT_MS = 600_000;
const READERS = 48;
const FETCH_BYTES = 1024 * 1024;
const FETCH_TIMEOUT_MS = 120_000;
const OFFSET_OUT_OF_RANGE = 1;
const NO_LEADER: Fetched = { error: 5, highWatermark: -1, records: new Uint8Array(0) };

interface Acknowledged {
  readonly offset: number;
  readonly value: string;
  readonly broker: number;
}

type Fetched = Awaited<ReturnType<KafkaWire['fetch']>>;

/** Writes to the leaders of one topic with acks=all, retries forever, and remembers what was acknowledged. */
export class WideProducer {
  readonly #ports: readonly number[];
  readonly #topic: string;
  /** The partitions that have a record to send, and since when. */
  readonly #waiting = new Map<number, number>();
  /** Not sent to a new leader meanwhile, like the records of a client that keeps their order. */
  readonly #inFlight = new Set<number>();
  readonly #acknowledged = new Map<number, Acknowledged[]>();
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

  /**
   * @param chainOf describes a partition's segments
   * @returns the number of acknowledged records. @throws if one of them is not at its acknowledged offset
   */
  async verify(chainOf: (topic: string, partition: number) => Promise<string>): Promise<number> {
    const left = [...this.#acknowledged];
    const read = async (): Promise<void> => {
      const wires = await Promise.all(this.#ports.map((port) => KafkaWire.open(port)));
      for (let next = left.pop(); next !== undefined; next = left.pop()) {
        const [partition, records] = next;
        const miss = await this.#findMiss(wires, partition, records);
        if (miss === undefined) continue;
        const chain = await chainOf(this.#topic, partition).catch(String);
        throw new Error(
          `${this.#topic}/${partition}: ${miss}\nacknowledged: ${JSON.stringify(records)}\nchain: ${chain}`,
        );
      }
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
        if (await this.#produce(wire, broker, own)) continue;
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
  async #produce(wire: KafkaWire, broker: number, partitions: readonly number[]): Promise<boolean> {
    const value = `<request ${this.#requests++}>`;
    const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from(value.padEnd(100)) }]);
    const accepted = await wire.produceToEach(this.#topic, partitions, batch);
    const now = performance.now();
    for (const [partition, offset] of accepted) {
      this.#longestWaitMs = Math.max(this.#longestWaitMs, now - (this.#waiting.get(partition) ?? now));
      this.#waiting.delete(partition);
      const records = this.#acknowledged.get(partition) ?? [];
      records.push({ offset, value, broker });
      this.#acknowledged.set(partition, records);
    }
    return accepted.size === partitions.length;
  }

  /** Describes the first record that is not at its offset. */
  async #findMiss(
    wires: readonly KafkaWire[],
    partition: number,
    records: readonly Acknowledged[],
  ): Promise<string | undefined> {
    let found = new Map<number, string>();
    for (const { offset, value } of records) {
      if (found.get(offset) === value) continue;
      const answer = await this.#fetch(wires, partition, offset).catch(String);
      if (typeof answer === 'string') return `UNAVAILABLE: ${answer}`;
      // a wrong record in the previous response must not be hidden by reading again
      if (!found.has(offset)) found = valuesByOffset(answer.records);
      if (found.get(offset) !== value)
        return `MISSING: ${value} at ${offset}. Error ${answer.error}, end ${answer.highWatermark}, found ${JSON.stringify([...found])}`;
    }
    return undefined;
  }

  /** Retries until a leader returns records, or says that it has none at the offset. */
  async #fetch(wires: readonly KafkaWire[], partition: number, offset: number): Promise<Fetched> {
    const poll = async (): Promise<Fetched> => {
      const wire = wires[(this.#leaders[partition] ?? 0) - 1];
      const answer = (await wire?.fetch(this.#topic, partition, offset, FETCH_BYTES)) ?? NO_LEADER;
      if (answer.error !== 0) this.#needsMetadata = true;
      return answer;
    };
    const isFinal = ({ error, highWatermark, records }: Fetched): boolean =>
      error === OFFSET_OUT_OF_RANGE ||
      (error === 0 && (records.length > 0 || (highWatermark >= 0 && highWatermark <= offset)));
    return await eventually(poll, isFinal, FETCH_TIMEOUT_MS, `offset ${offset}`);
  }
}

/** Each batch has one record, and starts with its offset (8 bytes) and the length of the rest (4 bytes). */
function valuesByOffset(batches: Uint8Array): Map<number, string> {
  const values = new Map<number, string>();
  for (let rest = Buffer.from(batches); rest.length >= 12;) {
    const length = 12 + rest.readInt32BE(8);
    if (length > rest.length) break;
    const text = rest.toString('latin1', 0, length);
    values.set(Number(rest.readBigInt64BE(0)), /<request \d+>/.exec(text)?.[0] ?? text);
    rest = rest.subarray(length);
  }
  return values;
}
