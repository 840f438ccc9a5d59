import { once } from 'node:events';
import { connect } from 'node:net';
import { serveProtocol } from '@robustmq/broker-common';
import { expect, onTestFinished, test } from 'vitest';
import { command, portOf, withNode } from '../../support/node-fixture.ts';
import { EXAMPLE } from './stomp-client.ts';

test('a session is told once that its connection has closed, whatever the cause, and gets no later frame', async () => {
  const sessions = [];
  const accept = (client) => {
    const events = [];
    const loggedIn = client.login({ clientId: `c${sessions.push(events)}` });
    void loggedIn.then(() => client.reply(Buffer.from('ready')));
    return {
      async receive(frame) {
        events.push(`${frame}`);
        if (`${frame}` === 'E') client.end();
        if (`${frame}` === 'T') throw new Error('thrown');
        if (`${frame}` === 'H') await new Promise(() => {});
      },
      async connectionClosed(reason = 'closed') {
        events.push(reason);
        client.end();
        throw new Error('this must not stop the node');
      },
    };
  };
  const open = (ctx) => serveProtocol(ctx, { name: 'letters', frameLength: () => 1, accept });
  const change = (config) => {
    const stomp = config.brokers.find(({ name }) => name === 'stomp');
    return { ...config, brokers: [{ ...stomp, definition: { ...stomp.definition, open } }] };
  };
  const sets = [`brokers.stomp=${JSON.stringify({ use: EXAMPLE, port: 0, connectTimeoutMs: 500 })}`];
  await withNode({ sets, change }, async (node) => {
    for (const act of [
      () => command(['client', 'kick', 'c1'], { node }),
      (socket) => socket.end('ab'),
      (socket) => socket.resetAndDestroy(),
      (socket) => socket.write('Ea'),
      (socket) => socket.write('Ta'),
      (socket) => socket.end('Ha'),
      async (socket) => {
        socket.write('H');
        await expect.poll(() => sessions.at(-1)).toEqual(['H']);
        socket.end('a');
      },
      async (socket) => {
        socket.write('H');
        await expect.poll(() => sessions.at(-1)).toEqual(['H']);
        socket.end(Buffer.alloc(900_000));
      },
      async (socket) => {
        socket.write('H');
        socket.write(Buffer.alloc(64 * 2 ** 20));
        await expect.poll(() => sessions.at(-2)).toEqual(['H', 'closed']);
        expect(socket.writableLength, 'the node has stopped reading').toBeGreaterThan(0);
        expect(sessions.at(-1)).toEqual(['H']);
        socket.resetAndDestroy();
      },
      () => {},
    ]) {
      const socket = connect(portOf(node, 'letters'), '127.0.0.1').on('error', () => {});
      onTestFinished(() => void socket.destroy());
      await once(socket, 'data');
      await act(socket);
    }
    await expect.poll(() => sessions.flat()).toHaveLength(17);
    await expect.poll(() => node.metrics.text()).toMatch(/^robust_protocol_connections{.*} 1$/m);
  });
  expect(sessions).toEqual([
    ['disconnected by an operator'],
    ['a', 'b', 'closed'],
    ['read ECONNRESET'],
    ['E', 'closed'],
    ['T', 'thrown'],
    ['H', 'closed'],
    ['H', 'closed'],
    ['H', 'closed'],
    ['H', 'closed'],
    ['the node is shutting down'],
  ]);
});
