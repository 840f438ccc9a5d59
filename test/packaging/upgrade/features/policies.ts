import assert from 'node:assert/strict';
import { type ConfirmChannel, connect } from 'amqplib';
import { numbered } from '../../../support/bridge-site.ts';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import { until } from '../../../support/wait.ts';
import type { Feature, Stage } from './feature.ts';

/** The operator policy's limit, which is below the policy's. */
const MAX_LENGTH = 3;
const MESSAGES_PER_STAGE = 10;

/**
 * A policy dead-letters what exceeds an operator policy's length limit. Each stage adds a queue, and publishes to all
 * queues so far, so the policies must apply to new queues and to those that the other version declared.
 */
export class Policies implements Feature {
  /** The messages that were published to each queue. */
  readonly #sent = new Map<string, string[]>();

  async begin(nodes: ClusterNodes): Promise<void> {
    await withChannel(nodes, 1, async (channel) => {
      await channel.assertExchange('spill', 'fanout');
      await channel.assertQueue('spilled');
      await channel.bindQueue('spilled', 'spill', '');
    });
    const put = (path: string, definition: object) =>
      nodes.admin(1, 'PUT', path, { pattern: '^capped', 'apply-to': 'queues', definition });
    await put('/api/policies/%2F/spill', { 'max-length': 5, 'dead-letter-exchange': 'spill' });
    await put('/api/operator-policies/%2F/limit', { 'max-length': MAX_LENGTH });
  }

  async check({ nodes, asked }: Stage): Promise<void> {
    await withChannel(nodes, asked, async (channel) => {
      const { queue: added } = await channel.assertQueue(`capped-${this.#sent.size}`);
      this.#sent.set(added, []);
      for (const [queue, sent] of this.#sent)
        for (const number of numbered(MESSAGES_PER_STAGE, sent.length)) {
          sent.push(`${queue} ${number}`);
          channel.sendToQueue(queue, Buffer.from(`${queue} ${number}`), { persistent: true });
        }
      await channel.waitForConfirms();
      const lengths = [...this.#sent.keys()].map((queue) => [queue, MAX_LENGTH] as const);
      for (const [queue, length] of [...lengths, ['spilled', this.#overflow().length] as const])
        await until(`${queue} to have ${length} messages`, async () => {
          const { messageCount } = await channel.checkQueue(queue);
          return messageCount === length || `${messageCount}`;
        });
    });
  }

  async finish({ nodes, asked }: Stage): Promise<string> {
    await withChannel(nodes, asked, async (channel) => {
      for (const [queue, sent] of this.#sent) assert.deepEqual(await drain(channel, queue), sent.slice(-MAX_LENGTH));
      assert.deepEqual((await drain(channel, 'spilled')).sort(), this.#overflow().sort());
    });
    return `the policies limited ${this.#sent.size} queues, and dead-lettered ${this.#overflow().length} messages once each`;
  }

  #overflow(): string[] {
    return [...this.#sent.values()].flatMap((sent) => sent.slice(0, -MAX_LENGTH));
  }
}

async function withChannel(
  nodes: ClusterNodes,
  id: number,
  use: (channel: ConfirmChannel) => Promise<void>,
): Promise<void> {
  const connection = await connect(`amqp://127.0.0.1:${nodes.portsOf(id).amqp}`);
  // an error also rejects the call that caused it
  const ignore = (): void => {};
  await use((await connection.on('error', ignore).createConfirmChannel()).on('error', ignore));
  await connection.close();
}

async function drain(channel: ConfirmChannel, queue: string): Promise<string[]> {
  const values: string[] = [];
  for (;;) {
    const message = await channel.get(queue, { noAck: true });
    if (message === false) return values;
    values.push(`${message.content}`);
  }
}
