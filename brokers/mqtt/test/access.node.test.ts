import { readFile } from 'node:fs/promises';
import { Access } from '@robustmq/broker-common';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import mqtt from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startBroker } from './start-broker.ts';

const pem = (name) => new URL(`../../../test/certificates/${name}.pem`, import.meta.url);
const tls = { certificate: pem('server').pathname, key: pem('server-key').pathname };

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
  const { port } = await startBroker(
    { listeners },
    { authorize: access.authorize.bind(access), authenticator: access },
  );
  const connect = async (options = {}) => {
    const scheme = `${listener.webSocket ? 'ws' : 'mqtt'}${listener.tls ? 's' : ''}`;
    const ca = await readFile(pem('authority'));
    const client = await mqtt.connectAsync(`${scheme}://localhost:${port}`, { reconnectPeriod: 0, ca, ...options });
    onTestFinished(() => client.endAsync(true));
    return client;
  };
  return { access, connect };
}

const alice = { username: 'alice', password: 'pencil' };

describe('a client of MQTT', () => {
  test.each([
    [4, 4, 5],
    [5, 0x86, 0x87],
  ])('of version %i comes in by its password, and is told why it does not', async (protocolVersion, wrong, nobody) => {
    const { connect } = await brokerWithUsers();
    const client = await connect({ ...alice, protocolVersion });
    await client.publishAsync('a', 'b', { qos: 1 });
    await expect(connect({ ...alice, password: 'pen', protocolVersion })).rejects.toMatchObject({ code: wrong });
    await expect(connect({ protocolVersion })).rejects.toMatchObject({ code: nobody });
  });

  test.each([
    ['TLS', { tls }],
    ['WebSocket', { webSocket: true }],
    ['WebSocket over TLS', { tls, webSocket: true }],
  ])('comes in over %s', async (_, listener) => {
    const { connect } = await brokerWithUsers({}, listener);
    const client = await connect(alice);
    const came = new Promise((resolve) => client.on('message', (topic, payload) => resolve(`${topic} ${payload}`)));
    await client.subscribeAsync('a/#', { qos: 1 });
    await client.publishAsync('a/b', 'x'.repeat(300_000), { qos: 1 });
    expect(await came).toBe(`a/b ${'x'.repeat(300_000)}`);
  });

  test('is who its certificate says', async () => {
    const rules = [
      { effect: 'allow', user: 'meter-1', host: '*', operation: 'write', resource: 'mqtt-topic', name: 'devices/%u/#' },
    ];
    const { connect } = await brokerWithUsers(
      { external: 'none', rules },
      { tls: { ...tls, clientAuthorities: pem('authority').pathname } },
    );
    const own = { cert: await readFile(pem('client')), key: await readFile(pem('client-key')), protocolVersion: 5 };
    const client = await connect(own);
    await client.publishAsync('devices/meter-1/t', '20', { qos: 1 });
    await expect(client.publishAsync('devices/meter-2/t', '20', { qos: 1 })).rejects.toMatchObject({ code: 0x87 });
    await expect(client.subscribeAsync('devices/meter-1/#')).rejects.toThrow();
  });

  test('is sent away when it may no longer read what it reads', async () => {
    const { access, connect } = await brokerWithUsers();
    const client = await connect(alice);
    await client.subscribeAsync('a/#');
    const gone = new Promise((resolve) => client.once('close', resolve));
    await access.setUser('alice', { role: 'none' });
    await gone;
  });

  test('is sent away when its user is deleted, and when its token ends', async () => {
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
