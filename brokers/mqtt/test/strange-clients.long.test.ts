import { fakeAuthenticator } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Peer } from './peer.ts';
import { startBroker } from './start-broker.ts';
import { connectBytes, Wire } from './wire.ts';

test('a CONNECT sent byte by byte gets the same timeout as any other', async () => {
  const { port } = await startBroker({ connectTimeoutMs: 300 });
  const wire = new Wire(port);
  const slowly = (async () => {
    for (const byte of connectBytes(4, 'slow')) {
      wire.send(Buffer.of(byte));
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  })();
  expect(await wire.closes(2000)).toBe(true);
  await slowly;
});

test('two clients with the same id take over from each other, and the session stays intact', async () => {
  const { port } = await startBroker();
  const kept = { clean: false, properties: { sessionExpiryInterval: 600 } };
  let peer = await Peer.connect(port, 'same', kept);
  await peer.subscribe('a');
  for (let round = 0; round < 20; round++) {
    const other = await Peer.connect(port, 'same', kept);
    expect(other.connack.sessionPresent).toBe(true);
    expect(await peer.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x8e });
    peer = other;
  }
  await peer.publish('a', 'once');
  expect(await peer.atLeast(1)).toEqual(['once']);
});

test('many distinct names use no memory once their messages are stored', async () => {
  const { port, metric, memory } = await startBroker();
  const client = await Peer.connect(port, 'many');
  for (let at = 0; at < 5000; at++) client.send({ cmd: 'publish', topic: `name/${at}/x`, payload: 'x', qos: 0 });
  await client.publish('last', 'x');
  expect(memory.used).toBe(0);
  expect(metric('robust_tail_readers')).toBe(0);
});

test('a burst sent just before a disconnect is processed to the last message', async () => {
  const { port } = await startBroker();
  const other = await Peer.connect(port, 'other');
  await other.subscribe('end/#');
  const will = { topic: 'end/will', payload: 'will', qos: 1 };
  const hasty = await Peer.connect(port, 'hasty', { will });
  const payload = Buffer.alloc(100, 'x');
  for (let at = 0; at < 5000; at++) hasty.send({ cmd: 'publish', topic: 'bulk', payload, qos: 0 });
  hasty.send({ cmd: 'publish', topic: 'end/word', payload: 'last', qos: 0 });
  await hasty.leave();
  expect(await other.atLeast(1)).toEqual(['last']);
});

test('a password without a user name is checked, even when anonymous clients are allowed', async () => {
  const authenticator = fakeAuthenticator({});
  const wire = new Wire((await startBroker({}, { authenticator })).port);
  wire.send(Buffer.from('1011 00044d515454 05 42 003c 00 000163 000178'.replaceAll(' ', ''), 'hex'));
  expect((await wire.next())[3]).toBe(0x87);
});
