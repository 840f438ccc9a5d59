/** Which topics have an MQTT name, and which rules, bridges and permissions reach them. */
import { once } from 'node:events';
import { RuleBook } from '@robustmq/broker-common/internal/access';
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import mqtt from 'mqtt';
import { expect, test } from 'vitest';
import { separateTopicNameOf } from '../../../../../brokers/amqp/src/queue/topics.ts';
import { Peer } from '../../../../../brokers/mqtt/test/peer.ts';
import { connectKafka } from '../../../../../test/clients/access/kafka-client.ts';
import { command, configIn, inFolder, portOf, withNode } from '../../../support/node-fixture.ts';
import { addUsers, ask, createAlerts, EVERYTHING, login, publish, sendAndPeek, subscriber, write } from './site.ts';
import { PASSWORD } from './user.ts';

const NOT_AUTHORIZED = 0x87;
const SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };

const withUsers = (users, use, ...sets) =>
  withNode({ sets: ['brokers.amqp.port=0', 'access.anonymous=admin', ...sets] }, async (node) => {
    const ports = Object.fromEntries(['admin', 'mqtt', 'amqp', 'kafka'].map((name) => [name, portOf(node, name)]));
    await addUsers(ports, ...users);
    await use(ports, node);
  });

const run = (node, line) => command(line.split(' '), { node });
const recordsOf = async (ports, topic) =>
  (await ask(ports, 'GET', `/api/v1/topics/${topic}/records`)).match(/.+/g)?.map((line) => JSON.parse(line).value) ??
  [];

async function viaKafka(ports, api, request) {
  const kafka = await connectKafka(ports);
  await kafka.call(api, request).finally(kafka.close);
}

async function isAccepted(peer, topic) {
  peer.send({ cmd: 'publish', topic, payload: 'sent', qos: 1, messageId: 1 });
  return (await peer.next()).reasonCode !== NOT_AUTHORIZED;
}

/** Neither side of the name `alerts` gets the other's messages. `reader` has subscribed to it. */
async function expectApart(ports, reader) {
  await write(ports, 'alerts', 'record');
  await publish(ports, 'gateway', 'alerts', 'message');
  expect(await reader.take(1)).toEqual(['message']);
  expect(await recordsOf(ports, 'alerts')).not.toContain('message');
}

test.each([
  [
    'a Kafka consumer',
    (ports) => viaKafka(ports, 'Metadata', { topics: [{ name: 'alerts' }], allowAutoTopicCreation: true }),
  ],
  [
    "Kafka's admin API",
    (ports) =>
      viaKafka(ports, 'CreateTopics', {
        topics: [{ name: 'alerts', numPartitions: 1, replicationFactor: 1 }],
        timeoutMs: 10_000,
      }),
  ],
  ['an AMQP queue', (ports) => ask(ports, 'PUT', '/api/queues/%2F/alerts', { durable: true })],
  ['an HTTP writer', (ports) => write(ports, 'alerts', 'first')],
  ['a user without rights to that name', createAlerts],
])('a topic that is created by %s has no MQTT name', (_, create) =>
  withUsers(['service', 'gateway'], async (ports, node) => {
    const readers = [await subscriber(ports, 'gateway', 'alerts'), await subscriber(ports, 'gateway', '$share/g/#')];
    await create(ports);
    expect((await run(node, 'topic describe alerts')).out).toContain('only through a mapping');
    readers.push(await subscriber(ports, 'gateway', '#'));
    await expectApart(ports, readers[0]);
    for (const reader of readers.slice(1)) expect(await reader.take(1)).toEqual(['message']);
    expect(await isAccepted(await login(ports, 'service'), 'alerts')).toBe(false);
  }),
);

test('a mapping gives a name to a topic that has none', () =>
  withUsers(
    ['device'],
    async (ports) => {
      await viaKafka(ports, 'Metadata', { topics: [{ name: 'alerts' }], allowAutoTopicCreation: true });
      await publish(ports, 'device', 'alerts', 'message');
      expect(await recordsOf(ports, 'alerts')).toEqual(['message']);
      const reader = await subscriber(ports, 'device', 'alerts');
      await ask(ports, 'POST', '/api/v1/topics/alerts/records', {
        records: [{ value: 'no key' }, { key: 'k', value: 'keyed' }],
      });
      expect(await reader.take(2)).toEqual(['no key', 'keyed']);
      await publish(ports, 'device', 'alerts', 'last', { properties: { userProperties: { 'robust.key': 'own' } } });
      expect(await ask(ports, 'GET', '/api/v1/topics/alerts/records')).toContain('"key":"own"');
    },
    'brokers.mqtt.mappings=[{"match":"alerts","topic":"alerts"}]',
  ));

test('a mapping that is added later keeps the backlog and the retained message of its name', () =>
  inFolder(async (folder) => {
    const during = async (sets, use) => {
      const node = await startNode(await configIn(folder, sets), { logger: silentLogger });
      await use(portOf(node, 'mqtt')).finally(() => node.stop());
    };
    const send = async (port, payload, options) => {
      const peer = await Peer.connect(port, 'sender');
      await peer.publish('alerts', payload, options);
      await peer.leave();
    };
    await during([], async (port) => {
      const pager = await Peer.connect(port, 'pager', SESSION);
      await pager.subscribe('alerts');
      await pager.leave();
      await send(port, 'fire', { retain: true });
    });
    await during(['brokers.mqtt.mappings=[{"match":"alerts","topic":"alerts"}]'], async (port) => {
      await send(port, 'flood');
      expect((await (await Peer.connect(port, 'pager', SESSION)).take(2)).sort()).toEqual(['fire', 'flood']);
      const late = await Peer.connect(port, 'late');
      await late.subscribe('alerts');
      expect(await late.take(1)).toEqual(['fire']);
    });
  }));

const allowing = (text) => (_, node) => run(node, `acl add allow ${text}`);

test.each([
  ['an access rule', 'for #', allowing('dev read mqtt-topic #')],
  ['an access rule', 'for writing', allowing('dev write mqtt-topic alerts/#')],
  ['an access rule', 'with --mqtt-only', allowing('dev read mqtt-topic alerts --mqtt-only')],
  ['an access rule', 'with a placeholder', allowing('alerts read mqtt-topic %u')],
  ['an access rule', 'for the catch-all topic', allowing('dev read topic mqtt')],
  ['a RabbitMQ permission', 'in amqpVirtualHost', (ports) => addUsers(ports, 'app')],
  [
    'a persistent session',
    'that is offline',
    async (ports) => (await subscriber(ports, 'gateway', 'alerts', 'away', SESSION)).leave(),
  ],
  [
    'a persistent session',
    'with a wildcard',
    async (ports) => (await subscriber(ports, 'gateway', '#', 'away', SESSION)).leave(),
  ],
  [
    'a retained message',
    'in the catch-all topic',
    (ports) => publish(ports, 'gateway', 'alerts', 'old', { retain: true }),
  ],
])('topic create does not take a name from %s %s', (user, _, use) =>
  withUsers(
    ['gateway'],
    async (ports, node) => {
      await use(ports, node);
      for (const flag of [' --dry-run', ''])
        expect(await run(node, `topic create alerts${flag}`)).toMatchObject({
          code: 0,
          error: expect.stringContaining(`no MQTT name, because ${user} uses that name`),
        });
      const reader = await login(ports, 'gateway');
      await reader.subscribe('alerts', { qos: 1, rh: 2 });
      await expectApart(ports, reader);
    },
    'brokers.mqtt.amqpVirtualHost=/',
  ),
);

test('topic create takes a name that nobody would lose, and a rule that spells it out follows it', () =>
  withUsers(['gateway'], async (ports, node) => {
    await ask(ports, 'PUT', '/api/v1/users/siren', { role: 'none', password: PASSWORD });
    for (const text of ['siren read mqtt-topic alerts', 'siren all mqtt-topic %u/#', '* all mqtt-topic %c/#'])
      expect((await allowing(text)(ports, node)).code).toBe(0);
    const readers = [await subscriber(ports, 'siren', 'alerts'), await subscriber(ports, 'gateway', '#')];
    expect(await run(node, 'topic create alerts')).toMatchObject({ code: 0, error: '' });
    await write(ports, 'alerts', 'record');
    await publish(ports, 'gateway', 'alerts', 'message');
    for (const reader of readers) expect(await reader.take(2)).toEqual(['record', 'message']);
    expect(await recordsOf(ports, 'alerts')).toEqual(['record', 'message']);
  }));

test.each(['#', '+', 'alerts/#', '%c'])('a rule for %s does not reach a topic that has the name', (filter) =>
  withUsers(['gateway'], async (ports, node) => {
    await run(node, 'topic create alerts');
    await ask(ports, 'PUT', '/api/v1/users/dev', { role: 'none', password: PASSWORD });
    for (const name of [filter, 'own/#']) await run(node, `acl add allow dev read,write mqtt-topic ${name}`);
    const device = await login(ports, 'dev', 'alerts');
    expect(await isAccepted(device, 'alerts')).toBe(false);
    expect(await device.subscribe('alerts')).toEqual([NOT_AUTHORIZED]);
    await device.subscribe('#');
    await write(ports, 'alerts', 'record');
    await publish(ports, 'gateway', 'own/1', 'message');
    expect(await device.take(1)).toEqual(['message']);
    expect(await recordsOf(ports, 'alerts')).toEqual(['record']);
  }),
);

test('an MQTT 3 client whose wildcard rule does not reach the topic gets no acknowledgement', () =>
  withUsers([], async (ports, node) => {
    await run(node, 'topic create alerts');
    await ask(ports, 'PUT', '/api/v1/users/dev', { role: 'none', password: PASSWORD });
    await run(node, 'acl add allow dev write mqtt-topic +');
    const options = { username: 'dev', password: PASSWORD, reconnectPeriod: 0 };
    const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, options);
    // as in mosquitto
    await device.publishAsync('no/rule', 'dropped', { qos: 1 });
    device.publish('alerts', 'sent', { qos: 1 });
    const first = await Promise.race(['close', 'packetreceive'].map((event) => once(device, event).then(() => event)));
    await device.endAsync(true);
    expect(first).toBe('close');
  }));

test("a rule for a topic does not cover its name's earlier messages in the catch-all topic", () =>
  withUsers(['service', 'gateway'], async (ports, node) => {
    await publish(ports, 'gateway', 'alerts', 'earlier');
    await run(node, 'topic create alerts');
    await write(ports, 'alerts', 'record');
    const service = await login(ports, 'service');
    await service.subscribe('alerts', { qos: 1 }, { userProperties: { from: 'beginning' } });
    expect(await service.take(1)).toEqual(['record']);
  }));

test("a rule reaches a queue's separate topic only if it covers the queue's name, or names that topic", () => {
  const rule = (effect, resource, name) => ({ effect, resource, name, user: 'u', host: '*', operation: 'all' });
  const name = 'amqp-.secret';
  const reaches = (...rules) =>
    new RuleBook(rules).decide({ name: 'u' }, 'none', 'read', { type: 'mqtt-topic', name, topics: () => [name] })
      .allowed;
  const patterns = ['*', '*!other*', 'amqp-.*', name, 'a*', 'amqp-*', '*!secret*', 'secret'];
  expect(patterns.filter((each) => reaches(rule('allow', 'topic', each)))).toEqual(patterns.slice(0, 4));
  expect(reaches(rule('allow', 'topic', '*'), rule('deny', 'mqtt-topic', 'secret'))).toBe(false);
});

test('a rule that denies a long queue name denies its shortened topic', () => {
  const queue = 'q'.repeat(249);
  const rules = new RuleBook([
    { effect: 'deny', resource: 'topic', name: queue, user: 'u', host: '*', operation: 'all' },
  ]);
  const mayRead = (name) =>
    rules.decide({ name: 'u' }, 'read', 'read', { type: 'topic', name: separateTopicNameOf(name) }).allowed;
  expect([queue, queue.slice(0, 216)].map(mayRead)).toEqual([false, true]);
});

test('a bridge reaches a topic only by a pattern that spells its name out, and keeps its other names', () =>
  withNode({}, async (hub) => {
    const port = portOf(hub, 'mqtt');
    const remote = await Peer.connect(port, 'remote');
    await remote.publish('ready/1', 'ready', { retain: true });
    await remote.subscribe('+', { qos: 1, nl: true });
    const topics = [
      { pattern: '#', direction: 'both' },
      { pattern: 'orders', direction: 'out' },
    ];
    await withUsers(
      ['gateway'],
      async (ports, node) => {
        await (await subscriber(ports, 'gateway', 'ready/1')).take(1);
        await node.storage.createTopic('salaries');
        expect((await run(node, 'topic create alerts')).error).toContain('a bridge uses that name');
        expect((await run(node, 'topic create orders')).error).toBe('');
        for (const topic of ['salaries', 'alerts', 'orders']) await write(ports, topic, topic);
        expect(await remote.take(1)).toEqual(['orders']);
        const gateway = await subscriber(ports, 'gateway', '+');
        for (const name of ['salaries', 'orders', 'alerts']) await remote.publish(name, `to ${name}`);
        expect(await gateway.take(1)).toEqual(['to alerts']);
      },
      `brokers.mqtt.bridges=${JSON.stringify([{ name: 'hub', address: `127.0.0.1:${port}`, topics }])}`,
    );
  }));

const definitions = (name) => ({
  users: [{ name: 'app', password: PASSWORD, tags: [] }],
  permissions: [{ user: 'app', vhost: '/', ...EVERYTHING }],
  queues: [{ name, vhost: '/', durable: true }],
});

test("a queue from RabbitMQ's export takes neither the MQTT name nor a later topic", () =>
  withUsers(['gateway'], async (ports) => {
    expect(await ask(ports, 'POST', '/api/definitions', { ...definitions('jobs'), rabbit_version: '4.2.0' })).toContain(
      'amqp-.NAME',
    );
    const gateway = await subscriber(ports, 'gateway', 'jobs');
    await sendAndPeek(ports, 'jobs', 'forged');
    await publish(ports, 'gateway', 'jobs', 'message');
    expect(await gateway.take(1)).toEqual(['message']);
    await write(ports, 'jobs', 'record');
    expect(await sendAndPeek(ports, 'jobs', 'last')).toEqual(['forged', 'last']);
  }));

test("declared and migrated queues leave a device's wildcard group and its publishers alone", () =>
  withUsers(
    ['device', 'gateway', 'app'],
    async (ports) => {
      await sendAndPeek(ports, 'own', 'last');
      await ask(ports, 'POST', '/api/definitions', { queues: definitions('jobs').queues, rabbit_version: '4.2.0' });
      const device = await subscriber(ports, 'device', '$share/g/+');
      await publish(ports, 'gateway', 'jobs', 'message');
      expect(await device.take(1)).toEqual(['message']);
    },
    'brokers.mqtt.amqpVirtualHost=/',
  ));

test.each([
  ['declared', (ports) => ask(ports, 'PUT', '/api/queues/%2F/jobs', { durable: true })],
  ['imported', (ports) => ask(ports, 'POST', '/api/definitions', { queues: definitions('jobs').queues })],
])('a RabbitMQ permission reaches no MQTT messages through a queue that an administrator has %s', (_, create) =>
  withUsers(['gateway', 'app'], async (ports) => {
    await create(ports);
    const gateway = await subscriber(ports, 'gateway', 'jobs');
    await publish(ports, 'gateway', 'jobs', 'message');
    expect(await sendAndPeek(ports, 'jobs', 'forged')).toEqual(['forged']);
    expect(await gateway.take(1)).toEqual(['message']);
  }),
);
