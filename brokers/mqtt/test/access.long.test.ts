import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import mqtt from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startBroker } from './start-broker.ts';

const pem = (name) => new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url);
const tls = { certificate: fileURLToPath(pem('server')), key: fileURLToPath(pem('server-key')) };

async function brokerWithUsers(settings = {}, listener = {}, externals = []) {
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const access = new Access(
    { ...world, settings: { anonymous: 'refused', external: 'write', rules: [], ...settings } },
    externals,
  );
  await access.open(new MemoryMeta());
  onTestFinished(() => access.close());
  await access.setUser('alice', { password: 'pencil', role: 'write' });
  const listeners = [{ host: '127.0.0.1', port: 0, ...listener }];
  const { port, storage, broker } = await startBroker(
    { listeners },
    { authorize: access.authorize.bind(access), authenticator: access },
  );
  const connect = async (options = {}) => {
    const scheme = `${listener.webSocket ? 'ws' : 'mqtt'}${listener.tls ? 's' : ''}`;
    const ca = await readFile(pem('authority'));
    const client = mqtt.connect(`${scheme}://localhost:${port}`, { reconnectPeriod: 0, ca, ...options });
    onTestFinished(() => client.endAsync(true));
    client.got = [];
    client.on('message', (_, payload) => client.got.push(`${payload}`));
    client.on('error', () => {});
    client.gone = new Promise((resolve) => client.once('close', resolve));
    [client.connack] = await once(client, 'connect');
    return client;
  };
  return { access, connect, storage, broker };
}

const alice = { username: 'alice', password: 'pencil' };

describe('an MQTT client', () => {
  test.each([
    [4, 4, 5],
    [5, 0x86, 0x87],
  ])(
    'of version %i logs in with its password, or gets the reason for the refusal',
    async (protocolVersion, badPasswordCode, anonymousCode) => {
      const { connect } = await brokerWithUsers();
      const client = await connect({ ...alice, protocolVersion });
      await client.publishAsync('a', 'b', { qos: 1 });
      await expect(connect({ ...alice, password: 'pen', protocolVersion })).rejects.toMatchObject({
        code: badPasswordCode,
      });
      await expect(connect({ protocolVersion })).rejects.toMatchObject({ code: anonymousCode });
    },
  );

  test.each([
    ['TLS', { tls }],
    ['WebSocket', { webSocket: true }],
    ['WebSocket over TLS', { tls, webSocket: true }],
  ])('connects over %s', async (_, listener) => {
    const { connect } = await brokerWithUsers({}, listener);
    const client = await connect(alice);
    const received = new Promise((resolve) => client.on('message', (topic, payload) => resolve(`${topic} ${payload}`)));
    await client.subscribeAsync('a/#', { qos: 1 });
    await client.publishAsync('a/b', 'x'.repeat(300_000), { qos: 1 });
    expect(await received).toBe(`a/b ${'x'.repeat(300_000)}`);
  });

  test('is authenticated by its certificate', async () => {
    const rules = [
      { effect: 'allow', user: 'meter-1', host: '*', operation: 'write', resource: 'mqtt-topic', name: 'devices/%u/#' },
    ];
    const { connect } = await brokerWithUsers(
      { external: 'none', rules },
      { tls: { ...tls, clientAuthorities: fileURLToPath(pem('authority')) } },
    );
    const certificateLogin = {
      cert: await readFile(pem('client')),
      key: await readFile(pem('client-key')),
      protocolVersion: 5,
    };
    const client = await connect(certificateLogin);
    await client.publishAsync('devices/meter-1/t', '20', { qos: 1 });
    await expect(client.publishAsync('devices/meter-2/t', '20', { qos: 1 })).rejects.toMatchObject({ code: 0x87 });
    await expect(client.subscribeAsync('devices/meter-1/t')).rejects.toThrow();
  });

  test('is disconnected when it loses read permission for a subscription', async () => {
    const { access, connect } = await brokerWithUsers();
    const client = await connect(alice);
    await client.subscribeAsync('a/#');
    const gone = new Promise((resolve) => client.once('close', resolve));
    await access.setUser('alice', { role: 'none' });
    await gone;
  });

  test('is disconnected when its user is deleted or its token expires', async () => {
    const tokens = {
      authenticate: async ({ user }) => (user === 'token' ? { name: 'bob', until: Date.now() + 500 } : undefined),
    };
    const { access, connect } = await brokerWithUsers({}, {}, [tokens]);
    const gone = async (client) => new Promise((resolve) => client.once('close', resolve));
    await gone(await connect({ username: 'token', password: 'x' }));
    const client = await connect(alice);
    await Promise.all([gone(client), access.deleteUser('alice')]);
  });
});

describe('state that outlives a permission check', () => {
  const bob = { username: 'bob', password: 'pencil' };
  const persistentSession = {
    clientId: 'worker',
    clean: false,
    protocolVersion: 5,
    properties: { sessionExpiryInterval: 600 },
  };
  const deny = (fields) => ({ effect: 'deny', user: 'bob', host: '*', operation: 'all', resource: 'topic', ...fields });

  async function brokerWithBob(settings) {
    const broker = await brokerWithUsers(settings);
    await broker.access.setUser('bob', { password: 'pencil', role: 'write' });
    return { ...broker, writer: await broker.connect(alice) };
  }

  /** Leaves a session with one message that was sent and not acknowledged. */
  async function leaveUnacknowledged({ connect, writer }, login) {
    const client = await connect({ ...login, ...persistentSession, customHandleAcks: () => client.stream.destroy() });
    await client.subscribeAsync('hr/salaries', { qos: 1 });
    await writer.publishAsync('hr/salaries', 'secret', { qos: 1 });
    await client.gone;
  }

  /** Returns everything that a client has received before a marker message. */
  async function receivedBy(client, writer) {
    await client.subscribeAsync('marker', { qos: 1 });
    await writer.publishAsync('marker', 'marker', { qos: 1 });
    await expect.poll(() => client.got, { timeout: 10_000 }).toContain('marker');
    return client.got.filter((payload) => payload !== 'marker');
  }

  test.each([
    ['is resumed by the same user', bob, bob, true],
    ['is not resumed by another user', alice, bob, false],
    ['is not resumed by an anonymous client', bob, {}, false],
    ['of an anonymous client can be resumed by a user', {}, bob, true],
  ])('a persistent session %s', async (_, first, second, isResumed) => {
    const broker = await brokerWithBob({ anonymous: 'write' });
    await leaveUnacknowledged(broker, first);
    const client = await broker.connect({ ...second, ...persistentSession });
    expect(client.connack.sessionPresent).toBe(isResumed);
    expect(await receivedBy(client, broker.writer)).toEqual(isResumed ? ['secret'] : []);
  });

  test('an unacknowledged message is not sent again once its user may not read it', async () => {
    const broker = await brokerWithBob();
    await leaveUnacknowledged(broker, bob);
    await broker.access.addRule(deny({ resource: 'mqtt-topic', name: 'hr/#' }));
    const client = await broker.connect({ ...bob, ...persistentSession });
    expect(client.connack.sessionPresent).toBe(true);
    expect(await receivedBy(client, broker.writer)).toEqual([]);
  });

  test('a recreated user does not get the sessions of the deleted one', async () => {
    const { access, connect, broker } = await brokerWithBob();
    await (await connect({ ...bob, ...persistentSession })).endAsync();
    await connect({ ...bob, ...persistentSession, clientId: 'connected' });
    await (await connect({ ...alice, ...persistentSession, clientId: 'other' })).endAsync();
    await access.deleteUser('bob');
    const sessions = () => broker.clients.sessions({ most: 10, search: '' });
    await expect.poll(sessions).toMatchObject([{ clientId: 'other' }]);
    await access.setUser('bob', { password: 'pencil', role: 'write' });
    expect((await connect({ ...bob, ...persistentSession })).connack.sessionPresent).toBe(false);
  });

  test.each([
    ['nothing has changed', () => {}, ['will']],
    ['its user was deleted', (access) => access.deleteUser('bob'), []],
    ['a rule denies it', (access) => access.addRule(deny({ name: 'mqtt' })), []],
  ])('the will of a persistent session, when %s', async (_, change, expected) => {
    const { access, connect, writer } = await brokerWithBob();
    await writer.subscribeAsync('valves/+', { qos: 1 });
    const will = (payload) => ({ topic: 'valves/1', payload, qos: 1 });
    const client = await connect({ ...bob, ...persistentSession, will: will('will') });
    await change(access);
    client.stream.destroy();
    await client.gone;
    // a second will with the same client id takes the same route, so it arrives after the first
    (await connect({ ...alice, ...persistentSession, will: will('last') })).stream.destroy();
    await expect.poll(() => writer.got, { timeout: 10_000 }).toContain('last');
    expect([...new Set(writer.got)]).toEqual([...expected, 'last']);
  });

  test('a wildcard subscription gets only what its user may read: live, retained, and after a resume', async () => {
    const { connect, storage, writer } = await brokerWithBob({
      rules: [deny({ resource: 'mqtt-topic', name: 'hr/#' }), deny({ name: 'payroll' })],
    });
    const publishBoth = async (payload, options) => {
      for (const name of ['hr/salaries', 'payroll']) await writer.publishAsync(name, 'secret', { qos: 1, ...options });
      await writer.publishAsync('news', payload, { qos: 1, ...options });
    };
    await storage.createTopic('payroll');
    await publishBoth('retained', { retain: true });
    const first = await connect({ ...bob, ...persistentSession });
    await first.subscribeAsync('#', { qos: 1 });
    await publishBoth('live');
    expect(await receivedBy(first, writer)).toEqual(['retained', 'live']);
    await expect(first.subscribeAsync('$share/team/#')).rejects.toThrow();
    await first.endAsync();
    await publishBoth('missed');
    expect(await receivedBy(await connect({ ...bob, ...persistentSession }), writer)).toEqual(['missed']);
  });

  test('a wildcard subscription gets nothing from a denied topic that is created later, and keeps working', async () => {
    const { connect, storage, writer } = await brokerWithBob({ rules: [deny({ name: 'hr.*' })] });
    const client = await connect(bob);
    await client.subscribeAsync('hr.salaries/#', { qos: 1 });
    await storage.createTopic('hr.salaries');
    await writer.publishAsync('hr.salaries', 'secret', { qos: 1 });
    expect(await receivedBy(client, writer)).toEqual([]);
  });

  test.each(['hr.salaries', '$share/team/hr.salaries'])(
    'a subscription to %s gets nothing of a denied topic that is created later',
    async (filter) => {
      const { connect, storage, writer } = await brokerWithBob({ rules: [deny({ name: 'hr.*' })] });
      const client = await connect(bob);
      await client.subscribeAsync(filter, { qos: 1 });
      await storage.createTopic('hr.salaries');
      await writer.publishAsync('hr.salaries', 'secret', { qos: 1 });
      await client.gone;
      expect(client.got).toEqual([]);
    },
  );
});
