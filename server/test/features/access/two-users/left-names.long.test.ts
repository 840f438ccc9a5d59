/** What MQTT's users keep when a topic or an imported queue gets one of their names. */
import { RuleBook } from '@robustmq/broker-common';
import { expect, test } from 'vitest';
import { separateTopicNameOf } from '../../../../../brokers/amqp/src/queue/topics.ts';
import { Peer } from '../../../../../brokers/mqtt/test/peer.ts';
import { command, portOf, withNode } from '../../../support/node-fixture.ts';
import {
  addUsers,
  ask,
  askAs,
  createAlerts,
  EVERYTHING,
  login,
  publish,
  sendAndPeek,
  subscriber,
  write,
} from './site.ts';
import { PASSWORD } from './user.ts';

const SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };

const withUsers = (users, use, ...sets) =>
  withNode({ sets: ['brokers.amqp.port=0', 'access.anonymous=admin', ...sets] }, async (node) => {
    const ports = Object.fromEntries(['admin', 'mqtt', 'amqp'].map((name) => [name, portOf(node, name)]));
    await addUsers(ports, ...users);
    await use(ports, node);
  });

test.each(['device', 'collector', 'app'])('a new topic takes neither the name nor its publishers from the %s', (user) =>
  withUsers(
    [user, 'service', 'gateway'],
    async (ports) => {
      const readers = [await subscriber(ports, user, 'alerts')];
      await createAlerts(ports);
      for (const filter of ['alerts', '#', '$share/g/alerts/#']) readers.push(await subscriber(ports, user, filter));
      const service = await subscriber(ports, 'service', 'alerts');
      for (const sender of ['service', 'gateway', user, 'service']) await publish(ports, sender, 'alerts', sender);
      for (const reader of readers) expect(await reader.take(2)).toEqual(['gateway', user]);
      expect(await service.take(2)).toEqual(['service', 'service']);
    },
    'brokers.mqtt.amqpVirtualHost=/',
  ),
);

test("rules and permissions that cannot read a topic's name do not keep a gateway from it", () =>
  withUsers(
    ['service', 'gateway', 'app'],
    async (ports, node) => {
      for (const rule of ['dev all mqtt-topic %u/#', '* all mqtt-topic dev-%c/#'])
        expect((await command(`acl add allow ${rule} --mqtt-only`.split(' '), { node })).code).toBe(0);
      await ask(ports, 'PUT', '/api/permissions/%2F/app', { ...EVERYTHING, read: '^$' });
      await createAlerts(ports);
      const service = await subscriber(ports, 'service', 'alerts');
      await publish(ports, 'gateway', 'alerts', 'shared');
      expect(await service.take(1)).toEqual(['shared']);
    },
    'brokers.mqtt.amqpVirtualHost=/',
  ));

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

test('a topic whose name had no limited reader is shared, and a later rule does not change that', () =>
  withUsers(['service', 'gateway'], async (ports) => {
    await createAlerts(ports);
    await addUsers(ports, 'device');
    const service = await subscriber(ports, 'service', 'alerts');
    for (const sender of ['device', 'gateway']) await publish(ports, sender, 'alerts', sender);
    expect(await service.take(1)).toEqual(['gateway']);
  }));

test.each([
  ['device', 'service'],
  ['service', 'device'],
])('a group keeps the messages of an offline %s while a %s reads', (away, online) =>
  withUsers([away, online], async (ports) => {
    await createAlerts(ports);
    await (await subscriber(ports, away, '$share/g/alerts', 'away', SESSION)).leave();
    const member = await subscriber(ports, online, '$share/g/alerts');
    for (const sender of [away, online]) await publish(ports, sender, 'alerts', sender);
    expect(await member.take(1)).toEqual([online]);
    expect(await (await login(ports, away, 'away', SESSION)).take(1)).toEqual([away]);
  }),
);

test.each(['alerts', 'alerts/#', '#'])('a device in a group on %s leaves a gateway its messages', (filter) =>
  withUsers(['device', 'service', 'gateway'], async (ports) => {
    const gateway = await subscriber(ports, 'gateway', `$share/g/${filter}`, 'away', SESSION);
    const device = await subscriber(ports, 'device', `$share/g/${filter}`);
    await createAlerts(ports);
    await write(ports, 'alerts', 'unacknowledged');
    await gateway.next();
    await gateway.leave();
    await write(ports, 'alerts', 'missed');
    await publish(ports, 'device', 'alerts', 'device');
    expect(await device.take(1)).toEqual(['device']);
    const back = await login(ports, 'gateway', 'away', SESSION);
    expect((await back.atLeast(2)).sort()).toEqual(['missed', 'unacknowledged']);
  }),
);

test('a member that acknowledges nothing does not stall the other topics of its group', () =>
  withUsers(['device', 'service', 'gateway'], async (ports) => {
    await createAlerts(ports);
    const stuck = await subscriber(ports, 'gateway', '$share/g/alerts', '', { properties: { receiveMaximum: 1 } });
    const device = await subscriber(ports, 'device', '$share/g/alerts');
    const records = Array(3000).fill({ value: 'record' });
    await ask(ports, 'POST', '/api/v1/topics/alerts/records', { records });
    await stuck.next();
    for (const text of ['first', 'second']) await publish(ports, 'device', 'alerts', text);
    expect(await device.take(2)).toEqual(['first', 'second']);
  }));

test("a session that has lost its right to a topic is not sent that topic's unacknowledged messages again", () =>
  withUsers(['device', 'service', 'gateway'], async (ports, node) => {
    await createAlerts(ports);
    await publish(ports, 'service', 'alerts', 'retained', { retain: true });
    const gateway = await subscriber(ports, 'gateway', 'alerts', 'away', SESSION);
    await gateway.next();
    await write(ports, 'alerts', 'record');
    await gateway.next();
    await gateway.leave();
    await command('acl add allow gateway all mqtt-topic # --mqtt-only'.split(' '), { node });
    await publish(ports, 'device', 'alerts', 'device');
    expect(await (await login(ports, 'gateway', 'away', SESSION)).take(1)).toEqual(['device']);
  }));

test('HTTP deletes the retained messages of a name that its user has the rights to', () =>
  withUsers(['device', 'service', 'gateway'], async (ports) => {
    await createAlerts(ports);
    const owners = ['device', 'service'];
    const retained = async (user) =>
      JSON.parse(await askAs(ports, user, 'GET', '/api/v1/retained')).messages.map(({ value }) => value);
    for (const [deleters, left] of [
      [['device'], ['service']],
      [['service'], ['device']],
      [['gateway'], []],
      [['service', 'gateway'], []],
    ]) {
      for (const user of owners) await publish(ports, user, 'alerts', user, { retain: true });
      for (const user of deleters) await askAs(ports, user, 'POST', '/api/v1/retained/delete', { filter: 'alerts' });
      expect((await Promise.all(owners.map(retained))).flat(), `${deleters}`).toEqual(left);
    }
  }));

test('a bridge with mqttOnly keeps the name in both directions, and never reaches the topic', () =>
  withNode({}, async (hub) => {
    const port = portOf(hub, 'mqtt');
    const remote = await Peer.connect(port, 'remote');
    await remote.publish('ready/1', 'ready', { retain: true });
    await remote.subscribe('alerts', { qos: 1, nl: true });
    const bridge = {
      name: 'hub',
      address: `127.0.0.1:${port}`,
      mqttOnly: true,
      topics: [{ pattern: '#', direction: 'both' }],
    };
    await withUsers(
      ['service', 'gateway'],
      async (ports) => {
        await (await subscriber(ports, 'gateway', 'ready/1')).take(1);
        await createAlerts(ports);
        for (const sender of ['service', 'gateway'])
          await publish(ports, sender, 'alerts', sender, { retain: sender === 'service' });
        expect(await remote.take(1)).toEqual(['gateway']);
        await addUsers(ports, 'device');
        const device = await subscriber(ports, 'device', 'alerts');
        await remote.publish('alerts', 'remote');
        expect(await device.take(1)).toEqual(['remote']);
      },
      `brokers.mqtt.bridges=${JSON.stringify([bridge])}`,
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

test("an administrator's other queues stay shared, and status lists them until rules confirm that", () =>
  withUsers(['device'], async (ports, node) => {
    const run = async (line) => (await command(line.split(' '), { node })).out;
    await ask(ports, 'PUT', '/api/queues/%2F/declared', { durable: true });
    await ask(ports, 'POST', '/api/definitions', definitions('imported'));
    const device = await subscriber(ports, 'device', 'imported');
    await write(ports, 'imported', 'record');
    await publish(ports, 'device', 'imported', 'device');
    expect(await device.take(1)).toEqual(['device']);
    expect(await sendAndPeek(ports, 'imported', 'last')).toEqual(['record', 'last']);
    await sendAndPeek(ports, 'own', 'last');
    const listed = async () =>
      /QUEUE_SHARES_TOPIC.*/
        .exec(await run('status'))?.[0]
        .match(/(?<=")(declared|imported|own)(?=")/g)
        ?.sort();
    await expect.poll(listed, { timeout: 30_000 }).toEqual(['declared', 'imported']);
    await run('acl add allow app read,write topic imported');
    await expect.poll(listed, { timeout: 30_000 }).toEqual(['declared']);
  }));

test('status lists the names whose MQTT messages a limited reader misses, until a rule decides', () =>
  withUsers(['service', 'gateway'], async (ports, node) => {
    const run = async (line) => (await command(line.split(' '), { node })).out;
    await createAlerts(ports);
    await addUsers(ports, 'device');
    for (const name of ['declared', 'unused']) await run(`topic create ${name}`);
    const device = await subscriber(ports, 'device', '#');
    for (const name of ['alerts', 'declared', 'plain']) await publish(ports, 'gateway', name, name);
    expect(await device.take(1)).toEqual(['plain']);
    const listed = async () => (await run('status')).match(/(?<=")(alerts|declared|unused|plain)(?=")/g)?.sort();
    await expect.poll(listed, { timeout: 20_000 }).toEqual(['alerts', 'declared']);
    await run('acl add allow device read topic alerts');
    await run('acl add deny device read topic declared');
    await expect.poll(listed, { timeout: 20_000 }).toBeUndefined();
    await publish(ports, 'gateway', 'alerts', 'allowed');
    expect(await device.take(1)).toEqual(['allowed']);
  }));
