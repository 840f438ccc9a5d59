import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, onTestFinished } from 'vitest';

const SOON = { timeout: 90_000, interval: 20 };

export interface Places {
  /** Where messages are published, and where they are read. */
  readonly publish: number;
  readonly subscribe: number;
  readonly kafka: number;
}

/** Numbered messages of MQTT, read by a session of QoS 1, one of QoS 2 and a consumer group of Kafka. */
export class NumberedLoad {
  readonly got: Record<string, number[]> = { 'session-1': [], 'session-2': [], group: [] };
  /** Acknowledged. */
  sent = 0;
  readonly #ends: (() => Promise<unknown>)[] = [];
  #publisher: mqtt.MqttClient;
  #publishing: Promise<void> | undefined;
  #isOver = false;

  /** `isNew`: else the sessions must be there. */
  async connect({ publish, subscribe, kafka }: Places, isNew: boolean): Promise<this> {
    onTestFinished(() => this.close());
    for (const qos of [1, 2] as const) {
      const clientId = `session-${qos}`;
      const client = mqtt.connect(`mqtt://127.0.0.1:${subscribe}`, { clientId, clean: false });
      this.#ends.push(() => client.endAsync(true));
      client.on('message', (_, payload) => this.got[clientId].push(Number(payload)));
      const { sessionPresent } = await new Promise<mqtt.IConnackPacket>((resolve) => client.once('connect', resolve));
      expect(sessionPresent).toBe(!isNew);
      if (isNew) await client.subscribeAsync('numbers', { qos });
    }
    this.#publisher = await mqtt.connectAsync(`mqtt://127.0.0.1:${publish}`);
    this.#ends.push(() => this.#publisher.endAsync(true));
    const consumer = new Kafka({ brokers: [`127.0.0.1:${kafka}`], logLevel: logLevel.NOTHING }).consumer({
      groupId: 'group',
      maxWaitTimeInMs: 50,
      sessionTimeout: 6000,
      heartbeatInterval: 500,
    });
    this.#ends.push(() => consumer.disconnect());
    await consumer.subscribe({ topic: 'numbers', fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void this.got.group.push(Number(message.value)) });
    return this;
  }

  async run(): Promise<void> {
    this.#publishing = (async () => {
      for (; !this.#isOver; this.sent++) await this.#publisher.publishAsync('numbers', `${this.sent}`, { qos: 2 });
    })();
    // so long that each reader's position is stored
    await expect.poll(() => Math.min(...Object.values(this.got).map(({ length }) => length)), SOON).toBeGreaterThan(50);
  }

  async close(): Promise<void> {
    this.#isOver = true;
    await this.#publishing;
    await Promise.all(this.#ends.splice(0).map((end) => end()));
  }

  /**
   * Each reader of a restored log of `end` messages goes on without a gap behind what it `had` when the snapshot was
   * finished.
   */
  async expectGoesOn(had: Readonly<Record<string, number>>, end: number): Promise<void> {
    await this.#publisher.publishAsync('numbers', `${end}`, { qos: 2 });
    for (const [reader, got] of Object.entries(this.got)) {
      await expect.poll(() => got.at(-1), SOON).toBe(end);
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
