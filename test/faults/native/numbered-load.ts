import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, onTestFinished } from 'vitest';

const POLL_OPTIONS = { timeout: 90_000, interval: 20 };

export interface LoadPorts {
  /** The ports for publishing and for reading. */
  readonly publish: number;
  readonly subscribe: number;
  readonly kafka: number;
}

/** Numbered MQTT messages, read by a QoS 1 session, a QoS 2 session and a Kafka consumer group. */
export class NumberedLoad {
  readonly got: Record<string, number[]> = { 'session-1': [], 'session-2': [], group: [] };
  /** Number of acknowledged messages. */
  sent = 0;
  readonly #cleanups: (() => Promise<unknown>)[] = [];
  #publisher: mqtt.MqttClient;
  #publishing: Promise<void> | undefined;
  #isOver = false;

  /** Connects the publisher and the readers. Unless `isNew` is set, the MQTT sessions must already exist. */
  async connect({ publish, subscribe, kafka }: LoadPorts, isNew: boolean): Promise<this> {
    onTestFinished(() => this.close());
    for (const qos of [1, 2] as const) {
      const clientId = `session-${qos}`;
      const client = mqtt.connect(`mqtt://127.0.0.1:${subscribe}`, { clientId, clean: false });
      this.#cleanups.push(() => client.endAsync(true));
      client.on('message', (_, payload) => this.got[clientId].push(Number(payload)));
      const { sessionPresent } = await new Promise<mqtt.IConnackPacket>((resolve) => client.once('connect', resolve));
      expect(sessionPresent).toBe(!isNew);
      if (isNew) await client.subscribeAsync('numbers', { qos });
    }
    this.#publisher = await mqtt.connectAsync(`mqtt://127.0.0.1:${publish}`);
    this.#cleanups.push(() => this.#publisher.endAsync(true));
    const consumer = new Kafka({ brokers: [`127.0.0.1:${kafka}`], logLevel: logLevel.NOTHING }).consumer({
      groupId: 'group',
      maxWaitTimeInMs: 50,
      sessionTimeout: 6000,
      heartbeatInterval: 500,
    });
    this.#cleanups.push(() => consumer.disconnect());
    await consumer.subscribe({ topic: 'numbers', fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void this.got.group.push(Number(message.value)) });
    return this;
  }

  async run(): Promise<void> {
    this.#publishing = (async () => {
      for (; !this.#isOver; this.sent++) await this.#publisher.publishAsync('numbers', `${this.sent}`, { qos: 2 });
    })();
    // run long enough for each reader's position to be stored
    await expect
      .poll(() => Math.min(...Object.values(this.got).map(({ length }) => length)), POLL_OPTIONS)
      .toBeGreaterThan(50);
  }

  async close(): Promise<void> {
    this.#isOver = true;
    await this.#publishing;
    await Promise.all(this.#cleanups.splice(0).map((end) => end()));
  }

  /**
   * Asserts that, on a restored log of `end` messages, each reader continues without a gap. `had` holds each reader's
   * position when the snapshot finished.
   */
  async expectResumes(had: Readonly<Record<string, number>>, end: number): Promise<void> {
    await this.#publisher.publishAsync('numbers', `${end}`, { qos: 2 });
    for (const [reader, got] of Object.entries(this.got)) {
      await expect.poll(() => got.at(-1), POLL_OPTIONS).toBe(end);
      expect(got[0], reader).toBeLessThanOrEqual(had[reader]);
      expect(got, reader).toEqual(Array.from({ length: end + 1 - got[0] }, (_, i) => got[0] + i));
    }
    expect(this.got.group[0]).toBeGreaterThan(0);
  }

  /** The next number that each reader expects. */
  positions(): Record<string, number> {
    return Object.fromEntries(Object.entries(this.got).map(([reader, got]) => [reader, (got.at(-1) ?? -1) + 1]));
  }
}
