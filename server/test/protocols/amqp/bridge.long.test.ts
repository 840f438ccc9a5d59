/** Tests the bridge between MQTT and AMQP through amq.topic. */
import { once } from 'node:events';
import { join } from 'node:path';
import { Publisher } from '@robustmq/broker-common/internal/log';
import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { StorageError, silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import rhea from 'rhea';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Target } from '../../../../brokers/common/src/state/target.ts';
import { Wills } from '../../../../brokers/mqtt/src/wills.ts';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { freePorts } from '../../../../test/support/free-port.ts';
import { ServerProcess } from '../../../../test/support/server-process.ts';
import { command, configIn, inFolder, portOf, urlOf, withNode } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, http, PASSWORD, send } from './clients.ts';

const BRIDGE = 'brokers.mqtt.amqpVirtualHost=/';
const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
const [NOT_AUTHORIZED, NAME_INVALID, QUOTA_EXCEEDED] = [0x87, 0x90, 0x97];
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
/** Adapts a server process's ports to the helpers written for in-process nodes. */
const asNode = (ports) => ({ listeners: () => Object.entries(ports).map(([protocol, port]) => ({ protocol, port })) });

function withBridge(run, sets = []) {
  return withNode({ sets: ['brokers.amqp.port=0', BRIDGE, ...sets, 'access.anonymous=admin'] }, async (node) =>
    run(node, await channelOn(node)),
  );
}

async function mqttOn(node, clientId, { filter, user, ...options } = {}) {
  const login = user && { username: user, password: Buffer.from(PASSWORD) };
  const peer = await Peer.connect(portOf(node, 'mqtt'), clientId, { ...login, ...options });
  onTestFinished(() => peer.drop());
  if (filter !== undefined) await peer.subscribe(filter);
  return peer;
}

/** @returns the reason code of the PUBACK or PUBREC */
async function publish(peer, topic, payload, more = {}) {
  peer.send({ cmd: 'publish', topic, payload, qos: 1, messageId: 1, ...more });
  const answer = await peer.next(20_000);
  return answer.cmd === undefined ? answer : (answer.reasonCode ?? 0);
}

async function declareAndBind(channel, queue, key, options = {}) {
  await channel.assertQueue(queue, options);
  await channel.bindQueue(queue, 'amq.topic', key);
}

/** Returns the counts of stored and refused messages in one direction. */
async function counts(node, to) {
  const text = await (await fetch(`${urlOf(node)}/metrics`)).text();
  const count = (name) => new RegExp(`^robust_bridge_${name}_total\\S*to="${to}"\\S* (\\d+)`, 'm').exec(text)?.[1];
  return [Number(count('messages')), Number(count('refused'))];
}

test('nothing is bridged by default, and the setting requires the AMQP broker', async () => {
  await withNode({ sets: ['brokers.amqp.port=0'] }, async (node) => {
    const [channel, peer] = [await channelOn(node), await mqttOn(node, 'p', { filter: 'a/+' })];
    await declareAndBind(channel, 'q', '#');
    await send(channel, 'amq.topic', 'a.b', 'amqp');
    await publish(await mqttOn(node, 'other'), 'a/b', 'mqtt');
    expect([await peer.take(1), await drainQueue(channel, 'q')]).toEqual([['mqtt'], ['amqp']]);
  });
  await expect(withNode({ sets: [BRIDGE] }, async () => {})).rejects.toThrow('needs the AMQP broker');
  const sets = ['brokers.amqp.port=0', BRIDGE, 'brokers.mqtt.amqpFilters=["a/#/b"]'];
  const checked = await inFolder((cwd) => command(['check', ...sets.flatMap((set) => ['--set', set])], { cwd }));
  expect(checked.error + checked.out).toContain('amqpFilters[0]');
});

test('messages are bridged when the configuration lists AMQP before MQTT', () => {
  const change = (config) => ({
    ...config,
    brokers: config.brokers.toSorted((one, other) => one.name.localeCompare(other.name)),
  });
  return withNode({ sets: ['brokers.amqp.port=0', BRIDGE], change }, async (node) => {
    const [channel, peer] = [await channelOn(node), await mqttOn(node, 's', { filter: 'down/+' })];
    await declareAndBind(channel, 'q', 'up.*');
    await send(channel, 'amq.topic', 'down.a', 'amqp');
    await publish(await mqttOn(node, 'p'), 'up/a', 'mqtt');
    expect([await peer.take(1), await drainQueue(channel, 'q')]).toEqual([['amqp'], ['mqtt']]);
  });
});

test('messages are bridged once and in order in both directions, and only where a binding matches', () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'q', 'a.*');
    const [subscriber, publisher] = [
      await mqttOn(node, 's', { filter: 'a/#' }),
      await mqttOn(node, 'p', PERSISTENT_SESSION),
    ];
    const up = times(600, (at) => `up ${at}`);
    for (const [at, payload] of up.entries())
      publisher.send({ cmd: 'publish', topic: 'a/b', payload, qos: at < 590 ? at % 2 : 2, messageId: at + 1 });
    expect(await subscriber.take(600)).toEqual(up);
    await publish(await mqttOn(node, 'old', { version: 4 }), 'a/b/unbound', 'unbound');
    const down = times(600, (at) => `down ${at}`);
    for (const body of down) channel.publish('amq.topic', 'a.b', Buffer.from(body), { persistent: true });
    await channel.waitForConfirms();
    expect(await subscriber.atLeast(601)).toEqual(['unbound', ...down]);
    const got = [];
    await channel.consume('q', ({ content }) => got.push(`${content}`), { noAck: true });
    await expect.poll(() => got).toEqual([...up, ...down]);
    expect([...(await counts(node, 'amqp')), ...(await counts(node, 'mqtt'))]).toEqual([600, 0, 600, 0]);
  }));

test('names and properties are converted, so that a request gets its reply', () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'q', 'ask.#');
    const device = await mqttOn(node, 'd', { filter: 'reply/d' });
    const properties = {
      contentType: 'text/plain',
      messageExpiryInterval: 60,
      responseTopic: 'reply/d',
      correlationData: Buffer.from('42'),
      userProperties: { unit: ['C', 'F'], CC: 'other', 'robust.key': 'k' },
    };
    expect(await publish(device, 'ask/v1.2', 'question', { properties })).toBe(0);
    const request = await channel.get('q', { noAck: true });
    expect(request.fields).toMatchObject({ exchange: 'amq.topic', routingKey: 'ask.v1/2' });
    const { replyTo, correlationId, headers, ...others } = request.properties;
    expect(others).toMatchObject({ contentType: 'text/plain', expiration: '60000', deliveryMode: 2 });
    expect([replyTo, correlationId, headers]).toEqual(['reply.d', '42', { unit: 'C', 'x-reply-to-topic': 'reply.d' }]);

    await send(channel, 'amq.topic', replyTo, 'answer', {
      correlationId,
      replyTo: 'next.step',
      contentType: 'text/plain',
      expiration: 59_500,
      headers: { text: 'a', count: 1, flag: true, table: {}, 'robust.delay': '1h', control: '\0' },
    });
    const reply = await device.next();
    expect(reply).toMatchObject({ topic: 'reply/d', qos: 0, payload: Buffer.from('answer') });
    expect(reply.properties).toEqual({
      contentType: 'text/plain',
      messageExpiryInterval: expect.toSatisfy((seconds) => seconds > 40 && seconds <= 60),
      responseTopic: 'next/step',
      correlationData: Buffer.from('42'),
      userProperties: { text: 'a', count: '1', flag: 'true' },
    });

    const correlationData = Buffer.from([0, 0xff, 1]);
    await device.publish('ask/binary', '', { qos: 0, properties: { correlationData } });
    await expect.poll(async () => (await channel.checkQueue('q')).messageCount).toBe(1);
    const binary = (await channel.get('q')).properties;
    expect(binary).toMatchObject({ deliveryMode: 1, headers: { 'x-correlation-id': correlationData } });
    await send(channel, 'amq.topic', 'reply.d', '', { ...binary, persistent: true });
    expect(await device.next()).toMatchObject({ qos: 1, properties: { correlationData } });
  }));

test('an MQTT client can answer a request with direct reply-to', () =>
  withBridge(async (node, channel) => {
    const device = await mqttOn(node, 'd', { filter: 'do/it' });
    const replies = [];
    await channel.consume('amq.rabbitmq.reply-to', ({ content }) => replies.push(`${content}`), { noAck: true });
    await send(channel, 'amq.topic', 'do.it', 'request', { replyTo: 'amq.rabbitmq.reply-to' });
    expect(await publish(device, (await device.next()).properties.responseTopic, 'done')).toBe(0);
    await expect.poll(() => replies).toEqual(['done']);
  }));

test('AMQP 1.0 clients exchange requests and replies with MQTT clients', () =>
  withBridge(async (node) => {
    const connection = rhea
      .create_container()
      .connect({ host: '127.0.0.1', port: portOf(node, 'amqp'), reconnect: false });
    connection.on('disconnected', () => {}).on('connection_error', () => {});
    const receiver = connection.open_receiver('/topic/up.*');
    const sender = connection.open_sender({ target: {} });
    await Promise.all([once(receiver, 'receiver_open'), once(sender, 'sendable')]);
    const device = await mqttOn(node, 'd', { filter: 'down/d' });
    const received = once(receiver, 'message');
    const correlationData = Buffer.from([0xff, 0]);
    await publish(device, 'up/d', 'question', { properties: { responseTopic: 'down/d', correlationData } });
    const [{ message }] = await received;
    expect(message).toMatchObject({ durable: true, reply_to: '/exchanges/amq.topic/down.d' });
    expect(message.correlation_id).toEqual(correlationData);
    // rhea would send a plain buffer as a UUID
    const [to, correlation_id] = [message.reply_to, rhea.types.wrap_binary(message.correlation_id)];
    for (const body of ['answer', 'long'.repeat(100)]) {
      sender.send({ to, correlation_id, reply_to: '/exchanges/amq.topic/up.d', body });
      await once(sender, 'accepted');
      const properties = { correlationData, responseTopic: 'up/d', payloadFormatIndicator: true };
      expect(await device.next()).toMatchObject({ payload: Buffer.from(body), properties });
    }
    // MQTT cannot publish to a queue
    sender.send({ to, reply_to: '/queues/replies', body: 'question' });
    expect((await device.next()).properties.responseTopic).toBeUndefined();
    connection.close();
  }));

test('wills of both clean and persistent sessions are bridged', () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'q', 'state.*');
    for (const [at, options] of [{}, PERSISTENT_SESSION].entries()) {
      const will = { topic: `state/${at}`, payload: Buffer.from('offline'), qos: at };
      (await mqttOn(node, `d${at}`, { ...options, will })).drop();
      await publish(await mqttOn(node, `d${at}`, options), will.topic, 'online');
      expect(await drainQueue(channel, 'q')).toEqual(['offline', 'online']);
    }
  }));

test('only the configured virtual host and topic names are bridged, also through other exchanges', () =>
  withBridge(
    async (node, outside) => {
      const [channel, device] = [await channelOn(node, { vhost: 'iot' }), await mqttOn(node, 'd', { filter: '#' })];
      const returned = [];
      channel.on('return', ({ fields }) => returned.push(fields.routingKey));
      await send(outside, 'amq.topic', 'down.a', 'other host');
      await send(channel, 'amq.direct', 'down.a', 'other exchange');
      const notBridged = ['internal.a', 'down.#', 'down.\u0001', '', '$SYS.a'];
      for (const key of [...notBridged, 'down.a']) await send(channel, 'amq.topic', key, key, { mandatory: true });
      expect(returned).toEqual(notBridged);
      await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
      await channel.bindExchange('amq.topic', 'later', '');
      await send(channel, 'later', 'down.a', 'next hour', { headers: { 'x-delay': 3_600_000 } });
      await send(channel, 'later', 'down.a', 'soon', { headers: { 'x-delay': 10 }, persistent: true });
      expect(await device.atLeast(2)).toEqual(['down.a', 'soon']);
    },
    ['brokers.mqtt.amqpVirtualHost=iot', 'brokers.mqtt.amqpFilters=["down/#","$SYS/#"]'],
  ));

test('a queue stored in the topic that an MQTT name maps to gets each message once', () =>
  withBridge(
    async (node, channel) => {
      for (const name of ['orders', 'unbound']) await http(node, 'POST v1/topics', { name });
      await declareAndBind(channel, 'orders', 'orders');
      await declareAndBind(channel, 'sensors', 'sensors.#');
      await channel.assertQueue('unbound');
      const [subscriber, publisher] = [await mqttOn(node, 's', { filter: '#' }), await mqttOn(node, 'p')];
      for (const name of ['orders', 'sensors/a']) await publish(publisher, name, 'mqtt');
      for (const key of ['orders', 'sensors.a', 'unbound']) await send(channel, 'amq.topic', key, 'amqp');
      for (const queue of ['orders', 'sensors']) expect(await drainQueue(channel, queue)).toEqual(['mqtt', 'amqp']);
      expect(await drainQueue(channel, 'unbound')).toEqual([]);
      expect((await subscriber.atLeast(4)).sort()).toEqual(['amqp', 'amqp', 'mqtt', 'mqtt']);
    },
    ['brokers.mqtt.mappings=[{"match":"sensors/#","topic":"sensors"}]'],
  ));

test.each([
  ['q', ['3', '1', '2', '2', 'bridged', 'will']],
  ['amq.topic', []],
])(
  'when its publisher loses permission for %s, an MQTT message skips only the queues that need that permission',
  (name, inOther) =>
    withBridge(async (node, operator) => {
      await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD });
      for (const queue of ['q', 'other']) await declareAndBind(operator, queue, '#');
      const subscriber = await mqttOn(node, 's', { filter: 'a/#' });
      const will = { topic: 'a/b', payload: Buffer.from('will'), qos: 1 };
      const device = await mqttOn(node, 'd', { user: 'app', ...PERSISTENT_SESSION, will });
      const old = await mqttOn(node, 'old', { user: 'app', version: 4 });
      await publish(device, 'a/b', 'before');
      await http(node, 'POST v1/rules', {
        effect: 'deny',
        user: 'app',
        operations: ['write'],
        resource: 'topic',
        name,
      });
      expect(await publish(old, 'a/b', '3')).toBe(0);
      for (const qos of [1, 2, 2]) expect(await publish(device, 'a/b', `${qos}`, { qos })).toBe(NOT_AUTHORIZED);
      const properties = { userProperties: { 'robust.bridge': 'another-cluster' } };
      expect(await publish(device, 'a/b', 'bridged', { properties })).toBe(0);
      device.drop();
      expect(await subscriber.take(7)).toEqual(['before', '3', '1', '2', '2', 'bridged', 'will']);
      expect(await counts(node, 'amqp')).toEqual([1 + inOther.length, 6]);
      const channel = await channelOn(node, { user: 'app' });
      channel.publish('amq.topic', 'a.b', Buffer.from('denied'));
      expect(await channel.failed).toContain('ACCESS_REFUSED');
      await send(operator, 'amq.topic', 'a.b', 'after');
      expect(await subscriber.take(1)).toEqual(['after']);
      expect(await drainQueue(operator, 'q')).toEqual(['before', 'after']);
      expect(await drainQueue(operator, 'other')).toEqual(['before', ...inOther, 'after']);
    }),
);

test('a publisher that loses permission for the MQTT topic name stores nothing on either side', () =>
  withBridge(async (node, operator) => {
    await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD });
    await declareAndBind(operator, 'q', 'a.b');
    const subscriber = await mqttOn(node, 's', { filter: 'a/#' });
    const will = { topic: 'a/b', payload: Buffer.from('will') };
    const device = await mqttOn(node, 'd', { user: 'app', ...PERSISTENT_SESSION, will });
    const channel = await channelOn(node, { user: 'app' });
    await publish(device, 'a/b', 'up');
    await send(channel, 'amq.topic', 'a.b', 'down');
    const rule = { effect: 'deny', user: 'app', operations: ['write'], resource: 'mqtt-topic', name: 'a/b' };
    await http(node, 'POST v1/rules', rule);
    for (const qos of [1, 2]) expect(await publish(device, 'a/b', 'denied', { qos })).toBe(NOT_AUTHORIZED);
    channel.publish('amq.topic', 'a.b', Buffer.from('denied'));
    expect(await channel.failed).toContain('ACCESS_REFUSED');
    device.drop();
    expect(await publish(await mqttOn(node, 'd', { user: 'app', ...PERSISTENT_SESSION }), 'a/unbound', 'unbound')).toBe(
      0,
    );
    expect(await subscriber.take(3)).toEqual(['up', 'down', 'unbound']);
    expect(await drainQueue(operator, 'q')).toEqual(['up', 'down']);
  }));

test('a message beyond a limit of either side is stored on neither', () =>
  withBridge(
    async (node, channel) => {
      await declareAndBind(channel, 'q', 'a.*');
      const [subscriber, device] = [await mqttOn(node, 's', { filter: 'a/#' }), await mqttOn(node, 'd')];
      const headers = (count, size) => ({
        properties: { userProperties: Object.fromEntries(times(count, (at) => [`h${at}`, 'x'.repeat(size)])) },
      });
      expect(await publish(device, 'a/b', Buffer.alloc(1_000_001))).toBe(QUOTA_EXCEEDED);
      expect(await publish(device, 'a/b', '', headers(1001, 1))).toBe(QUOTA_EXCEEDED);
      expect(await publish(device, 'a/b', '', headers(3, 60_000))).toBe(QUOTA_EXCEEDED);
      expect(await publish(device, 'a/'.padEnd(256, 'x'), '')).toBe(NAME_INVALID);
      expect(await publish(device, 'a/'.padEnd(255, 'x'), 'x'.repeat(1_000_000), headers(1000, 1))).toBe(0);
      expect(await counts(node, 'amqp')).toEqual([1, 4]);

      await node.storage.createTopic('small', { overrides: { maxMessageBytes: 4096 } });
      await channel.bindQueue('q', 'amq.topic', 'small');
      expect(await publish(device, 'small', Buffer.alloc(4096))).toBe(QUOTA_EXCEEDED);
      channel.publish('amq.topic', 'small', Buffer.alloc(4096));
      expect(await channel.failed).toContain('406');
      expect(await counts(node, 'mqtt')).toEqual([0, 1]);
      for (const got of [await subscriber.atLeast(1), await drainQueue(await channelOn(node), 'q')])
        expect(got.map(({ length }) => length)).toEqual([1_000_000]);
    },
    ['brokers.amqp.maxMessageBytes=1000000'],
  ));

test('a full queue with reject-publish refuses the message, and the other receivers get it', () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'full', 'a.*', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
    await declareAndBind(channel, 'roomy', 'a.*');
    const [subscriber, device] = [await mqttOn(node, 's', { filter: 'a/#' }), await mqttOn(node, 'd')];
    expect([await publish(device, 'a/b', '1'), await publish(device, 'a/b', '2')]).toEqual([0, QUOTA_EXCEEDED]);
    expect(await publish(await mqttOn(node, 'old', { version: 4 }), 'a/b', '3')).toBe('closed');
    await expect(send(channel, 'amq.topic', 'a.b', '4')).rejects.toThrow('nacked');
    expect(await drainQueue(channel, 'full')).toEqual(['1']);
    expect(await drainQueue(channel, 'roomy')).toEqual(['1', '2', '3', '4']);
    expect(await subscriber.take(4)).toEqual(['1', '2', '3', '4']);
    expect(await counts(node, 'amqp')).toEqual([1, 2]);
  }));

test('a QoS 2 message of a persistent session that a full queue refuses reaches no queue until its retry', () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'full', 'a.*', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
    await declareAndBind(channel, 'roomy', 'a.*', { maxPriority: 2 });
    await send(channel, '', 'full', 'first');
    const device = await mqttOn(node, 'd', PERSISTENT_SESSION);
    expect(await publish(device, 'a/b', 'once', { qos: 2 })).toBe(QUOTA_EXCEEDED);
    expect(await drainQueue(channel, 'full')).toEqual(['first']);
    expect(await publish(device, 'a/b', 'once', { qos: 2 })).toBe(0);
    for (const queue of ['roomy', 'full']) await expect.poll(() => drainQueue(channel, queue)).toEqual(['once']);
  }));

test.each([
  ['clean', {}],
  ['persistent', PERSISTENT_SESSION],
])('the will of a %s session reaches its other receivers once if a queue is full', (_, session) =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'full', 'a.*', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
    await declareAndBind(channel, 'roomy', 'a.*');
    await declareAndBind(channel, 'memory', 'a.*', { exclusive: true });
    const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
    for (const text of ['fits', 'refused']) {
      const device = await mqttOn(node, 'd', {
        ...session,
        will: { topic: 'a/w', payload: Buffer.from(text), qos: 1 },
      });
      await publish(device, 'b/c', 'connected');
      device.drop();
      expect(await subscriber.take(1)).toEqual([text]);
    }
    // a client's next connection waits for its will
    await publish(await mqttOn(node, 'd', session), 'b/c', 'back');
    for (const queue of ['roomy', 'memory']) expect(await drainQueue(channel, queue)).toEqual(['fits', 'refused']);
    expect([await drainQueue(channel, 'full'), await counts(node, 'amqp')]).toEqual([['fits'], [1, 1]]);
  }),
);

test('if one queue is full, the others get a will before it is published and forgotten, and only once', () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'full', 'a.*', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
    await publish(await mqttOn(node, 'p'), 'a/b', 'fits');
    await declareAndBind(channel, 'roomy', 'a.*');
    const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
    const will = { topic: 'a/w', payload: Buffer.from('will'), qos: 1 };
    const device = await mqttOn(node, 'd', { ...PERSISTENT_SESSION, will });
    const [{ publish: append }, { write }] = [Publisher.prototype, Target.prototype];
    let copies = 0;
    let failures = 0;
    onTestFinished(() => vi.restoreAllMocks());
    vi.spyOn(Publisher.prototype, 'publish').mockImplementation(function (...args) {
      if (args[0].topic.name === 'roomy') copies++;
      return append.apply(this, args);
    });
    // only a transaction that follows the copy fails, once
    vi.spyOn(Target.prototype, 'write').mockImplementation(function (...args) {
      if (this.shard.topic.name !== 'mqtt' || copies === 0 || failures++ > 0) return write.apply(this, args);
      return Promise.reject(new StorageError('NODE_DOWN', 'the store is down', { outcome: 'none' }));
    });
    device.drop();
    expect(await subscriber.take(1)).toEqual(['will']);
    expect([failures, await drainQueue(channel, 'roomy')]).toEqual([2, ['will']]);
  }));

test("a clean session's will reaches a queue whose store was failing", () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'q', 'a.*');
    const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
    const device = await mqttOn(node, 'd', { will: { topic: 'a/w', payload: Buffer.from('will'), qos: 1 } });
    const outage = new StorageError('NODE_DOWN', 'the store is down', { outcome: 'none' });
    // plain appends to the queue run out of retries, and its first transaction fails
    const [{ publish: append }, { write }] = [Publisher.prototype, Target.prototype];
    let failures = 0;
    onTestFinished(() => vi.restoreAllMocks());
    vi.spyOn(Publisher.prototype, 'publish').mockImplementation(function (...args) {
      const [shard, , , sink, token, name] = args;
      return shard.topic.name === 'q' ? sink.published(token, outage, name) : append.apply(this, args);
    });
    vi.spyOn(Target.prototype, 'write').mockImplementation(function (...args) {
      return this.shard.topic.name === 'q' && failures++ === 0 ? Promise.reject(outage) : write.apply(this, args);
    });
    device.drop();
    expect(await subscriber.atLeast(1)).toEqual(['will']);
    expect(await drainQueue(channel, 'q')).toEqual(['will']);
  }));

test.each([
  ['a persistent session', PERSISTENT_SESSION, false],
  ['a clean session', {}, false],
  ['a clean session on a node that is stopping', {}, true],
])('the will of %s stays stored until a queue outside its transaction has it', (_, session, isStopping) =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'q', 'a.*', { maxLength: 5, arguments: { 'x-overflow': 'reject-publish-dlx' } });
    await declareAndBind(channel, 'memory', 'a.*', { exclusive: true });
    const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
    const will = { topic: 'a/w', payload: Buffer.from('will'), qos: 1 };
    const device = await mqttOn(node, 'd', { ...session, will });
    const outage = new StorageError('NODE_DOWN', 'the store is down', { outcome: 'none' });
    const [{ publish: append }, { publish: publishWill }] = [Publisher.prototype, Wills.prototype];
    let attempts = 0;
    onTestFinished(() => vi.restoreAllMocks());
    vi.spyOn(Publisher.prototype, 'publish').mockImplementation(function (...args) {
      const [shard, , , sink, token, name] = args;
      const fails = shard.topic.name === 'q' && attempts++ === 0;
      return fails ? sink.published(token, outage, name) : append.apply(this, args);
    });
    vi.spyOn(Wills.prototype, 'publish').mockImplementation(function (...args) {
      this.isStopping = isStopping;
      return publishWill.apply(this, args);
    });
    device.drop();
    expect(await subscriber.take(1)).toEqual(['will']);
    expect(await drainQueue(channel, 'q')).toEqual(['will']);
    // the session's owner does not know which queues the stopping node has reached
    expect(await drainQueue(channel, 'memory')).toEqual(isStopping ? ['will', 'will'] : ['will']);
  }),
);

test.each([
  ['a persistent session', PERSISTENT_SESSION],
  ['a clean session', {}],
])("a queue's schema does not keep the will of %s from the other receivers", (_, session) =>
  withBridge(async (node, channel) => {
    for (const queue of ['typed', 'plain']) await declareAndBind(channel, queue, 'a.*');
    const registered = await fetch(`${urlOf(node)}/subjects/typed-value/versions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schemaType: 'JSON', schema: '{"type":"object"}' }),
    });
    expect(registered.status).toBe(200);
    await node.storage.alterTopic('typed', { valueSchema: 'typed-value' });
    const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
    const will = { topic: 'a/w', payload: Buffer.from('will'), qos: 1 };
    (await mqttOn(node, 'd', { ...session, will })).drop();
    expect(await subscriber.atLeast(1)).toEqual(['will']);
    expect([await drainQueue(channel, 'plain'), await drainQueue(channel, 'typed')]).toEqual([['will'], []]);
  }),
);

test("each routing of a will checks a queue's schema once", () =>
  withBridge(async (node, channel) => {
    await declareAndBind(channel, 'typed', 'a.*');
    await fetch(`${urlOf(node)}/subjects/typed-value/versions`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ schemaType: 'JSON', schema: '{"type":"object"}' }),
    });
    await node.storage.alterTopic('typed', { valueSchema: 'typed-value' });
    const check = vi.spyOn(Schemas.prototype, 'check');
    onTestFinished(() => check.mockRestore());
    const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
    (await mqttOn(node, 'd', { will: { topic: 'a/w', payload: Buffer.from('{}'), qos: 1 } })).drop();
    expect([await subscriber.atLeast(1), await drainQueue(channel, 'typed')]).toEqual([['{}'], ['{}']]);
    // it is routed to find out whether it has copies, and again to publish it
    expect(check.mock.calls.filter(([topic]) => topic.name === 'typed')).toHaveLength(2);
  }));

test('a will that is too large for AMQP still reaches MQTT subscribers', () =>
  withBridge(
    async (node, channel) => {
      await declareAndBind(channel, 'q', 'a.*');
      const subscriber = await mqttOn(node, 's', { filter: 'a/+' });
      const text = 'x'.repeat(5000);
      (await mqttOn(node, 'd', { will: { topic: 'a/w', payload: Buffer.from(text), qos: 1 } })).drop();
      expect([await subscriber.atLeast(1), await drainQueue(channel, 'q')]).toEqual([[text], []]);
    },
    ['brokers.amqp.maxMessageBytes=4096'],
  ));

test('the delayed copy of a QoS 2 message is stored once, however often the message is sent', () =>
  withBridge(async (node, channel) => {
    await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
    await channel.bindExchange('later', 'amq.topic', 'a.*');
    await channel.assertQueue('late');
    await channel.bindQueue('late', 'later', '');
    await declareAndBind(channel, 'full', 'a.b', { maxLength: 1, arguments: { 'x-overflow': 'reject-publish' } });
    await send(channel, '', 'full', 'first');
    const device = await mqttOn(node, 'd', PERSISTENT_SESSION);
    const after = (ms) => ({ qos: 2, messageId: ms, properties: { userProperties: { 'x-delay': `${ms}` } } });
    expect(await publish(device, 'a/b', 'once', after(50))).toBe(QUOTA_EXCEEDED);
    await drainQueue(channel, 'full');
    expect(await publish(device, 'a/b', 'once', after(50))).toBe(0);
    await publish(device, 'a/c', 'then', after(500));
    const got = [];
    await channel.consume('late', ({ content }) => got.push(`${content}`), { noAck: true });
    await expect.poll(() => got).toContain('then');
    await expect.poll(() => got.toSorted()).toEqual(['once', 'then']);
  }));

test('a message that arrives before the AMQP broker has started waits for it', () =>
  inFolder(async (folder) => {
    const [mqtt] = await freePorts(1);
    const config = await configIn(folder, ['brokers.amqp.port=0', `brokers.mqtt.port=${mqtt}`, BRIDGE]);
    let node = await startNode(config, { logger: silentLogger });
    await declareAndBind(await channelOn(node), 'q', 'a.*');
    await node.stop();
    let answer: Promise<unknown> | undefined;
    const startingLate = ({ definition, ...broker }) => {
      const open = async (ctx) => {
        const device = await mqttOn(asNode({ mqtt }), 'd');
        device.send({ cmd: 'publish', topic: 'a/b', payload: 'early', qos: 1, messageId: 1 });
        expect(await device.next(200)).toBe('silence');
        answer = device.next(20_000);
        return definition.open(ctx);
      };
      return { ...broker, definition: { ...definition, open } };
    };
    const brokers = config.brokers.map((broker) => (broker.name === 'amqp' ? startingLate(broker) : broker));
    node = await startNode({ ...config, brokers }, { logger: silentLogger });
    try {
      expect(await answer).toMatchObject({ cmd: 'puback', reasonCode: 0 });
      expect(await drainQueue(await channelOn(node), 'q')).toEqual(['early']);
    } finally {
      await node.stop();
    }
  }));

/** Publishes continuously from both sides and calls `interrupt` partway through. @returns the acknowledged messages */
async function publishUntil(node, round, interrupt) {
  const [channel, device] = [await channelOn(node), await mqttOn(node, `p${round}`, PERSISTENT_SESSION)];
  const acknowledged = [];
  for (let at = 1; at <= 300; at++) {
    device.send({ cmd: 'publish', topic: 'a/b', payload: `up ${round} ${at}`, qos: at % 10 ? 1 : 2, messageId: at });
    const body = `down ${round} ${at}`;
    const confirmed = (error) => error || acknowledged.push(body);
    channel.publish('amq.topic', 'a.b', Buffer.from(body), { persistent: true }, confirmed);
  }
  for (let count = 0; count < 100; count++) {
    const { cmd, reasonCode, messageId } = await device.next(20_000);
    expect([cmd, reasonCode]).toEqual([messageId % 10 ? 'puback' : 'pubrec', 0]);
    acknowledged.push(`up ${round} ${messageId}`);
  }
  await interrupt();
  return acknowledged;
}

/** Repeats the QoS 2 messages of the first `publishUntil`, and checks that the queue `once` has each of them once. */
async function expectQos2Once(node) {
  const device = await mqttOn(node, 'p1', PERSISTENT_SESSION);
  const ids = times(31, (at) => 10 * (at + 1));
  for (const messageId of ids) expect(await publish(device, 'a/b', `up 1 ${messageId}`, { qos: 2, messageId })).toBe(0);
  const got = [];
  await (await channelOn(node)).consume('once', ({ content }) => got.push(`${content}`), { noAck: true });
  await expect.poll(() => got.filter((text) => /^up 1 \d+0$/.test(text))).toEqual(ids.map((id) => `up 1 ${id}`));
}

/** Checks that the persistent session `s` and the queue `q` both have every acknowledged message. */
async function expectOnBothSides(node, acknowledged) {
  const [inQueue, inSession] = [new Set(), new Set()];
  await (await channelOn(node)).consume('q', ({ content }) => inQueue.add(`${content}`), { noAck: true });
  let subscriber: Peer;
  const connect = async () => {
    subscriber = await mqttOn(node, 's', PERSISTENT_SESSION);
    return subscriber.connack.sessionPresent;
  };
  await expect.poll(connect).toBe(true);
  const missing = async () => {
    for (const payload of await subscriber.payloads()) inSession.add(payload);
    return acknowledged.filter((text) => !inQueue.has(text) || !inSession.has(text));
  };
  await expect.poll(missing).toEqual([]);
}

test('acknowledged messages are on both sides after kill -9 and after a clean stop, which also publishes wills', () =>
  inFolder(async (folder) => {
    let server: ServerProcess;
    const start = async () => {
      server = new ServerProcess({ data: join(folder, 'data'), amqp: true, sets: [BRIDGE] });
      await server.ready();
      return asNode(server.ports);
    };
    try {
      let node = await start();
      for (const queue of ['q', 'once']) await declareAndBind(await channelOn(node), queue, 'a.*');
      await (await mqttOn(node, 's', { ...PERSISTENT_SESSION, filter: 'a/#' })).leave();
      const killed = await publishUntil(node, 1, () => server.kill());
      node = await start();
      await expectQos2Once(node);
      await mqttOn(node, 'w', { will: { topic: 'a/w', payload: Buffer.from('will'), qos: 1 } });
      const stopped = await publishUntil(node, 2, async () => expect(await server.stop()).toBe(0));
      await expectOnBothSides(await start(), [...killed, ...stopped, 'will']);
    } finally {
      await server.kill();
    }
  }));

test("messages are bridged between nodes and survive the loss of their publishers' node", { timeout: 180_000 }, () =>
  inFolder(async (folder) => {
    const cluster = new ClusterNodes({ folder, amqp: true, sets: [BRIDGE] });
    try {
      await cluster.begin();
      await cluster.allUp();
      const [first, second, third] = cluster.ids.map((id) => asNode(cluster.portsOf(id)));
      const channel = await channelOn(second);
      await declareAndBind(channel, 'q', 'a.*');
      await declareAndBind(channel, 'once', 'a.*');
      await declareAndBind(channel, 'private', 'b.*', { exclusive: true });
      const live = await mqttOn(third, 'live', { filter: 'b/#' });
      expect(await publish(await mqttOn(first, 'd'), 'b/c', 'up')).toBe(0);
      await send(await channelOn(first), 'amq.topic', 'b.c', 'down', { persistent: true });
      expect(await drainQueue(channel, 'private')).toEqual(['up', 'down']);
      expect(await live.atLeast(2)).toEqual(['up', 'down']);

      await (await mqttOn(third, 's', { ...PERSISTENT_SESSION, filter: 'a/#' })).leave();
      const acknowledged = await publishUntil(first, 1, () => cluster.node(cluster.ids[0]).kill());
      await expectOnBothSides(third, acknowledged);
      await expectQos2Once(third);
    } finally {
      await cluster.close();
    }
  }),
);
