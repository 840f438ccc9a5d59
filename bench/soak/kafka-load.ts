import { setTimeout as sleep } from 'node:timers/promises';
import { type Consumer, type EachBatchPayload, Kafka, logLevel } from 'kafkajs';
import { bursts } from './bursts.ts';
import { MEMORY_ENGINE_BYTES } from './nodes.ts';
import type { Written } from './sequence.ts';
import type { Tally } from './tally.ts';

const VALUE_BYTES = 1024;
const SENDS_PER_SECOND = 2.5;
/** Of a shard in a full memory engine. Both shards can be on one node, and small segments waste part of their slabs. */
const MIN_RECORDS_IN_MEMORY = MEMORY_ENGINE_BYTES / 4 / VALUE_BYTES;
const GROUP = 'soak';
const TIMEOUT_MS = 60_000;

/**
 * Producers write each record's offset as its value, and a consumer group reads the records while members join and
 * leave.
 */
export class KafkaLoad {
  readonly #kafka: Kafka;
  readonly #topics: readonly string[];
  readonly #partitions: number;
  readonly #tally: Tally;
  /** The next offset to write and the next to read, keyed by `topic/partition`. */
  readonly #written = new Map<string, number>();
  readonly #read = new Map<string, number>();

  constructor(ports: readonly number[], topics: readonly string[], partitions: number, tally: Tally) {
    const brokers = ports.map((port) => `127.0.0.1:${port}`);
    // the default of one second to connect is too short on a busy machine
    this.#kafka = new Kafka({
      brokers,
      connectionTimeout: TIMEOUT_MS,
      retry: { retries: 10 },
      logLevel: logLevel.NOTHING,
    });
    this.#topics = topics;
    this.#partitions = partitions;
    this.#tally = tally;
  }

  /**
   * Runs until `signal` aborts, then waits until everything is read.
   * @param perSecond records per second across all topics
   */
  async run(perSecond: number, memberMs: number, signal: AbortSignal): Promise<void> {
    const admin = this.#kafka.admin();
    await admin.connect();
    const topics = this.#topics.map((topic) => ({ topic, numPartitions: this.#partitions }));
    await admin.createTopics({ topics, timeout: TIMEOUT_MS });
    await admin.disconnect();
    const permanentMember = await this.#member();
    const transientMember = this.#runTransientMember(memberMs, signal);
    await Promise.all(this.#topics.map((topic) => this.#produce(topic, perSecond / this.#topics.length, signal)));
    await transientMember;
    const end = performance.now() + TIMEOUT_MS;
    while (this.#unread() > 0 && performance.now() < end) await sleep(100);
    this.#tally.lost('kafka', this.#unread());
    await permanentMember.disconnect();
  }

  written(topic: string): Written[] {
    return Array.from({ length: this.#partitions }, (_, shard) => ({
      topic,
      where: `shard = ${shard}`,
      count: this.#written.get(`${topic}/${shard}`) ?? 0,
    }));
  }

  /** Reads all that a topic still holds from the start, including records that exist only in the archive. */
  async readAll(topic: string): Promise<void> {
    const admin = this.#kafka.admin();
    const consumer = this.#kafka.consumer({ groupId: `${GROUP}-all` });
    await Promise.all([admin.connect(), consumer.connect()]);
    const ends = Array.from({ length: this.#partitions }, (_, at) => this.#written.get(`${topic}/${at}`) ?? 0);
    const next = ends.map(() => -1);
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      autoCommit: false,
      eachBatch: async ({ batch: { partition, messages } }) => {
        for (const { offset, value } of messages) {
          const expected = next[partition] ?? -1;
          this.#tally.counted('kafka read again', 1);
          if (Number(offset) > expected && expected >= 0) {
            // retention may have deleted the records being read
            const offsets = await admin.fetchTopicOffsets(topic);
            const low = Number(offsets.find((one) => one.partition === partition)?.low);
            if (low < Number(offset)) this.#tally.lost(`kafka, read again at ${expected}`, Number(offset) - expected);
          }
          this.#check(topic, partition, offset, value);
          next[partition] = Number(offset) + 1;
        }
      },
    });
    const end = performance.now() + TIMEOUT_MS;
    const isRead = (): boolean => ends.every((count, at) => (next[at] ?? 0) >= count);
    while (!isRead() && performance.now() < end) await sleep(50);
    if (!isRead()) this.#tally.failed('kafka read again', `${next} of ${ends}`);
    await Promise.all([admin.disconnect(), consumer.disconnect()]);
  }

  async #produce(topic: string, perSecond: number, signal: AbortSignal): Promise<void> {
    const producer = this.#kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
    for await (const each of bursts(perSecond / this.#partitions, signal, SENDS_PER_SECOND)) {
      const batches = Array.from({ length: this.#partitions }, (_, partition) => {
        const first = this.#written.get(`${topic}/${partition}`) ?? 0;
        return Array.from({ length: each }, (_, at) => ({ partition, value: recordOf(first + at) }));
      });
      try {
        // one partition per call, because kafkajs can drop the others in a failover (see
        // docs/reference/operations/cluster-failures.md)
        await Promise.all(batches.map((messages) => producer.send({ topic, acks: -1, messages })));
      } catch (error) {
        // the outcome of the send is unknown, so from here on a record's value might not match its offset
        this.#tally.failed(`kafka produce to ${topic} (the producer stops)`, error);
        break;
      }
      for (let at = 0; at < this.#partitions; at++)
        this.#written.set(`${topic}/${at}`, (this.#written.get(`${topic}/${at}`) ?? 0) + each);
      this.#tally.counted('kafka written', each * this.#partitions);
    }
    await producer.disconnect();
  }

  async #member(): Promise<Consumer> {
    const consumer = this.#kafka.consumer({ groupId: GROUP, maxWaitTimeInMs: 1000 });
    await consumer.connect();
    await consumer.subscribe({ topics: [...this.#topics], fromBeginning: true });
    await consumer.run({ eachBatch: async (payload) => this.#handleBatch(payload) });
    return consumer;
  }

  /** Runs a second member that alternately joins and leaves. */
  async #runTransientMember(memberMs: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const backlog = new Map(this.#written);
      await sleep(memberMs, undefined, { signal }).catch(() => {});
      // a very short membership reads nothing, so its partitions would fall behind retention
      while (this.#unread(backlog) > 0 && !signal.aborted) await sleep(20);
      if (signal.aborted) return;
      try {
        const member = await this.#member();
        await sleep(memberMs, undefined, { signal }).catch(() => {});
        await member.disconnect();
      } catch (error) {
        this.#tally.failed('kafka group member', error);
      }
    }
  }

  /** A record may be redelivered after a rebalance, but none may be skipped. */
  #handleBatch({ batch: { topic, partition, messages } }: EachBatchPayload): void {
    const shard = `${topic}/${partition}`;
    for (const { offset, value } of messages) {
      const expected = this.#read.get(shard) ?? 0;
      this.#check(topic, partition, offset, value);
      if (Number(offset) < expected) {
        this.#tally.counted('kafka repeated', 1);
        continue;
      }
      this.#tally.counted('kafka read', 1);
      if (Number(offset) > expected) this.#countGap(topic, shard, expected, Number(offset));
      this.#read.set(shard, Number(offset) + 1);
    }
  }

  /** A gap is a loss, unless the later records have filled the memory engine. Only an accelerated run does that. */
  #countGap(topic: string, shard: string, from: number, to: number): void {
    const later = (this.#written.get(shard) ?? 0) - to;
    if (topic === 'memory' && later >= MIN_RECORDS_IN_MEMORY) this.#tally.counted('kafka evicted', to - from);
    else this.#tally.lost(`kafka ${shard} at ${from}, with ${later} later records`, to - from);
  }

  #check(topic: string, partition: number, offset: string, value: Buffer | null): void {
    if (value?.toString('latin1') !== recordOf(Number(offset)))
      this.#tally.failed(
        'kafka',
        `${topic}/${partition} has an unexpected value at offset ${offset}: ${value?.subarray(0, 20)}`,
      );
  }

  #unread(written: ReadonlyMap<string, number> = this.#written): number {
    let sum = 0;
    for (const [shard, count] of written) sum += Math.max(0, count - (this.#read.get(shard) ?? 0));
    return sum;
  }
}

function recordOf(number: number): string {
  return `${number} `.padEnd(VALUE_BYTES, '.');
}
