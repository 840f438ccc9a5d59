import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect as connectTcp } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import { connect as connectTls, TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { openListeners, ThreadSocket } from '@robustmq/broker-common/internal/net';
import { noopMetrics, silentLogger } from '@robustmq/core';
import { processDescriptors } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { pretendCores } from '../../../test/support/cores.ts';

const pem = (name) => fileURLToPath(new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url));
const tls = { certificate: pem('server'), key: pem('server-key') };
const ca = await readFile(pem('authority'));
const MIB = 1024 * 1024;
const digest = (bytes) => createHash('sha256').update(bytes).digest('hex');
const closed = (stream) => stream.closed || new Promise((resolve) => stream.once('close', resolve));

beforeEach(() => pretendCores(6));

/** `connect` returns both ends of a new connection, and the client's TCP socket. */
async function listen(settings = {}) {
  const accepted = new Map();
  const [listener] = await openListeners({
    protocol: 'test',
    setting: 'brokers.test',
    settings: { host: '127.0.0.1', port: 0, listeners: [{ host: '127.0.0.1', port: 0, tls, ...settings }] },
    clock: new VirtualClock(),
    logger: silentLogger,
    metrics: noopMetrics,
    connection: (stream, peer) => accepted.set(peer.port, stream),
  });
  onTestFinished(async () => {
    listener.stop();
    await Promise.all(accepted.values().map((stream) => closed(stream.destroy())));
  });
  const dial = (options = {}) => {
    const raw = connectTcp({ port: listener.port, host: '127.0.0.1', allowHalfOpen: true }).on('error', () => {});
    onTestFinished(() => void raw.destroy());
    return { raw, client: connectTls({ socket: raw, servername: 'localhost', ca, ...options }).on('error', () => {}) };
  };
  const connect = async (options?) => {
    const { raw, client } = dial(options);
    await once(client, 'secureConnect');
    await expect.poll(() => accepted.get(raw.localPort)).toBeInstanceOf(ThreadSocket);
    return { raw, client, server: accepted.get(raw.localPort) };
  };
  return { dial, connect, accepted };
}

test('TLS stays on the event loop on a Node that cannot move a socket to a thread', async () => {
  vi.spyOn(process, 'versions', 'get').mockReturnValue({ ...process.versions, node: '26.5.1' });
  onTestFinished(() => void vi.restoreAllMocks());
  const { dial, accepted } = await listen();
  const { raw, client } = dial();
  await once(client, 'secureConnect');
  await expect.poll(() => accepted.get(raw.localPort)).toBeInstanceOf(TLSSocket);
});

test('each of many connections gets its own bytes in order, however both sides write and pause', async () => {
  const { connect } = await listen();
  const random = new SeededRandom(1);
  const sizeUpTo = (bits) => Math.floor(2 ** (random.next() * bits));
  const send = async (stream, bytes) => {
    const reused = Buffer.alloc(MIB);
    for (let at = 0, size = 0; at < bytes.length; at += size) {
      size = bytes.copy(reused, 0, at, at + sizeUpTo(20));
      await new Promise((resolve) => stream.write(reused.subarray(0, size), resolve));
      if (random.next() < 0.1) await turn();
    }
  };
  const receive = (stream, length) =>
    new Promise((resolve) => {
      const hash = createHash('sha256');
      let left = length;
      const take = (chunk) => {
        hash.update(chunk);
        left -= chunk.length;
        if (left <= 0) resolve(hash.digest('hex'));
        if (random.next() < 0.2) setTimeout(() => stream.resume(), random.next() * 3, stream.pause());
      };
      if (random.next() < 0.5) stream.borrow = take;
      stream.on('data', take);
    });
  const pairs = await Array.fromAsync({ length: 12 }, () => connect());
  await Promise.all(
    pairs.flatMap(({ client, server }) =>
      [
        [client, server],
        [server, client],
      ].map(async ([from, to]) => {
        const bytes = randomBytes(2 * MIB + sizeUpTo(18));
        const [received] = await Promise.all([receive(to, bytes.length), send(from, bytes)]);
        expect(received).toBe(digest(bytes));
      }),
    ),
  );
});

test('a side that does not read stops its peer, holds little, and delays no other connection', async () => {
  const { connect } = await listen();
  const [stalled, other] = [await connect(), await connect()];
  const bytes = Buffer.alloc(64 * MIB);
  stalled.client.write(bytes);
  stalled.server.write(bytes);
  other.server.pipe(other.server);
  for (let round = 0; round < 200; round++) {
    other.client.write('x');
    await once(other.client, 'data');
  }
  await sleep(300);
  expect([stalled.client.writableLength, stalled.server.writableLength]).toEqual([bytes.length, bytes.length]);
  expect(stalled.server.readableLength).toBeLessThan(MIB / 4);
});

test('all that a client sent before it ended arrives, also at a paused stream, and can still be answered', async () => {
  const { client, server } = await (await listen()).connect();
  const bytes = randomBytes(MIB);
  client.end(bytes);
  await sleep(50);
  const chunks = [];
  server.on('data', (chunk) => chunks.push(chunk)).on('end', () => server.write('thanks'));
  expect(`${await buffer(client)}`).toBe('thanks');
  expect(digest(Buffer.concat(chunks))).toBe(digest(bytes));
  await closed(server);
});

test('a reset connection delivers what it has received, discards what is written, and closes', async () => {
  const { raw, client, server } = await (await listen()).connect();
  client.write('last words');
  await expect.poll(() => server.readableLength).toBe(10);
  const written = new Promise((resolve) => server.write(Buffer.alloc(64 * MIB), resolve));
  raw.resetAndDestroy();
  await written;
  expect(`${await buffer(server)}`).toBe('last words');
  await closed(server);
});

test('a stream that is paused and has nothing to read learns that its client has left', async () => {
  const { client, server } = await (await listen()).connect();
  server.pause();
  client.end();
  await once(server, 'end');
});

test('a graceful close waits for a slow client to take everything', async () => {
  const { client, server } = await (await listen()).connect();
  const bytes = randomBytes(16 * MIB);
  server.write(bytes);
  server.destroySoon();
  // longer than a destroyed connection lingers
  await sleep(1200);
  expect(digest(await buffer(client))).toBe(digest(bytes));
  await closed(server);
});

test('the last writes before a destroy reach the client, but one that does not read cannot keep it open', async () => {
  const { connect } = await listen();
  const [polite, stalled] = [await connect(), await connect()];
  polite.server.write('a');
  await turn();
  polite.server.write('b');
  polite.server.destroy();
  expect(`${await buffer(polite.client)}`).toBe('ab');
  stalled.server.write(Buffer.alloc(64 * MIB));
  await sleep(200);
  await closed(stalled.server.destroy());
});

test('a connection counts against the limits until its socket has closed', async () => {
  const { dial, connect } = await listen({ maxConnections: 1 });
  const admit = vi.spyOn(processDescriptors(), 'admit');
  onTestFinished(() => admit.mockRestore());
  const { server } = await connect();
  await closed(dial().client);
  expect(admit.mock.calls[0][0]).toBe(server);
  await closed(server.destroy());
  await connect();
});

test('a session resumes on any thread, and a thread that fails ends only its own connections', async () => {
  const post = vi.spyOn(Worker.prototype, 'postMessage');
  onTestFinished(() => post.mockRestore());
  const { dial, connect } = await listen();
  const [session] = await once(dial().client.resume(), 'session');
  const pairs = await Array.fromAsync({ length: 10 }, () => connect({ session }));
  expect(pairs.map(({ client }) => client.isSessionReused())).not.toContain(false);
  const workers = post.mock.contexts.filter((_, at) => 'socket' in post.mock.calls[at][0]).slice(1);
  expect(new Set(workers).size).toBeGreaterThan(1);
  for (const { server } of pairs) server.pipe(server);
  await workers[0].terminate();
  const echoes = async ({ client }) => {
    client.write('x');
    return new Promise((resolve) =>
      client
        .on('data', () => resolve(true))
        .on('close', () => resolve(false))
        .on('end', () => resolve(false)),
    );
  };
  for (const [at, pair] of pairs.entries())
    if (workers[at] === workers[0]) await closed(pair.server);
    else expect(await echoes(pair)).toBe(true);
  const later = await connect();
  later.server.pipe(later.server);
  expect(await echoes(later)).toBe(true);
});
