import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { openListeners } from '@robustmq/broker-common/internal/net';
import { noopMetrics, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { pem } from '../../../test/clients/quic/quic-client.ts';
import { TLS } from '../../../test/support/dial.ts';
import { checkListeners } from '../src/index.ts';
import { LogLimit } from '../src/net/client-log.ts';
import { loadQuicLibrary, QUIC_PACKAGE, QUIC_VERSION } from '../src/net/quic/library.ts';
import { QuicListener } from '../src/net/quic/listener.ts';
import { FakeServer } from './fake-quic.ts';

const LISTENER = { host: '127.0.0.1', port: 0, quic: true, tls: TLS };
const OPTIONS = { protocol: 'echo', setting: 'brokers.echo', logger: silentLogger, metrics: noopMetrics };

function missing(name: string): never {
  throw new Error(`Cannot find module '${name}'`);
}

async function open(settings = {}, clock = new VirtualClock()) {
  const server = new FakeServer();
  const peers = [];
  const options = { ...OPTIONS, clock, connection: (_, peer) => peers.push(peer) };
  const library = { createQuicServer: ({ maxIdleTimeoutMs }) => Object.assign(server, { maxIdleTimeoutMs }) };
  const listener = await QuicListener.open(library, { ...LISTENER, ...settings }, options, new LogLimit(clock));
  onTestFinished(() => listener.stop());
  const connect = (chain = []) => {
    const session = Object.assign(server.beginHandshake(), { chain });
    server.emit('session', session);
    return session;
  };
  return { server, listener, clock, peers, connect };
}

describe('settings', () => {
  test.each([
    [{ tls: undefined }, 'always encrypted'],
    [{ webSocket: true }, 'webSocket works only over TCP'],
    [{ proxyProtocol: true }, 'proxyProtocol works only over TCP'],
    [{ reusePort: true }, 'reusePort works only over TCP'],
  ])('quic with %o is refused', (change, message) => {
    expect(() => checkListeners([{ ...LISTENER, ...change }], 'listeners', { quic: true })).toThrow(message);
  });

  test('a protocol other than MQTT refuses quic, in the check and at the start', async () => {
    expect(() => checkListeners([LISTENER])).toThrow('listeners.0.quic cannot be used: only MQTT');
    const opened = openListeners({ ...OPTIONS, clock: new VirtualClock(), settings: { listeners: [LISTENER] } });
    await expect(opened).rejects.toThrow('only MQTT');
  });

  test.each([
    ['which is not installed', missing],
    ['in version', () => ({})],
  ])('the error for a library "%s" says what to install', (problem, load) => {
    const { peerDependencies } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
    expect(peerDependencies[QUIC_PACKAGE]).toBe(QUIC_VERSION);
    expect(() => loadQuicLibrary('listeners.0', load)).toThrow(
      expect.objectContaining({
        message: expect.stringContaining(problem),
        hint: expect.stringContaining(`npm install ${QUIC_PACKAGE}@${QUIC_VERSION}`),
      }),
    );
  });
});

test('of 10,000 handshakes that never finish, 1,000 are kept, and only for 10 s', async () => {
  const { server, clock, connect, peers } = await open({ maxConnections: 20_000 });
  const sessions = Array.from({ length: 10_000 }, () => server.beginHandshake());
  const kept = () => sessions.filter(({ closedWith }) => closedWith === undefined).length;
  await clock.advance(9000);
  expect(kept()).toBe(1000);
  await clock.advance(1500);
  await expect.poll(kept).toBe(0);
  connect();
  expect(peers).toHaveLength(1);
});

test('maxConnectionsPerSecond refuses further handshakes', async () => {
  const { connect, peers } = await open({ maxConnectionsPerSecond: 1 });
  connect();
  expect(connect().closedWith).toBe('too many connections');
  expect(peers).toHaveLength(1);
});

test('an established connection outlasts the longest MQTT keep alive', async () => {
  const { connect, clock, server, listener } = await open();
  const session = connect();
  listener.stop(); // or it would poll the certificate files ten thousand times
  await clock.advance(65_535 * 1500);
  expect(session.closedWith).toBeUndefined();
  expect(server.maxIdleTimeoutMs).toBeGreaterThan(65_535 * 1500);
});

test('a certificate that has expired since its TLS session began is refused', async () => {
  const leaf = new X509Certificate(readFileSync(pem('client')));
  const clock = new VirtualClock(Date.parse(leaf.validTo) - 500);
  const { connect, peers } = await open({ tls: { ...TLS, clientAuthorities: pem('authority') } }, clock);
  connect([leaf]);
  await clock.advance(1000);
  expect(connect([leaf]).closedWith).toBe('its certificate has expired');
  expect(connect([]).closedWith).toBe('it presented no certificate');
  expect(peers).toMatchObject([{ certificate: 'meter-1' }]);
});

test('a stopped listener refuses new connections, and closing it ends the open ones', async () => {
  const { connect, listener, clock } = await open();
  const session = connect();
  listener.stop();
  expect(connect().closedWith).toBe('the listener is closing');
  expect(session.closedWith).toBeUndefined();
  const closed = listener.close();
  await clock.advance(0);
  await clock.advance(1000);
  await closed;
  expect(session.closedWith).toBe('the node is stopping');
  expect(clock.pending).toBe(0);
});
