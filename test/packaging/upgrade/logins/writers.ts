import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import type { Ports } from '../../../support/server-process.ts';
import { until } from '../../../support/wait.ts';
import { enqueue, isRefusal, kafkaAt, type Login, produce, publish, withChannel } from './clients.ts';

export const TOPIC = 'events';
export const QUEUE = 'jobs';
const WRITER: Login = { username: 'writer', password: 'password-of-writer' };
const PAUSE_MS = 200;

const SEND: Readonly<Record<string, (ports: Ports, value: string) => Promise<void>>> = {
  kafka: (ports, value) => produce(kafkaAt(ports, WRITER), TOPIC, value),
  mqtt: (ports, value) => publish(ports, WRITER, TOPIC, value),
  amqp: (ports, value) => enqueue(ports, WRITER, QUEUE, value),
};

/**
 * A user writes over Kafka, MQTT and AMQP throughout, and logs in at the next node for each message. A node may be
 * unavailable, but must never refuse the user, also while it starts or stops.
 */
export class Writers {
  readonly #nodes: ClusterNodes;
  readonly #acknowledged = new Map(Object.keys(SEND).map((protocol) => [protocol, [] as string[]]));
  readonly #refusals: string[] = [];
  #running: Promise<unknown> | undefined;
  #isStopped = false;

  constructor(nodes: ClusterNodes) {
    this.#nodes = nodes;
  }

  async start(): Promise<void> {
    const nodes = this.#nodes;
    await nodes.admin(1, 'POST', 'topics', { name: TOPIC, settings: { shards: 3 } });
    await nodes.admin(1, 'PUT', `users/${WRITER.username}`, { role: 'write', password: WRITER.password });
    for (const id of nodes.ids)
      await until(`node ${id} to know the writer`, () =>
        withChannel(nodes.portsOf(id), WRITER, (channel) => channel.assertQueue(QUEUE).then(() => true)),
      );
    this.#running = Promise.all([...this.#acknowledged].map(([protocol, values]) => this.#write(protocol, values)));
  }

  /** Waits until each protocol has a new message acknowledged. */
  async served(): Promise<void> {
    for (const [protocol, values] of this.#acknowledged) {
      const before = values.length;
      await until(`a write over ${protocol}`, () => values.length > before);
    }
    assert.deepEqual(this.#refusals, []);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Stops writing, and reads everything that was acknowledged. @returns the number of messages */
  async finish(): Promise<number> {
    this.stop();
    await this.#running;
    assert.deepEqual(this.#refusals, []);
    const ports = this.#nodes.portsOf(1);
    const acknowledged = [...this.#acknowledged.values()].flat();
    const missing = new Set(acknowledged);
    const consumer = kafkaAt(ports, WRITER).consumer({ groupId: 'audit', retry: { retries: 5 } });
    await consumer.subscribe({ topic: TOPIC, fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void missing.delete(`${message.value}`) });
    await withChannel(ports, WRITER, async (channel) => {
      await channel.consume(QUEUE, (message) => missing.delete(`${message?.content}`), { noAck: true });
      await until('every acknowledged message', () => missing.size === 0 || `missing: ${[...missing]}`);
    });
    await consumer.disconnect();
    return acknowledged.length;
  }

  async #write(protocol: string, acknowledged: string[]): Promise<void> {
    const { ids } = this.#nodes;
    for (let count = 0; !this.#isStopped; count++) {
      const [id, value] = [ids[count % ids.length], `${protocol}-${count}`];
      try {
        await SEND[protocol](this.#nodes.portsOf(id), value);
        acknowledged.push(value);
      } catch (error) {
        if (isRefusal(error)) this.#refusals.push(`${value} at node ${id}: ${error}`);
      }
      await sleep(PAUSE_MS);
    }
  }
}
