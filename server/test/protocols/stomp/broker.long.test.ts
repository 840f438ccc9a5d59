/** What the STOMP example gets from `serveProtocol`. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { StorageError, silentLogger } from '@robustmq/core';
import { type RunningNode, startNode } from '@robustmq/server';
import { Client } from '@stomp/stompjs';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { command, configIn, portOf, withNode } from '../../support/node-fixture.ts';
import { EXAMPLE, ROOT, StompClient } from './stomp-client.ts';

const USE = `brokers.stomp.use=${EXAMPLE}`;
const CONNECT = 'CONNECT\naccept-version:1.2\n\n\0';
const passcode = 'a long password';
const pem = (name: string): string => join(ROOT, `test/support/certificates/${name}.pem`);
let folder: string;
let node: RunningNode;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'robust-stomp-'));
  await writeFile(join(folder, 'password'), passcode);
  const tls = { certificate: pem('server'), key: pem('server-key'), clientAuthorities: pem('authority') };
  const listeners = `brokers.stomp.listeners=${JSON.stringify([{ port: 0 }, { port: 0, tls }, { port: 0, webSocket: true }])}`;
  const sets = [USE, listeners, 'brokers.stomp.maxSubscriptions=2', 'access.anonymous=admin', 'access.external=write'];
  node = await startNode(await configIn(folder, sets), { logger: silentLogger });
});
afterAll(async () => {
  await node?.stop();
  await rm(folder, { recursive: true });
});

const open = (headers = {}, at = node) => new StompClient(portOf(at, 'stomp')).login(headers);
const kafka = () =>
  new Kafka({
    brokers: [`127.0.0.1:${portOf(node, 'kafka')}`],
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 20 },
  });

async function cli(line: string): Promise<string> {
  const { code, out, error } = await command(line.split(' '), { node, cwd: folder });
  expect(code, error).toBe(0);
  return out;
}

async function addUser(login: string, role: string): Promise<object> {
  await cli(`user add ${login} --role ${role} --password-file password`);
  return { login, passcode };
}

async function metric(name: string, at = node): Promise<number> {
  return Number(
    new RegExp(`^robust_protocol_${name}{.*protocol="stomp".*} (.+)`, 'm').exec(await at.metrics.text())?.[1],
  );
}

/** Everything that the broker sends until it closes the connection. */
async function answerTo(input: string, at = node): Promise<string> {
  const socket = connect(portOf(at, 'stomp'), '127.0.0.1');
  socket.write(input);
  return (await socket.toArray()).join('');
}

test('STOMP and Kafka consumers get the body, key and headers, and metrics count the message', async () => {
  const counts = () => Promise.all([metric('messages_received_total'), metric('messages_sent_total')]);
  const [received, sent] = await counts();
  const client = await open();
  await client.send('orders', 'early');
  await client.subscribe('orders');
  await client.send('orders', 'é\0b', { key: 'k', url: 'a:b\\d' });
  await expect.poll(() => client.bodies).toEqual(['é\0b']);
  expect(client.messages[0].headers).toMatchObject({ key: 'k', url: 'a:b\\d', 'message-id': 'orders/0/1' });
  const consumer = kafka().consumer({ groupId: 'orders', maxWaitTimeInMs: 50 });
  onTestFinished(() => consumer.disconnect());
  const records: string[] = [];
  await consumer.subscribe({ topic: 'orders', fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message: { key, headers, value } }) =>
      void records.push(`${key}|${Object.entries(headers)}|${value}`),
  });
  await expect.poll(() => records).toEqual(['null||early', 'k|url,a:b\\d|é\0b']);
  expect(await counts()).toEqual([received + 2, sent + 1]);
});

test("reads that hang on one engine do not delay a connection's other subscription", async () => {
  await cli('topic create hanging --shards 4 --engine memory');
  const outage = Promise.withResolvers();
  onTestFinished(() => outage.resolve());
  const reads = node.storage.shards(node.storage.topic('hanging')).map((shard) => {
    const read = shard.read.bind(shard);
    return vi.spyOn(shard, 'read').mockImplementation((...args) => outage.promise.then(() => read(...args)));
  });
  const client = await open();
  await client.subscribe('hanging');
  await client.subscribe('healthy');
  for (let key = 0; key < 20; key++) await client.send('hanging', 'late', { key: `${key}` });
  await expect.poll(() => reads.map(({ mock }) => mock.calls.length)).toEqual([1, 1, 1, 1]);
  await client.send('healthy', 'prompt');
  await expect.poll(() => client.bodies).toEqual(['prompt']);
  outage.resolve();
  await expect.poll(() => client.bodies.length).toBe(21);
});

test("a subscriber gets a Kafka producer's records, except aborted and expired ones", async () => {
  const client = await open();
  await client.subscribe('mixed');
  const producer = kafka().producer({
    transactionalId: 'mixed',
    idempotent: true,
    createPartitioner: Partitioners.DefaultPartitioner,
  });
  await producer.connect();
  onTestFinished(() => producer.disconnect());
  for (const end of ['abort', 'commit']) {
    const transaction = await producer.transaction();
    await transaction.send({
      topic: 'mixed',
      messages: [{ value: 'expired', headers: { 'robust.expires': '1' } }, { value: end }],
    });
    await transaction[end]();
  }
  await expect.poll(() => client.bodies).toEqual(['commit']);
});

test('a subscription follows added shards, and ends with its topic unless it was cancelled', async () => {
  const [client, cancelled] = [await open(), await open()];
  await client.subscribe('growing');
  await cancelled.subscribe('growing', { id: 'a' });
  await cancelled.confirmed((receipt) => cancelled.client.unsubscribe('a', { receipt }));
  await cli('topic alter growing --shards 3');
  await Promise.all([...'abcdefgh'].map((key) => client.send('growing', key, { key })));
  await expect.poll(() => client.bodies.sort().join('')).toBe('abcdefgh');
  await cli('topic delete growing');
  expect(await client.closed).toContain('was deleted');
  await cancelled.send('other', 'still connected');
});

test('messages that are followed immediately by a disconnect are stored in order', async () => {
  const client = await open();
  await client.subscribe('burst');
  const bodies = Array.from({ length: 500 }, (_, i) => `${i}`.padEnd(300));
  const socket = connect(portOf(node, 'stomp'), '127.0.0.1').resume();
  await once(
    socket.end(CONNECT + bodies.map((body) => `SEND\ndestination:/topic/burst\n\n${body}\0`).join('')),
    'close',
  );
  await expect.poll(() => client.messages.length).toBe(500);
  expect(client.bodies).toEqual(bodies);
});

test('a TLS client is identified by its certificate, listed and kicked', async () => {
  const [ca, cert, key] = ['authority', 'client', 'client-key'].map((name) => readFileSync(pem(name)));
  const socket = connectTls({ host: '127.0.0.1', port: portOf(node, 'stomp-tls'), ca, cert, key });
  const client = await new StompClient(socket).login({ 'client-id': 'till' });
  await client.send('secure', 'x');
  expect(await cli('client ls')).toMatch(new RegExp(`till +stomp +${socket.getCertificate().subject.CN} `));
  await cli('client kick till');
  expect(await client.closed).toBe('disconnected by an operator');
});

test('a WebSocket client may send text messages, as browsers do', async () => {
  const client = new Client({ brokerURL: `ws://127.0.0.1:${portOf(node, 'stomp-ws')}`, reconnectDelay: 0 });
  onTestFinished(() => client.deactivate());
  const bodies: string[] = [];
  client.onConnect = () => {
    client.subscribe('/topic/web', ({ body }) => bodies.push(body));
    client.publish({ destination: '/topic/web', body: 'é' });
  };
  client.activate();
  await expect.poll(() => bodies).toEqual(['é']);
});

test('a user needs the right password, and is disconnected when deleted', async () => {
  const client = await open(await addUser('ann', 'write'));
  await expect(open({ login: 'ann', passcode: 'wrong' })).rejects.toThrow('the login was refused');
  await cli('user delete ann');
  expect(await client.closed).toBe('the login is no longer valid');
});

test('reading, writing and creating each need a permission, also after it was first granted', async () => {
  const bob = await addUser('bob', 'none');
  await expect((await open(bob)).send('pay', 'x')).rejects.toThrow('bob may not write');
  await expect((await open(bob)).subscribe('pay')).rejects.toThrow('bob may not read');
  for (const operation of ['read', 'write']) await cli(`acl add allow bob ${operation} topic pay`);
  await expect((await open(bob)).send('pay', 'x')).rejects.toThrow('bob may not create');
  await cli('topic create pay');
  const [reader, writer] = [await open(bob), await open(bob)];
  await reader.subscribe('pay');
  await writer.send('pay', 'allowed');
  await expect.poll(() => reader.bodies).toEqual(['allowed']);
  await cli('acl add deny bob read topic pay');
  expect(await reader.closed).toContain('bob may not read');
  await writer.send('pay', 'still allowed');
  await cli('acl add deny bob write topic pay');
  await expect(writer.send('pay', 'x')).rejects.toThrow('bob may not write');
});

test('a reader waits for a topic without creating it, and gets its first records', async () => {
  const screen = await addUser('screen', 'read');
  const [reader, revoked] = [await open(screen), await open(screen)];
  await reader.subscribe('awaited');
  await revoked.subscribe('secret');
  expect(node.storage.topic('awaited')).toBeUndefined();
  await cli('acl add deny screen read topic secret');
  expect(await revoked.closed).toContain('screen may not read');
  await expect((await open(screen)).subscribe('a b')).rejects.toThrow('not a valid topic name');
  await expect((await open(screen)).subscribe('__robust.rocketmq')).rejects.toThrow('__robust.rocketmq');
  await cli('topic create awaited --shards 3');
  const writer = await open();
  await Promise.all([...'abcdefgh'].map((key) => writer.send('awaited', key, { key })));
  await expect.poll(() => reader.bodies.sort().join('')).toBe('abcdefgh');
});

test('an append whose answer is lost is stored once, and all connections share one producer', async () => {
  const reader = await open();
  await reader.subscribe('retried');
  const shard = node.storage.shard(node.storage.topic('retried'), 0);
  const append = shard.append.bind(shard);
  for (const body of 'abc') {
    vi.spyOn(shard, 'append').mockImplementationOnce(async (...args) => {
      await append(...args);
      throw new StorageError('NOT_OWNER', 'injected', { outcome: 'unknown' });
    });
    await (await open()).send('retried', body);
  }
  await reader.send('retried', 'd');
  await expect.poll(() => reader.bodies).toContain('d');
  expect(reader.bodies.join('')).toBe('abcd');
  expect(shard.producers()).toHaveLength(1);
});

test('quotas hold back publishing and delivery', async () => {
  const login = await addUser('eve', 'write');
  await cli('quota set --user eve --bytes-in 10 --bytes-out 10');
  const [limited, free] = [await open({ ...login, 'client-id': 'eve' }), await open()];
  for (const client of [limited, free]) await client.subscribe('metered');
  const held = limited.send('metered', 'x'.repeat(10_000)).catch(String);
  for (const body of 'abc') await free.send('metered', body.repeat(10_000));
  await expect.poll(() => free.bodies.map(([first]) => first).join('')).toBe('abc');
  await expect.poll(() => limited.messages.length).toBeGreaterThan(0);
  await cli('client kick eve');
  expect(await held).toContain('disconnected by an operator');
  expect(limited.messages).toHaveLength(1);
});

test("a topic's schema and size limit apply", async () => {
  await writeFile(join(folder, 'number.json'), '{"$schema":"http://json-schema.org/draft-07/schema#","type":"number"}');
  await cli('schema add number number.json');
  await cli('topic create typed --value-schema number --max-message-bytes 2048');
  await (await open()).send('typed', '1');
  await expect((await open()).send('typed', '"one"')).rejects.toThrow('refuses record');
  await expect((await open()).send('typed', '1'.repeat(3000))).rejects.toThrow('the limit is 2048');
});

test('a subscriber that stops reading has a bounded buffer, delays no publisher and misses nothing', async () => {
  await cli('topic create bulk --engine memory');
  const writer = await open();
  const slow = connect(portOf(node, 'stomp'), '127.0.0.1').setEncoding('latin1');
  onTestFinished(() => void slow.destroy());
  let input = '';
  slow.on('data', (chunk) => {
    input += chunk;
  });
  slow.write(`${CONNECT}SUBSCRIBE\nid:1\ndestination:/topic/bulk\nreceipt:1\n\n\0`);
  await expect.poll(() => input).toContain('RECEIPT');
  slow.pause();
  for (let i = 0; i < 64; i++) await writer.send('bulk', 'x'.repeat(250_000));
  await expect.poll(() => metric('unsent_bytes')).toBeGreaterThan(0);
  expect(await metric('unsent_bytes')).toBeLessThan(400_000);
  slow.resume();
  await expect.poll(() => input.length).toBeGreaterThan(64 * 250_000);
  expect(input.match(/bulk\/0\/\d+/g)).toEqual(Array.from({ length: 64 }, (_, i) => `bulk/0/${i}`));
});

const subscriptions = (ids: string) =>
  CONNECT + [...ids].map((id) => `SUBSCRIBE\nid:${id}\ndestination:/topic/a\n\n\0`).join('');

test.each([
  ['a declared oversized frame', `${CONNECT}SEND\ncontent-length:2000000\n\n`, 'larger than 1048576'],
  ['an endless body', `${CONNECT}SEND\n\n`.padEnd(CONNECT.length + 1_048_577), 'larger than 1048576'],
  ['endless headers', `${CONNECT}SEND\n`.padEnd(20_000), 'the headers are larger'],
  ['a large frame before login', 'CONNECT\ncontent-length:20000\n\n', 'larger than 16384'],
  ['a message before login', 'SEND\ndestination:/topic/a\n\n\0', 'must log in first'],
  ['a second login', CONNECT + CONNECT, 'already logged in'],
  ['an internal topic', `${CONNECT}SEND\ndestination:/topic/__groups\nkey:a\n\n\0`, /ERROR.*__groups/s],
  ['too many subscriptions', subscriptions('123'), 'at most 2 subscriptions'],
  ['a repeated subscription id', subscriptions('11'), 'already exists'],
  ['a transaction', `${CONNECT}BEGIN\ntransaction:1\n\n\0`, 'not supported'],
  ['DISCONNECT', `${CONNECT}SEND\ndestination:/topic/a\n\n\0DISCONNECT\nreceipt:7\n\n\0`, 'receipt-id:7'],
])('%s is answered and ends the connection', async (_, input, answer) => {
  expect(await answerTo(input)).toMatch(answer);
  await expect.poll(() => metric('connections')).toBe(0);
});

test('connections are limited, and are told of a shutdown', async () => {
  const client = await withNode(
    { sets: [USE, 'brokers.stomp.port=0', 'brokers.stomp.maxConnections=1'] },
    async (own) => {
      const first = await open({}, own);
      await expect(open({}, own)).rejects.toThrow('closed');
      expect(await metric('connections_refused_total', own)).toBe(1);
      return first;
    },
  );
  expect(await client.closed).toBe('the node is shutting down');
});

test('a client that does not log in is disconnected', () =>
  withNode({ sets: [USE, 'brokers.stomp.port=0', 'brokers.stomp.connectTimeoutMs=1'] }, async (own) => {
    expect(await answerTo('', own)).toContain('did not log in in time');
  }));
