/** Tests the frontend on real sockets, with a scripted model and a virtual clock. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer } from 'node:net';
import { credentials, status } from '@grpc/grpc-js';
import { silentLogger } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { RocketError } from '../../src/errors.ts';
import { openGrpc } from '../../src/grpc/front.ts';
import { ResponsePool } from '../../src/response-pool.ts';
import { closeTestNodes, openTestNode } from '../model/test-node.ts';
import { MessagingService, rawClient } from './apache.ts';

const QUEUE = { group: { name: 'g' }, messageQueue: { topic: { name: 't' } } };
const delivery = (handle) => ({
  id: 'ID',
  body: Buffer.from('b'),
  keys: [],
  properties: new Map(),
  topic: 't',
  queue: 0,
  offset: 0,
  storedAt: 1,
  handle,
  attempt: 1,
});
const message = (body) => ({ topic: { name: 't' }, body, systemProperties: { messageId: 'ID' } });

async function openFrontend(model, config = {}) {
  const clock = new VirtualClock();
  const memory = new MemoryShare('requests', 4 * 1024 * 1024);
  const responses = new ResponsePool(1024 * 1024);
  const front = openGrpc({
    responses,
    ctx: { ...brokerContextDefaults(), clock, memory, config: { maxMessageBytes: 1024, ...config } },
    model: { login: async () => ({ principal: { name: 'ann' } }), ...model },
  });
  const server = createServer((socket) =>
    front.accept(socket, { host: '127.0.0.1', port: 1, endpoint: { host: 'mq.example', port: 1 } }, silentLogger),
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => front.close().then(() => void server.close()));
  const { port } = server.address();
  return { front, clock, memory, responses, server, port, client: rawClient(port) };
}

function connectWithoutReading(port) {
  return connectHttp2(`http://127.0.0.1:${port}`, { settings: { initialWindowSize: 0 } });
}

function pollOn(session, fields) {
  const { path, requestSerialize } = MessagingService.service.ReceiveMessage;
  const request = requestSerialize({ ...fields, batchSize: 1 });
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', 'x-mq-client-id': 'slow' };
  return session.request(headers).end(Buffer.of(0, 0, 0, 0, request.length, ...request));
}

test("a push consumer's messages stay invisible until it acknowledges them, fails on them, or leaves", async () => {
  const changes = [];
  const { client, clock } = await openFrontend({
    receive: async () => ['acked', 'failed', 'slow'].map(delivery),
    ack: async () => [true],
    release: async (_caller, _group, _topic, handle, ms) => void changes.push(`${handle} released for ${ms}`),
    changeInvisible: async (_caller, _group, _topic, handle, ms) => void changes.push(`${handle} ${ms}`),
  });
  const { messages } = await client.receive({ ...QUEUE, autoRenew: true });
  const [acked, failed] = messages.map(({ systemProperties }) => systemProperties.receiptHandle);
  await client.call('AckMessage', { entries: [{ receiptHandle: acked }] });
  await client.call('ChangeInvisibleDuration', { receiptHandle: failed, invisibleDuration: { seconds: 5 } });
  await clock.advance(40_000);
  await client.call('NotifyClientTermination');
  await clock.advance(40_000);
  expect(changes).toEqual(['failed released for 5000', 'slow 30000', 'slow 30000', 'slow 1000']);
});

test('a push consumer gets larger batches as long as it acknowledges them', async () => {
  const { client } = await openFrontend({
    receive: async (_, { max }) => Array.from({ length: max }, (_, at) => delivery(`${max}-${at}`)),
    ack: async (_caller, _group, _topic, handles) => handles.map(() => true),
  });
  const receive = async () => (await client.receive({ ...QUEUE, batchSize: 512, autoRenew: true })).messages;
  const first = await receive();
  await client.call('AckMessage', { entries: first.map(({ systemProperties }) => systemProperties) });
  expect([first.length, (await receive()).length, (await receive()).length]).toEqual([32, 64, 32]);
});

test('an idle client is forgotten, and a connection without a login is closed', async () => {
  const { client, clock, front, port, server } = await openFrontend({});
  await client.call('Heartbeat');
  const unauthenticated = connect(port, '127.0.0.1').resume();
  const closed = once(unauthenticated, 'close');
  await once(server, 'connection');
  await clock.advance(31_000);
  await closed;
  expect([...front.list()]).toMatchObject([{ clientId: 'raw', user: 'ann' }]);
  await clock.advance(100_000);
  expect([...front.list()]).toEqual([]);
});

test('messages acquired for a cancelled poll are released', async () => {
  const [polled, released] = [Promise.withResolvers(), Promise.withResolvers()];
  const { client } = await openFrontend({
    async receive(_, { signal }) {
      polled.resolve();
      await once(signal, 'abort');
      return [delivery('late')];
    },
    release: async (...given) => released.resolve(given.slice(3)),
  });
  const poll = client.poll(QUEUE).on('error', () => {});
  await polled.promise;
  poll.cancel();
  expect(await released.promise).toEqual(['late', 0]);
});

test('a stopping node ends polls and telemetry, and completes in-flight sends', async () => {
  const [polled, sending, stored] = [Promise.withResolvers(), Promise.withResolvers(), Promise.withResolvers()];
  const endChecks = vi.fn();
  const { client, front } = await openFrontend({
    addProducer: () => endChecks,
    async receive(_, { signal }) {
      polled.resolve();
      await once(signal, 'abort');
      return [];
    },
    send() {
      sending.resolve();
      return stored.promise;
    },
  });
  // the Java client sets a deadline this far ahead
  const telemetry = client.telemetry({ deadline: Date.now() + 365 * 86_400_000 });
  telemetry.write({ settings: { publishing: {} } });
  const [poll, sent] = [client.receive(QUEUE), client.code('SendMessage', { messages: [message(Buffer.of(1))] })];
  await Promise.all([polled.promise, sending.promise, once(telemetry, 'data')]);
  let isDrained = false;
  const drained = front.drain().then(() => (isDrained = true));
  expect((await once(telemetry, 'status'))[0].code).toBe(status.OK);
  expect((await poll).code).toBe('MESSAGE_NOT_FOUND');
  expect(isDrained).toBe(false);
  stored.resolve([{ id: 'ID', offset: 0 }]);
  expect(await sent).toBe('OK');
  await drained;
  expect(endChecks).toHaveBeenCalledOnce();
});

test('all large requests are answered: those over the concurrency limit, oversized ones and unauthenticated ones', async () => {
  const login = async ({ accessKey }) => {
    if (accessKey !== undefined) throw new RocketError('UNAUTHENTICATED', accessKey);
    return { principal: { name: 'ann' } };
  };
  const { client, port } = await openFrontend({ login, send: async () => [{ id: 'ID', offset: 0 }] });
  const request = { messages: [message(Buffer.alloc(80_000))] };
  const codes = await Promise.all(Array.from({ length: 50 }, () => client.code('SendMessage', request)));
  expect(new Set(codes)).toEqual(new Set(['OK']));
  await expect(client.call('SendMessage', { messages: [message(Buffer.alloc(4_200_000))] })).rejects.toMatchObject({
    code: status.RESOURCE_EXHAUSTED,
  });
  for (const key of ['bob:a, b/c', 'bob:a, b/c//Rocketmq']) {
    const authorization = `MQv2-HMAC-SHA1 Credential=${key}, SignedHeaders=x-mq-date-time, Signature=00`;
    const refused = await rawClient(port, { authorization }).call('SendMessage', request);
    expect(refused.status).toEqual({ code: 'UNAUTHORIZED', message: 'bob:a, b/c' });
  }
});

test('a port without a certificate accepts TLS from clients that do not verify it', async () => {
  const { port } = await openFrontend({});
  const trusting = credentials.createSsl(null, null, null, { rejectUnauthorized: false });
  expect(await rawClient(port, {}, trusting).code('Heartbeat')).toBe('OK');
});

test('a connection that speaks another protocol is closed', async () => {
  const { port, client } = await openFrontend({});
  for (const words of ['GET / HTTP/1.1\r\nHost: localhost\r\n\r\n', '\x16'.repeat(100), '']) {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    await new Promise((resolve) => socket.resume().end(words).once('close', resolve));
  }
  expect(await client.code('Heartbeat')).toBe('OK');
});

test('a route names the endpoints that the client knows, unless one is advertised', async () => {
  const endpoints = { scheme: 'IPv4', addresses: [{ host: '127.0.0.1', port: 7 }] };
  const routeEndpoints = async (config) => {
    const { client } = await openFrontend({ route: async () => ({ queues: 1 }) }, config);
    return (await client.call('QueryRoute', { topic: { name: 't' }, endpoints })).messageQueues[0].broker.endpoints;
  };
  expect(await routeEndpoints({})).toEqual(endpoints);
  expect(await routeEndpoints({ advertised: 'mq.example:1' })).toEqual({
    scheme: 'DOMAIN_NAME',
    addresses: [{ host: 'mq.example', port: 1 }],
  });
});

test('large requests wait for node memory while they arrive, and release it', async () => {
  const { client, memory } = await openFrontend({ send: async () => [{ id: 'ID', offset: 0 }] });
  memory.tryTake(memory.limit);
  const codes = [1, 2, 3].map(() => client.code('SendMessage', { messages: [message(Buffer.alloc(3_000_000))] }));
  await expect.poll(() => memory.waiting).toBe(3);
  expect(await client.code('Heartbeat')).toBe('OK');
  memory.give(memory.limit);
  expect(await Promise.all(codes)).toEqual(['OK', 'OK', 'OK']);
  expect([memory.used, memory.peak]).toEqual([0, memory.limit]);
});

/** Starts a call that announces a message of 1 MiB and sends its first byte. */
function beginLargeCall(session) {
  const { path } = MessagingService.service.SendMessage;
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', 'x-mq-client-id': 'far' };
  const call = session.request(headers).on('error', () => {});
  call.write(Buffer.of(0, 0, 0x10, 0, 0, 1));
  return call;
}

test('a client may send 1 MiB in each round trip, but only 64 KiB for each call while one waits for memory', async () => {
  const { port, memory } = await openFrontend({});
  const session = connectHttp2(`http://127.0.0.1:${port}`).on('error', () => {});
  onTestFinished(() => session.destroy());
  const callWindow = () => session.remoteSettings.initialWindowSize;
  beginLargeCall(session);
  await expect.poll(callWindow).toBe(0x10_0000);
  await expect.poll(() => session.state.remoteWindowSize).toBeGreaterThan(1_000_000);
  const rest = memory.limit - memory.used;
  memory.tryTake(rest);
  beginLargeCall(session);
  await expect.poll(callWindow).toBe(65_535);
  memory.give(rest);
  await expect.poll(callWindow).toBe(0x10_0000);
});

test('many large messages all arrive while the window narrows and widens', async () => {
  const { client, memory } = await openFrontend({ send: async () => [{ id: 'ID', offset: 0 }] });
  const send = () => client.call('SendMessage', { messages: [message(Buffer.alloc(1_500_000))] });
  for (let round = 0; round < 5; round++) expect(await Promise.all(Array.from({ length: 12 }, send))).toHaveLength(12);
  expect(memory.used).toBe(0);
});

test('a large request that stalls halfway is cancelled, and its memory is released', async () => {
  const { port, memory, clock } = await openFrontend({});
  const session = connectHttp2(`http://127.0.0.1:${port}`).on('error', () => {});
  onTestFinished(() => session.destroy());
  const stream = session.request({
    ':method': 'POST',
    ':path': '/apache.rocketmq.v2.MessagingService/SendMessage',
    'content-type': 'application/grpc',
    'x-mq-client-id': 'slow',
  });
  stream.on('error', () => {}).write(Buffer.of(0, 0, 0x10, 0, 0, 1));
  await expect.poll(() => memory.used).toBe(0x10_0000);
  await clock.advance(30_000);
  await expect.poll(() => memory.used).toBe(0);
});

test('unread responses of all connections share one limit, which stops only clients that do not read', async () => {
  const receive = vi.fn(async () => [{ ...delivery('large'), body: Buffer.alloc(200_000) }]);
  const { client, port, responses } = await openFrontend({ receive });
  const pollWithoutReading = (session) => once(pollOn(session, QUEUE), 'response');
  const sessions = Array.from({ length: 6 }, () => connectWithoutReading(port));
  await Promise.all(sessions.map(pollWithoutReading));
  await expect.poll(responses.used).toBeGreaterThan(responses.limit);
  await Promise.all(sessions.map(pollWithoutReading));
  expect(receive).toHaveBeenCalledTimes(6);
  expect((await client.receive(QUEUE)).messages).toHaveLength(1);
  for (const session of sessions) session.destroy();
  await expect.poll(() => responses.holders.size).toBe(0);
});

test('polls that are already open take no messages while their client leaves the pool full', async () => {
  const node = await openTestNode();
  onTestFinished(closeTestNodes);
  await node.storage.createTopic('t');
  const receive = vi.fn((_, request) => node.model.receive(node.caller, request));
  const { client, port, responses } = await openFrontend({ receive });
  const queueOf = (name) => ({ ...QUEUE, group: { name }, invisibleDuration: { seconds: 600 } });
  const session = connectWithoutReading(port);
  let peakBytes = 0;
  const polls = Array.from({ length: 20 }, (_, index) =>
    pollOn(session, queueOf(`slow${index}`)).once('response', () => {
      peakBytes = Math.max(peakBytes, responses.used());
    }),
  );
  await expect.poll(() => receive.mock.calls.length).toBe(polls.length);
  await node.send('x'.repeat(400_000));
  expect((await client.receive(queueOf('reading'))).messages).toHaveLength(1);

  session.settings({ initialWindowSize: 65_535 });
  for (const chunks of await Promise.all(polls.map((poll) => poll.toArray())))
    expect(Buffer.concat(chunks).length).toBeGreaterThan(400_000);
  session.destroy();
  expect(peakBytes).toBeLessThan(2 * responses.limit);
  await expect.poll(responses.used).toBe(0);
});

test('64 calls may wait for the first login of a connection', async () => {
  const login = Promise.withResolvers();
  const { client } = await openFrontend({ login: () => login.promise });
  const codes = Array.from({ length: 65 }, () => client.code('Heartbeat'));
  expect(await Promise.race(codes)).toBe('TOO_MANY_REQUESTS');
  login.resolve({ principal: { name: 'ann' } });
  expect((await Promise.all(codes)).filter((code) => code === 'OK')).toHaveLength(64);
});

test('a request may have 4,096 messages, and no more', async () => {
  const { client } = await openFrontend({ send: async () => [] });
  const send = (count) => client.code('SendMessage', { messages: Array(count).fill(message(Buffer.of(1))) });
  expect([await send(4096), await send(4097)]).toEqual(['OK', 'PAYLOAD_TOO_LARGE']);
});
