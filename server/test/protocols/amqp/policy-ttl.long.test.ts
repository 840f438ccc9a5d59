/** A message keeps the queue TTL that applied when it was enqueued, as in RabbitMQ. */
import { silentLogger, systemClock } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { configIn, inFolder, withNode } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, http, send } from './clients.ts';

const sets = ['brokers.amqp.port=0'];
const HOUR = 3_600_000;

async function setTtl(node, queue, ms, kind = 'policies') {
  const body = { pattern: `^${queue}$`, definition: ms === undefined ? { expires: 99 * HOUR } : { 'message-ttl': ms } };
  expect((await http(node, `PUT ${kind}/%2F/${queue}`, body)).status).toBeLessThan(300);
}

test.each([
  ['a classic', {}],
  ['a quorum', { arguments: { 'x-queue-type': 'quorum' } }],
  ['a priority', { maxPriority: 1 }],
  ['an in-memory', { durable: false, autoDelete: true }],
])('in %s queue, a TTL that is set, lowered, raised or removed applies only to later messages', (_, options) => {
  let aheadMs = 0;
  const clock = {
    monotonic: () => systemClock.monotonic(),
    wall: () => systemClock.wall() + aheadMs,
    timer: (ms, run) => systemClock.timer(ms, run),
  };
  return withNode({ sets, world: { clock } }, async (node) => {
    const channel = await channelOn(node);
    const changes = { set: [undefined, 0], lowered: [3 * HOUR, HOUR], raised: [HOUR, 3 * HOUR], removed: [HOUR] };
    for (const [queue, [before, after]] of Object.entries(changes)) {
      await channel.assertQueue(queue, options);
      await setTtl(node, queue, before);
      await send(channel, '', queue, 'old', { priority: 1 });
      if (after === undefined) await http(node, `DELETE policies/%2F/${queue}`);
      else await setTtl(node, queue, after);
      await send(channel, '', queue, 'new');
    }
    await channel.get('set');
    await channel.recover();
    aheadMs = 2 * HOUR;
    const left = {};
    for (const queue of Object.keys(changes)) left[queue] = await drainQueue(channel, queue);
    expect(left).toEqual({ set: ['old'], lowered: ['old'], raised: ['new'], removed: ['new'] });
  });
});

test("records of other protocols keep their TTL under an operator policy's, also after a restart", () =>
  inFolder(async (folder) => {
    const run = async (use) => {
      const node = await startNode(await configIn(folder, sets), { logger: silentLogger });
      await use(node, await channelOn(node)).finally(() => node.stop());
    };
    await run(async (node, channel) => {
      await channel.assertQueue('q');
      await http(node, 'POST v1/topics/q/records', { records: [{ value: 'old' }] });
      await setTtl(node, 'q', 0, 'operator-policies');
      await http(node, 'POST v1/topics/q/records', { records: [{ value: 'new' }] });
    });
    await run(async (_, channel) => expect(await drainQueue(channel, 'q')).toEqual(['old']));
  }));
