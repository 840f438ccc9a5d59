/** Tests messages that wait outside a queue's ready list: delayed ones, and held ones. */
import { expect, onTestFinished, test } from 'vitest';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { command, portOf, urlOf, withNode } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, http, send } from './clients.ts';

const sets = ['brokers.amqp.port=0', 'brokers.mqtt.amqpVirtualHost=/'];
const IN_MEMORY = { durable: false, autoDelete: true };
const AT_LEAST_ONCE = {
  'x-queue-type': 'quorum',
  'x-overflow': 'reject-publish',
  'x-dead-letter-strategy': 'at-least-once',
};

function declareDelayed(channel) {
  return channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
}

test('a delayed exchange delays a message however it arrives, and only for the queues behind it', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await declareDelayed(channel);
    await channel.assertExchange('alternate', 'direct', { alternateExchange: 'later' });
    await channel.assertExchange('bound', 'fanout');
    for (const from of ['bound', 'amq.topic']) await channel.bindExchange('later', from, '#');
    await channel.bindExchange('amq.fanout', 'later', '');
    await channel.bindExchange('amq.direct', 'bound', '');
    for (const [queue, from, options] of [
      ['due', 'later'],
      ['due-memory', 'amq.fanout', IN_MEMORY],
      ['now', 'amq.direct'],
    ]) {
      await channel.assertQueue(queue, options);
      await channel.bindQueue(queue, from, '');
    }
    const sources = { classic: {}, memory: IN_MEMORY, quorum: { arguments: AT_LEAST_ONCE } };
    const peer = await Peer.connect(portOf(node, 'mqtt'), 'p');
    onTestFinished(() => peer.drop());
    // a message that was not delayed by an hour would arrive before those of the second round
    for (const ms of [3_600_000, 1]) {
      const options = { headers: { 'x-delay': ms } };
      for (const exchange of ['alternate', 'bound']) await send(channel, exchange, '', `${exchange} ${ms}`, options);
      for (const [queue, more] of Object.entries(sources)) {
        await channel.assertQueue(queue, { ...more, messageTtl: 0, deadLetterExchange: 'later' });
        await send(channel, '', queue, `${queue} ${ms}`, options);
      }
      const properties = { userProperties: { 'x-delay': `${ms}` } };
      peer.send({ cmd: 'publish', topic: 'a/b', payload: `mqtt ${ms}`, qos: 1, messageId: 1, properties });
      await peer.next(20_000);
    }
    expect(await drainQueue(channel, 'now')).toEqual(['bound 3600000', 'bound 1']);
    for (const queue of ['due', 'due-memory']) {
      const got = [];
      await channel.consume(queue, (message) => got.push(`${message?.content}`));
      await expect
        .poll(() => got.toSorted())
        .toEqual(['alternate', 'bound', 'classic', 'memory', 'mqtt', 'quorum'].map((way) => `${way} 1`));
    }
  }));

test('held dead letters show in the management API, the command line and the metrics', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await channel.assertQueue('q', { messageTtl: 0, deadLetterExchange: 'missing', arguments: AT_LEAST_ONCE });
    for (const text of 'abc') await send(channel, '', 'q', text);
    const counts = { messages: 3, messages_ready: 0, messages_unacknowledged: 0 };
    await expect
      .poll(async () => (await http(node, 'GET queues/%2F/q')).json)
      .toMatchObject({ ...counts, messages_dlx: 3 });
    expect((await http(node, 'GET overview')).json.queue_totals).toMatchObject(counts);
    expect((await command(['queue', 'ls'], { node })).out).toMatch(/HELD\nq .* 3$/m);
    expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(/^robust_queue_held_messages\S+ 3$/m);
    await expect(channel.deleteQueue('q', { ifEmpty: true })).rejects.toThrow('not empty');
  }));

test('overdue delayed messages, and those that wait for a dead-letter topic, count as held until they move on', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await declareDelayed(channel);
    await channel.assertQueue('full', { maxLength: 1, overflow: 'reject-publish' });
    await channel.bindQueue('full', 'later', '');
    await send(channel, '', 'full', 'first');
    await send(channel, 'later', '', 'overdue', { headers: { 'x-delay': 1 } });
    await channel.assertQueue('source');
    await node.storage.alterTopic('source', { deadLetterTopic: 'full' });
    await send(channel, '', 'source', 'rejected');
    channel.reject(await channel.get('source'), false);
    const held = async () => (await http(node, 'GET v1/backlogs?sort=name')).json.queues.map((queue) => queue.held);
    await expect.poll(held).toEqual([1, 1]);
    expect((await http(node, 'GET queues')).json).toMatchObject([{ messages: 2 }, { messages: 1 }]);
    await channel.consume('full', () => {});
    await expect.poll(held).toEqual([0, 0]);
  }));

test('a policy reports at-least-once as unapplied while the queue does not reject publishes', () =>
  withNode({ sets }, async (node) => {
    await http(node, 'PUT queues/%2F/q', { arguments: { 'x-queue-type': 'quorum' } });
    for (const [overflow, unapplied] of [
      ['drop-head', ['dead-letter-strategy']],
      ['reject-publish', undefined],
    ]) {
      const definition = { overflow, 'dead-letter-exchange': '', 'dead-letter-strategy': 'at-least-once' };
      await http(node, 'PUT policies/%2F/p', { pattern: '', definition });
      expect((await http(node, 'GET queues/%2F/q')).json.unapplied_policy_keys).toEqual(unapplied);
    }
  }));
