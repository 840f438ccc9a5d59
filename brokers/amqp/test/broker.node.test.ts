import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import amqp from 'amqplib';
import { expect, onTestFinished, test } from 'vitest';
import { FakeStorage } from '../../common/test/fake-storage.ts';
import { AmqpBroker } from '../src/broker.ts';
import { HEADER, SETTINGS } from './v091/peer.ts';
import { ScriptedHost } from './v091/scripted-host.ts';

const pem = (name) => fileURLToPath(new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url));

/** Starts the broker over a scripted virtual host, with the user alice. */
async function start(anonymous = 'refused', listener = {}) {
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const access = new Access({ ...world, settings: { anonymous, external: 'write', rules: [] } });
  await access.open(new MemoryMeta());
  await access.setUser('alice', { password: 'pencil' });
  const host = new ScriptedHost();
  const broker = await AmqpBroker.open(
    {
      ...brokerContextDefaults(),
      ...world,
      instance: 'amqp',
      node: { id: 1, clusterId: 'test' },
      authorizer: access,
      authenticator: access,
      accessControl: access,
      config: { ...SETTINGS, listeners: [{ host: '127.0.0.1', port: 0, ...listener }] },
      storage: new FakeStorage(),
      memory: new MemoryShare('inflight', 2 ** 26),
      metrics: { counter: () => ({ value: 0 }), gauge: () => {} },
    },
    { open: async () => host, close: async () => {} },
  );
  onTestFinished(async () => {
    await broker.close();
    await access.close();
  });
  const { port } = broker.listeners()[0];
  const open = async (user, options = {}) => {
    const url = `${listener.tls ? 'amqps' : 'amqp'}://${user}@127.0.0.1:${port}`;
    const connection = await amqp.connect(url, options);
    connection.on('error', () => {});
    return { connection, closed: new Promise<Error>((resolve) => connection.on('close', resolve)) };
  };
  return { access, broker, host, port, open, users: () => [...broker.clients.list()].map(({ user }) => user) };
}

test('a client that speaks another protocol receives the AMQP protocol header', async () => {
  const socket = connect((await start()).port, '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\n\r\n');
  expect(await buffer(socket)).toEqual(HEADER);
});

test('a header may arrive in pieces', async () => {
  const socket = connect((await start()).port, '127.0.0.1').setNoDelay();
  for (const byte of HEADER) await new Promise((resolve) => socket.write(Buffer.of(byte), () => setImmediate(resolve)));
  expect(`${await once(socket, 'data')}`).toContain('RobustMQ');
  socket.destroy();
});

test('a user needs the right password, and is disconnected when deleted', async () => {
  const { access, open } = await start();
  for (const user of ['alice:pen', 'guest:guest']) await expect(open(user)).rejects.toThrow(/403/);
  const { closed } = await open('alice:pencil');
  await access.deleteUser('alice');
  expect((await closed).message).toMatch(/320.*its user was deleted/);
});

test('guest/guest is anonymous, unless there is such a user', async () => {
  const { access, open, users } = await start('write');
  await open('guest:guest');
  expect(users()).toEqual(['anonymous']);
  await access.setUser('guest', { password: 'another' });
  await expect(open('guest:guest')).rejects.toThrow(/403/);
});

test('EXTERNAL authenticates a client as the name in its certificate', async () => {
  const tls = { certificate: pem('server'), key: pem('server-key'), clientAuthorities: pem('authority') };
  const { open, users } = await start('refused', { tls });
  const [ca, cert, key] = ['authority', 'client', 'client-key'].map((name) => readFileSync(pem(name)));
  await open('nobody', { ca, cert, key, servername: 'localhost', credentials: amqp.credentials.external() });
  expect(users()).toEqual(['meter-1']);
});

test('an operator finds a client by its connection name, and disconnects it', async () => {
  const { broker, open } = await start();
  const { closed } = await open('alice:pencil', { clientProperties: { connection_name: 'billing' } });
  expect(broker.clients.disconnect('billing')).toBe(1);
  expect((await closed).message).toMatch(/320.*operator/);
});

test('a stopping node confirms accepted messages before it closes the connection', async () => {
  const { broker, host, open } = await start();
  const { connection, closed } = await open('alice:pencil');
  const channel = await connection.createConfirmChannel();
  host.unanswered = [];
  const confirmed = new Promise((resolve) => channel.sendToQueue('q', Buffer.from('a'), {}, resolve));
  await expect.poll(() => host.unanswered, { timeout: 20_000 }).toHaveLength(1);
  const drained = broker.drain();
  setImmediate(() => host.unanswered[0]('stored'));
  expect(await confirmed).toBeNull();
  expect((await closed).message).toMatch(/320.*shutdown/);
  await drained;
});
