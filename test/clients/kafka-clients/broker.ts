import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import kafkajs, { type Admin, type Producer } from 'kafkajs';
import { expect, vi } from 'vitest';

const { ConfigResourceTypes, Kafka, logLevel } = kafkajs;

const run = promisify(execFile);
const TIMEOUT_MS = 30_000;

/** Observes a client's effects through other clients, and writes records for it to read. */
export class Broker {
  readonly address: string;
  readonly #admin: Admin;
  readonly #producer: Producer;

  constructor(address: string) {
    this.address = address;
    const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });
    this.#admin = kafka.admin();
    // The producer is idempotent, so that its retries add no duplicates.
    this.#producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
  }

  async connect(): Promise<void> {
    await Promise.all([this.#admin.connect(), this.#producer.connect()]);
  }

  async disconnect(): Promise<void> {
    await Promise.all([this.#admin.disconnect(), this.#producer.disconnect()]);
  }

  async create(topic: string, numPartitions = 1): Promise<void> {
    await this.#admin.createTopics({ waitForLeaders: false, topics: [{ topic, numPartitions }] });
    await this.untilPartitions(topic, numPartitions);
  }

  /**
   * Sends one record to each partition, in turn. If partitions of two nodes have moved, kafkajs retries a request for
   * all of them before the slower node has answered, and skips a sequence number.
   */
  async send(topic: string, values: readonly string[]): Promise<void> {
    for (const [partition, value] of values.entries())
      await this.#producer.send({ topic, messages: [{ value, partition }] });
  }

  /**
   * Waits until the topic has `count` partitions. Apache Kafka's brokers learn of new partitions only shortly after
   * they respond.
   */
  async untilPartitions(topic: string, count: number): Promise<void> {
    const partitions = async (): Promise<number | undefined> => {
      const { topics } = await this.#admin.fetchTopicMetadata({ topics: [topic] });
      return topics[0]?.partitions.length;
    };
    await vi.waitFor(async () => expect(await partitions()).toBe(count), { timeout: TIMEOUT_MS });
  }

  async untilConfig(topic: string, name: string, value: string): Promise<void> {
    const resource = { type: ConfigResourceTypes.TOPIC, name: topic, configNames: [name] };
    const config = async (): Promise<string | undefined> => {
      const { resources } = await this.#admin.describeConfigs({ resources: [resource], includeSynonyms: false });
      return resources[0]?.configEntries[0]?.configValue;
    };
    await vi.waitFor(async () => expect(await config()).toBe(value), { timeout: TIMEOUT_MS });
  }

  /** Returns `OFFSET VALUE` for every record that a reader of partition 0 gets from the beginning. */
  async records(topic: string, isolation = 'read_committed'): Promise<string[]> {
    const args = ['-b', this.address, '-C', '-t', topic, '-p', '0', '-o', 'beginning', '-f', '%o %s\n'];
    // stop at the end without waiting for more
    const toEnd = ['-e', '-q', '-X', 'fetch.wait.max.ms=10'];
    const { stdout } = await run('kcat', [...args, ...toEnd, '-X', `isolation.level=${isolation}`], {
      timeout: 60_000,
    });
    return stdout.split('\n').slice(0, -1);
  }
}
