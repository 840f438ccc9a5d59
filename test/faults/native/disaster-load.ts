import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import kafkajs from 'kafkajs';
import mqtt from 'mqtt';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';

const PAUSE_MS = 50;

/** Producers of three protocols, each with its own topic. They note when each value was acknowledged. */
export class DisasterLoad {
  static readonly topics = ['orders', 'sensors', 'jobs'];
  readonly acknowledgedAt = new Map<string, number>();
  readonly errors: unknown[] = [];
  readonly #closers: (() => Promise<unknown>)[] = [];
  #isStopped = false;

  /** @param run the prefix of all values, except those of aborted transactions */
  async start(nodes: ClusterNodes, run: string): Promise<void> {
    const brokers = [`127.0.0.1:${nodes.port('kafka')}`];
    const producer = new kafkajs.Kafka({ brokers, logLevel: 0 }).producer({ transactionalId: 'shop' });
    await producer.connect();
    const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${nodes.port('mqtt')}`, { reconnectPeriod: 0 });
    const connection = await amqp.connect(`amqp://127.0.0.1:${nodes.port('amqp')}`);
    for (const client of [device, connection]) client.on('error', (error) => this.#failed(error));
    this.#closers.push(
      () => producer.disconnect(),
      () => device.endAsync(true),
      () => connection.close(),
    );
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue('jobs', { durable: true });

    const transact = async (values: string[], end: 'commit' | 'abort') => {
      const transaction = await producer.transaction();
      await transaction.send({ topic: 'orders', messages: values.map((value) => ({ key: value, value })) });
      await transaction[end]();
    };
    await Promise.all([
      this.#repeat(`${run}-order`, async (values) => {
        await transact(
          values.map((value) => `aborted-${value}`),
          'abort',
        );
        await transact(values, 'commit');
      }),
      this.#repeat(`${run}-reading`, (values) =>
        Promise.all(values.map((value) => device.publishAsync('sensors', value, { qos: 1 }))),
      ),
      this.#repeat(`${run}-job`, (values) => {
        for (const value of values) channel.sendToQueue('jobs', Buffer.from(value));
        return channel.waitForConfirms();
      }),
    ]);
  }

  stop(): void {
    this.#isStopped = true;
    for (const close of this.#closers.splice(0)) close().catch(() => {}); // the nodes may be dead
  }

  /** Resolves after the first acknowledgement, and continues in the background. */
  async #repeat(prefix: string, send: (values: string[]) => Promise<unknown>): Promise<void> {
    let next = 0;
    const step = async () => {
      const values = Array.from({ length: 10 }, () => `${prefix}-${next++}`);
      await send(values);
      if (!this.#isStopped) for (const value of values) this.acknowledgedAt.set(value, Date.now());
      await sleep(PAUSE_MS);
    };
    await step();
    (async () => {
      while (!this.#isStopped) await step();
    })().catch((error) => this.#failed(error));
  }

  #failed(error: unknown): void {
    if (!this.#isStopped) this.errors.push(error);
  }
}
