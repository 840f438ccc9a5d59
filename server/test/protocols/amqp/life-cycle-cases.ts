/** MQTT clients under RabbitMQ's permissions, rotated users and repeated imports. RabbitMQ 4.2 runs these too. */
import { expect, onTestFinished } from 'vitest';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { portOf, urlOf } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, PASSWORD, POLL_OPTIONS, send } from './clients.ts';

const ALL = { configure: '.*', write: '.*', read: '.*' };
const SUBSCRIBER = '^(amq\\.topic|mqtt-subscription-.*)$';

/** Patterns, topic patterns, a filter, and whether client `c` of `u` may publish to `d/c/v1.2`, and subscribe. */
const MQTT_CASES = [
  [{}, undefined, 'd/c/#', [true, true]],
  [{ configure: SUBSCRIBER, write: SUBSCRIBER, read: SUBSCRIBER }, undefined, 'd/c/+', [true, true]],
  [{ configure: '' }, undefined, 'd/c/on', [true, false]],
  [{ write: '^amq\\.topic$' }, undefined, 'd/c/on', [true, false]],
  [{ read: '^amq\\.topic$' }, undefined, 'd/c/on', [true, false]],
  [{ read: '^mqtt-' }, undefined, 'd/c/on', [true, false]],
  [{ write: '^mqtt-' }, undefined, 'd/c/on', [false, true]],
  [{}, { write: '^d\\.{client_id}\\.v1\\.2$', read: '^d\\.{client_id}\\.' }, 'd/c/#', [true, true]],
  [{}, { write: '^d\\.{username}\\.', read: '^d\\.{username}\\.' }, 'd/c/on', [false, false]],
  [{}, { write: '', read: '^d\\.\\*\\.#$' }, 'd/+/#', [false, true]],
];

export async function deviceOn(node, username, clientId, options = {}) {
  const peer = await Peer.connect(portOf(node, 'mqtt'), clientId, {
    username,
    password: Buffer.from(PASSWORD),
    ...options,
  });
  onTestFinished(() => peer.drop());
  return peer;
}

export function importUser(node, name, patterns = {}, more = {}) {
  const permissions = [{ user: name, vhost: '/', ...ALL, ...patterns }];
  return api(node, 'POST definitions', { users: [{ name, password: PASSWORD, tags: [] }], permissions, ...more });
}

export const LIFE_CYCLE_CASES = {
  async 'permissions decide on MQTT clients, and a refused message of MQTT 3 is not acknowledged'(node) {
    await importUser(node, 'service');
    const service = await channelOn(node, { user: 'service' });
    await service.assertQueue('up');
    await service.bindQueue('up', 'amq.topic', 'd.#');
    let clients = 0;
    for (const [patterns, keys = { write: '.*', read: '.*' }, filter, [publishes, subscribes]] of MQTT_CASES) {
      const about = JSON.stringify([patterns, keys]);
      await importUser(node, 'u', patterns, {
        topic_permissions: [{ user: 'u', vhost: '/', exchange: 'amq.topic', ...keys }],
      });
      // RabbitMQ cleans up after a client id asynchronously, so none is used twice
      const [from, to] = [`c${clients++}`, `c${clients++}`];
      const publisher = await deviceOn(node, 'u', from, { version: 4 });
      publisher.send({ cmd: 'publish', topic: `d/${from}/v1.2`, payload: 'up', qos: 1, messageId: 1 });
      const answer = await publisher.next(20_000);
      const copies = (await drainQueue(service, 'up')).filter((text) => text === 'up');
      expect([answer.cmd ?? answer, copies], about).toEqual(publishes ? ['puback', ['up']] : ['closed', []]);
      const subscriber = await deviceOn(node, 'u', to);
      subscriber.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: filter.replace('c', to), qos: 1 }] });
      expect((await subscriber.next(20_000)).granted, about).toEqual([subscribes ? 1 : 0x87]);
      if (!subscribes) continue;
      await send(service, 'amq.topic', `d.${to}.on`, 'down');
      expect(await subscriber.next(20_000), about).toMatchObject({ payload: Buffer.from('down') });
      await subscriber.leave();
    }
  },

  async 'a message that reaches MQTT through a binding needs write on its first exchange only'(node) {
    await importUser(node, 'service');
    await importUser(node, 'sender', { write: '^amq\\.direct$' });
    await (await channelOn(node, { user: 'service' })).bindExchange('amq.topic', 'amq.direct', 'e.f');
    const subscriber = await deviceOn(node, 'service', 's');
    await subscriber.subscribe('e/f');
    await send(await channelOn(node, { user: 'sender' }), 'amq.direct', 'e.f', 'down');
    expect(await subscriber.take(1)).toEqual(['down']);
  },

  async 'a QoS 1 message that a full queue refuses reaches the other queues at each attempt'(node) {
    await importUser(node, 'service');
    const [service, device] = [await channelOn(node, { user: 'service' }), await deviceOn(node, 'service', 'f')];
    for (const [queue, maxLength] of Object.entries({ full: 0, roomy: 9 })) {
      await service.assertQueue(queue, { maxLength, arguments: { 'x-overflow': 'reject-publish' } });
      await service.bindQueue(queue, 'amq.topic', 'f.g');
    }
    for (const messageId of [1, 2]) device.send({ cmd: 'publish', topic: 'f/g', payload: 'x', qos: 1, messageId });
    await expect.poll(async () => (await service.checkQueue('roomy')).messageCount, POLL_OPTIONS).toBe(2);
    expect(await drainQueue(service, 'full')).toEqual([]);
  },

  async "a dead-letter route outlives its author's permission, and its author"(node) {
    for (const name of ['deploy', 'service']) await importUser(node, name);
    const [deploy, service] = [await channelOn(node, { user: 'deploy' }), await channelOn(node, { user: 'service' })];
    await deploy.assertQueue('retry', { messageTtl: 0, deadLetterExchange: 'amq.fanout' });
    await service.assertQueue('work');
    await service.bindQueue('work', 'amq.fanout', '');
    for (const request of ['DELETE permissions/%2F/deploy', 'DELETE users/deploy', 'PUT users/deploy']) {
      await api(node, request, { tags: [], password: PASSWORD });
      await send(service, '', 'retry', request);
      await expect.poll(() => drainQueue(service, 'work'), POLL_OPTIONS).toEqual([request]);
    }
  },

  async 'basic.get does not count as a consumer'(node) {
    await importUser(node, 'service');
    const channel = await channelOn(node, { user: 'service' });
    await channel.assertQueue('polled');
    for (const text of ['1', '2']) await send(channel, '', 'polled', text);
    await channel.get('polled');
    expect(await channel.checkQueue('polled')).toMatchObject({ messageCount: 1, consumerCount: 0 });
  },

  async "a stream's message count is the number of dead letters that it has received"(node) {
    await importUser(node, 'service');
    const [channel, got] = [await channelOn(node, { user: 'service' }), []];
    await channel.assertQueue('history', { arguments: { 'x-queue-type': 'stream' } });
    await channel.assertQueue('brief', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'history' });
    await channel.prefetch(9);
    await channel.consume('history', (message) => got.push(message));
    for (const text of ['1', '2', '3']) await send(channel, '', 'brief', text);
    await expect.poll(() => got, POLL_OPTIONS).toHaveLength(3);
    await expect.poll(() => channel.checkQueue('history'), POLL_OPTIONS).toMatchObject({ messageCount: 3 });
  },

  async 'a user that is read and written back keeps its password'(node) {
    await importUser(node, 'kept');
    const changed = { ...(await api(node, 'GET users/kept')), tags: ['monitoring'] };
    await api(node, 'PUT users/kept', changed);
    await api(node, 'POST definitions', { users: [changed] });
    expect(await api(node, 'GET users/kept')).toEqual(changed);
    await channelOn(node, { user: 'kept' });
  },

  async 'an import replaces passwords, tags and policies, and restores a deleted user'(node) {
    const post = (password, tags, length) =>
      importUser(
        node,
        'leaked',
        {},
        {
          users: [{ name: 'leaked', password, tags }],
          policies: [
            {
              vhost: '/',
              name: 'p',
              pattern: '^short$',
              'apply-to': 'queues',
              priority: 0,
              definition: { 'max-length': length },
            },
          ],
        },
      );
    await post(PASSWORD, ['administrator'], 5);
    await post('another-password', [], 1);
    await expect(channelOn(node, { user: 'leaked' })).rejects.toThrow('403');
    expect((await api(node, 'GET users/leaked')).tags).toEqual([]);
    await api(node, 'DELETE users/leaked');
    await importUser(node, 'leaked');
    const channel = await channelOn(node, { user: 'leaked' });
    await channel.assertQueue('short');
    for (const text of ['1', '2']) await send(channel, '', 'short', text);
    expect(await drainQueue(channel, 'short')).toEqual(['2']);
  },
};

async function api(node, request, body) {
  const [method, path] = request.split(' ');
  const headers = { 'content-type': 'application/json', authorization: `Basic ${btoa('guest:guest')}` };
  const answer = await fetch(`${urlOf(node)}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await answer.text();
  expect(answer.ok, text).toBe(true);
  return text && JSON.parse(text);
}
