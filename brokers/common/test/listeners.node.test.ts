import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync } from 'node:fs';
import { copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect as connectTcp, Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { openListeners } from '@robustmq/broker-common/internal/net';
import { noopMetrics, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { pretendCores } from '../../../test/support/cores.ts';
import { freePort } from '../../../test/support/free-port.ts';

const pem = (name) => fileURLToPath(new URL(`../../../test/support/certificates/${name}.pem`, import.meta.url));
const tls = { certificate: pem('server'), key: pem('server-key') };
const trusted = await readFile(pem('authority'));

/** Opens a listener that writes the client's address and endpoint, then echoes its input. */
async function openEcho(listener, clock = new VirtualClock(), onStream = undefined) {
  const counters = new Map();
  const gauges = new Map();
  const reasons = [];
  const peers = [];
  const listeners = await openListeners({
    protocol: 'echo',
    setting: 'brokers.echo',
    settings: { host: '127.0.0.1', port: 0, listeners: [{ host: '127.0.0.1', port: 0, ...listener }] },
    subprotocols: ['echo'],
    maxPacketBytes: 100,
    clock,
    logger: { ...silentLogger, info: ({ why }) => reasons.push(why) },
    metrics: {
      ...noopMetrics,
      gauge: (name, _help, read) => void gauges.set(name, read),
      counter: (name) => {
        const counter = { value: 0 };
        counters.set(name, counter);
        return counter;
      },
    },
    connection: (stream, peer) => {
      if (onStream !== undefined) return onStream(stream);
      peers.push(peer);
      stream.on('error', () => {});
      stream.write(`${peer.host} ${peer.endpoint.host}:`);
      stream.pipe(stream);
    },
  });
  onTestFinished(() => listeners[0].stop());
  return {
    clock,
    reasons,
    peers,
    listener: listeners[0],
    port: listeners[0].port,
    count: (name) => counters.get(name).value,
    /** A client can see the end of a connection on a thread before the listener does. */
    allClosed: () => expect.poll(() => gauges.get('robust_listener_connections')()).toBe(0),
  };
}

/** Returns the data received once `bytes` bytes have arrived or the connection closes. */
async function readText(socket, bytes) {
  let text = '';
  socket.on('error', () => {});
  socket.on('data', (chunk) => {
    text += chunk;
    if (text.length >= bytes) socket.destroy();
  });
  if (!socket.closed) await new Promise((resolve) => socket.once('close', resolve));
  return text;
}

/** Returns a WebSocket client and the server's stream for it, which nobody reads yet. */
async function connectWebSocket(settings) {
  const accepted = Promise.withResolvers();
  const { port } = await openEcho({ ...settings, webSocket: true }, undefined, accepted.resolve);
  const socket = new WebSocket(`${settings.tls ? 'wss' : 'ws'}://localhost:${port}`, ['echo'], { ca: trusted });
  await once(socket, 'open');
  return { socket, stream: (await accepted.promise).on('error', () => {}) };
}

describe.each([2, 8])('a listener on %i cores', (cores) => {
  beforeEach(() => pretendCores(cores));

  test('serves TLS, and advertises the host name that the client used', async () => {
    const { port, listener } = await openEcho({ tls });
    expect(listener).toMatchObject({ protocol: 'echo-tls', setting: 'brokers.echo.listeners.0.port' });
    const socket = connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca: trusted });
    socket.write('hello');
    expect(await readText(socket, 25)).toBe('127.0.0.1 localhost:hello');
  });

  test('accepts only certificates from its authorities when it requires client certificates', async () => {
    const { port, listener, count, reasons, allClosed } = await openEcho({
      tls: { ...tls, clientAuthorities: pem('authority') },
    });
    expect(listener.knowsClients).toBe(true);
    const connectAs = async (name) => {
      const own = name && { cert: await readFile(pem(name)), key: await readFile(pem(`${name}-key`)) };
      const socket = connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca: trusted, ...own });
      socket.write('hello');
      return readText(socket, 25).finally(allClosed);
    };
    expect(await connectAs('client')).toContain('hello');
    for (const name of ['stranger', 'expired', undefined]) expect(await connectAs(name)).toBe('');
    await readText(connectTcp(port, '127.0.0.1').end('not a TLS record'), 100);
    await expect.poll(() => count('robust_listener_handshakes_failed_total')).toBe(4);
    expect(reasons).toEqual([
      'its certificate is refused: UNABLE_TO_VERIFY_LEAF_SIGNATURE',
      'its certificate is refused: CERT_HAS_EXPIRED',
      'TLS failed: peer did not return a certificate',
      'it does not speak TLS, which this listener requires',
    ]);
  });

  test('names a client whose certificate has no common name, so that it is not anonymous', async () => {
    const { port, peers } = await openEcho({ tls: { ...tls, clientAuthorities: pem('nameless') } });
    const own = { cert: await readFile(pem('nameless')), key: await readFile(pem('nameless-key')) };
    await readText(connectTls({ port, host: '127.0.0.1', ca: trusted, ...own }), 1);
    expect(peers).toMatchObject([{ certificate: 'DNS:meter-2' }]);
  });

  test.each(['TLSv1.2', 'TLSv1.3'])(
    'resumes %s sessions, except with client certificates, which may have expired since',
    async (maxVersion) => {
      const own = { cert: await readFile(pem('client')), key: await readFile(pem('client-key')) };
      const isResumed = async (settings) => {
        const { port } = await openEcho({ tls: settings });
        const options = { port, host: '127.0.0.1', ca: trusted, maxVersion, ...own };
        let session: Buffer | undefined;
        await readText(
          connectTls(options).on('session', (given) => (session = given)),
          1,
        );
        const again = connectTls({ ...options, session });
        onTestFinished(() => void again.destroy());
        await once(again, 'data');
        return again.isSessionReused();
      };
      expect(await isResumed(tls)).toBe(true);
      expect(await isResumed({ ...tls, clientAuthorities: pem('authority') })).toBe(false);
    },
  );

  test('uses a certificate that was renewed while it was binding its port', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-tls-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const own = { certificate: join(folder, 'c.pem'), key: join(folder, 'k.pem') };
    const install = (name) => {
      copyFileSync(pem(name), own.certificate);
      copyFileSync(pem(`${name}-key`), own.key);
    };
    install('server');
    const opening = openEcho({ tls: own });
    install('renewed');
    const { port, clock } = await opening;
    await clock.advance(10_000);
    const socket = connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca: trusted });
    onTestFinished(() => socket.destroy());
    await once(socket, 'secureConnect');
    const { serialNumber } = new X509Certificate(await readFile(pem('renewed')));
    expect(socket.getPeerCertificate().serialNumber).toBe(serialNumber);
  });

  test('reloads certificates once all files are consistent', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-tls-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const own = { certificate: join(folder, 'c.pem'), key: join(folder, 'k.pem') };
    await copyFile(pem('server'), own.certificate);
    await copyFile(pem('server-key'), own.key);
    const { port, clock } = await openEcho({ tls: own });
    const serial = async () => {
      const socket = connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca: trusted });
      await once(socket, 'secureConnect');
      const { serialNumber } = socket.getPeerCertificate();
      socket.destroy();
      return serialNumber;
    };
    const first = await serial();
    await copyFile(pem('renewed'), own.certificate);
    await clock.advance(10_000);
    expect(await serial()).toBe(first);
    await copyFile(pem('renewed-key'), own.key);
    await clock.advance(10_000);
    expect(await serial()).not.toBe(first);
  });

  test.each([
    ['plain', {}],
    ['over TLS', { tls }],
  ])('carries bytes over WebSocket, %s', async (_, settings) => {
    const { port, count, allClosed } = await openEcho({ ...settings, webSocket: true });
    const url = `${settings.tls ? 'wss' : 'ws'}://localhost:${port}/any`;
    const socket = new WebSocket(url, ['other', 'echo'], { ca: trusted });
    let text = '';
    socket.on('message', (data) => {
      text += data;
      if (text.endsWith('hello')) socket.send('as text');
    });
    await once(socket, 'open');
    expect(socket.protocol).toBe('echo');
    socket.send(Buffer.from('hello'));
    expect((await once(socket, 'close'))[0]).toBe(1003);
    expect(text).toMatch(/^127.0.0.1 .*:hello/);
    const page = await fetch(`http://127.0.0.1:${port}`).catch(() => undefined);
    expect(page?.status).toBe(settings.tls ? undefined : 426);
    await allClosed();
    await turn();
    expect(count('robust_listener_handshakes_failed_total')).toBeGreaterThan(0);
  });

  test.each([
    ['plain', {}],
    ['over TLS', { tls }],
  ])('delivers what a WebSocket client sent before it closed, also after a late write, %s', async (_, settings) => {
    const { socket, stream } = await connectWebSocket(settings);
    for (const word of ['last ', 'words']) socket.send(Buffer.from(word));
    socket.close();
    await once(socket, 'close');
    for (const count of [1, 2]) {
      stream.cork();
      const written = Array.from({ length: count }, () => new Promise((done) => stream.write('late', done)));
      stream.uncork();
      await Promise.all(written);
    }
    expect(await readText(stream, 10)).toBe('last words');
  });

  test.each([
    ['plain', {}],
    ['over TLS', { tls }],
  ])('delivers what a WebSocket client sent if it leaves without awaiting the close frame, %s', async (_, settings) => {
    const { socket, stream } = await connectWebSocket(settings);
    // once the stream is full, the later frames are parsed, and answered, only after the socket has ended
    const filler = 'x'.repeat(stream.readableHighWaterMark);
    socket.send(Buffer.from(filler));
    await expect.poll(() => stream.readableLength).toBe(filler.length);
    socket.ping();
    socket.send(Buffer.from('last words'));
    socket.close();
    socket._socket.end();
    await once(socket, 'close');
    expect((await readText(stream, filler.length + 10)).slice(filler.length)).toBe('last words');
  });

  test.each([
    ['plain', {}],
    ['over TLS', { tls }],
  ])('takes the client’s address from a PROXY header, %s', async (_, settings) => {
    const { port } = await openEcho({ ...settings, proxyProtocol: true });
    const header = Buffer.from(
      '0d0a0d0a000d0a515549540a 21 11 000f c0000207 7f000001 3039 075b 040000'.replaceAll(' ', ''),
      'hex',
    );
    const raw = connectTcp(port, '127.0.0.1');
    raw.write(header.subarray(0, 20));
    await turn();
    raw.write(header.subarray(20));
    const socket = settings.tls ? connectTls({ socket: raw, servername: 'localhost', ca: trusted }) : raw;
    socket.write('hello');
    expect(await readText(socket, 25)).toMatch(/^192.0.2.7 .*:hello/);
    const without = connectTcp(port, '127.0.0.1');
    without.write('GET / HTTP/1.1\r\n\r\n');
    expect(await readText(without, 1)).toBe('');
  });

  test.each([
    ['PROXY TCP4 192.0.2.7 127.0.0.1 12345 1883\r\n', '192.0.2.7 127.0.0.1:hello'],
    ['PROXY TCP6 2001:DB8:0:0:0:0:0:7 ::1 12345 1883\r\n', '2001:db8::7 127.0.0.1:hello'],
    ['PROXY UNKNOWN\r\n', '127.0.0.1 127.0.0.1:hello'],
    ['PROXY TCP4 ::1 ::1 12345 1883\r\n', ''],
    ['PROXY TCP4 192.0.2.7 127.0.0.1 65536 1883\r\n', ''],
    [`PROXY UNKNOWN${' '.repeat(93)}\r\n`, ''],
  ])('reads version 1 of the PROXY protocol: %j', async (line, answer) => {
    const { port } = await openEcho({ proxyProtocol: true });
    const socket = connectTcp(port, '127.0.0.1');
    socket.write(`${line}hello`);
    expect(await readText(socket, answer.length || 1)).toBe(answer);
  });

  test.each([{}, { tls }, { webSocket: true }])(
    'counts a health check as neither a client nor a failure',
    async (settings) => {
      const { port, peers, reasons, count, allClosed } = await openEcho({ ...settings, proxyProtocol: true });
      const local = Buffer.from('0d0a0d0a000d0a515549540a20000000', 'hex');
      await readText(connectTcp(port, '127.0.0.1').end(local), 1);
      await readText(connectTcp(port, '127.0.0.1').end('no header'), 1);
      await allClosed();
      expect(reasons).toEqual(['it does not begin with a PROXY header']);
      expect(count('robust_listener_handshakes_failed_total')).toBe(1);
      expect(peers).toEqual([]);
    },
  );

  test('closes silent connections, and refuses connections over its limit', async () => {
    const { port, clock, count, allClosed } = await openEcho({ tls, maxConnections: 2, maxConnectionsPerSecond: 3 });
    const silent = [connectTcp(port, '127.0.0.1'), connectTcp(port, '127.0.0.1')];
    await Promise.all(silent.map((socket) => once(socket, 'connect')));
    expect(await readText(connectTcp(port, '127.0.0.1'), 1)).toBe('');
    expect(count('robust_listener_refused_total')).toBe(1);
    const ends = silent.map((socket) => readText(socket, 1));
    await clock.advance(10_000);
    expect(await Promise.all(ends)).toEqual(['', '']);
    await allClosed();
    expect(count('robust_listener_handshakes_failed_total')).toBe(2);
    const socket = connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca: trusted });
    expect(await readText(socket, 5)).toContain('127.0');
  });

  test('passes on a WebSocket message before it is complete, and answers the latest ping', async () => {
    const { port } = await openEcho({ webSocket: true });
    const socket = new WebSocket(`ws://127.0.0.1:${port}`, ['echo']);
    let [text, pong] = ['', ''];
    socket.on('message', (data) => (text += data)).on('pong', (data) => (pong = `${data}`));
    await once(socket, 'open');
    socket.send(Buffer.from('half'), { fin: false });
    for (let at = 0; at <= 1000; at++) socket.ping(`${at}`);
    await expect.poll(() => [text.split(':').at(-1), pong]).toEqual(['half', '1000']);
    socket.close(1000);
    expect((await once(socket, 'close'))[0]).toBe(1000);
  });

  test('rejects a WebSocket message far larger than a packet', async () => {
    const { port } = await openEcho({ webSocket: true });
    const socket = new WebSocket(`ws://127.0.0.1:${port}`, ['echo']);
    await once(socket, 'open');
    socket.send(Buffer.alloc(2 * 1024 * 1024));
    expect((await once(socket, 'close'))[0]).toBe(1009);
  });

  test('fails to open with TLS files that Node accepts but no client could connect with', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-tls-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const key = join(folder, 'of-another-kind.pem');
    await writeFile(key, generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }));
    for (const wrong of [{ key }, { clientAuthorities: key }, { clientAuthorities: pem('client') }])
      await expect(openEcho({ tls: { ...tls, ...wrong } })).rejects.toMatchObject({ code: 'TLS_INVALID' });
  });

  test('fails to open with mismatched or missing TLS files', async () => {
    const wrong = { certificate: pem('server'), key: pem('client-key') };
    await expect(openEcho({ tls: wrong })).rejects.toMatchObject({ code: 'TLS_INVALID' });
    await expect(openEcho({ tls: { ...tls, key: '/none' } })).rejects.toMatchObject({
      code: 'TLS_INVALID',
      message: expect.stringContaining('brokers.echo.listeners.0.tls.key'),
    });
  });
});

describe('reusePort', () => {
  const onLinux = test.runIf(process.platform === 'linux');

  onLinux('spreads secure WebSocket clients over the listeners, and skips one that has stopped', async () => {
    const settings = { port: await freePort(), reusePort: true, tls, webSocket: true };
    const [one, two] = [await openEcho(settings), await openEcho(settings)];
    const visit = async () => {
      const client = new WebSocket(`wss://127.0.0.1:${settings.port}`, 'echo', {
        ca: trusted,
        servername: 'localhost',
      });
      await once(client, 'message');
      client.terminate();
    };
    const areBothUsed = () => one.peers.length > 0 && two.peers.length > 0;
    for (let count = 0; count < 40 && !areBothUsed(); count++) await visit();
    expect(areBothUsed()).toBe(true);
    one.listener.stop();
    const before = two.peers.length;
    for (let count = 0; count < 5; count++) await visit();
    expect(two.peers).toHaveLength(before + 5);
  });

  onLinux('must be set on every listener of the port', async () => {
    const { port } = await openEcho({});
    await expect(openEcho({ port, reusePort: true })).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      hint: expect.stringContaining('must set reusePort'),
    });
  });

  test('is refused with an explanation where the operating system lacks it', async () => {
    const listen = vi.spyOn(Server.prototype, 'listen').mockImplementation(function () {
      this.emit('error', Object.assign(new Error('listen ENOTSUP'), { code: 'ENOTSUP' }));
      return this;
    });
    onTestFinished(() => listen.mockRestore());
    await expect(openEcho({ reusePort: true })).rejects.toThrow(/this operating system does not support reusePort/);
  });
});
