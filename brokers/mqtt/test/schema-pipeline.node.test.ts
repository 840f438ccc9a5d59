import { SchemaMismatch } from '@robustmq/core/internal/broker';
import { expect, test } from 'vitest';
import { Peer } from './peer.ts';
import { startBroker } from './start-broker.ts';

const publish = (payload, at = 0) => ({ cmd: 'publish', topic: 'checked', payload, qos: 1, messageId: at + 1 });

/** Starts a broker whose schema checks wait for `finish`, which completes them in reverse order. */
async function start(options = {}) {
  const pending = [];
  let isHeld = true;
  const check = async (_, [{ value }]) => {
    if (isHeld) await new Promise((resolve) => pending.push(resolve));
    if (`${Buffer.from(value)}` === 'bad') throw new SchemaMismatch('checked', [{ index: 0, reason: 'bad' }]);
  };
  const { port, storage } = await startBroker({}, { schemas: { check } });
  await storage.createTopic('checked', { overrides: { valueSchema: 's' } });
  const reader = await Peer.connect(port, 'reader');
  await reader.subscribe('checked');
  const finish = async (count) => {
    await expect.poll(() => pending.length).toBe(count);
    isHeld = false;
    for (const resolve of pending.toReversed()) resolve();
  };
  return { reader, writer: await Peer.connect(port, 'writer', options), finish };
}

test('messages are checked concurrently, and stored and acknowledged in order', async () => {
  const { reader, writer, finish } = await start();
  for (const packet of ['a', 'bad', 'b'].map(publish)) writer.send(packet);
  writer.send({ ...publish('plain', 3), topic: 'other' });
  await finish(3);
  for (const [at, reasonCode] of [0, 0x99, 0, 0x10].entries())
    expect(await writer.next()).toMatchObject({ messageId: at + 1, reasonCode });
  expect(await reader.take(2)).toEqual(['a', 'b']);
});

test('nothing is stored after the refusal that disconnects an MQTT 3 client', async () => {
  const { reader, writer, finish } = await start({ version: 4, will: { topic: 'checked', payload: 'will', qos: 1 } });
  for (const packet of ['a', 'bad', 'b'].map(publish)) writer.send(packet);
  await finish(3);
  expect(await reader.atLeast(2)).toEqual(['a', 'will']);
});

test.each([
  ['a hang-up', [], ['will']],
  ['a DISCONNECT', [{ cmd: 'disconnect' }], []],
  ['a protocol error', [{ ...publish('c'), properties: { topicAlias: 9999 } }], ['will']],
])('%s takes effect after the messages that are being checked', async (_, last, wills) => {
  const { reader, writer, finish } = await start({ will: { topic: 'checked', payload: 'will', qos: 1 } });
  writer.end(...['a', 'b'].map(publish), ...last);
  await finish(2);
  expect(await reader.atLeast(2 + wills.length)).toEqual(['a', 'b', ...wills]);
});

test.each([
  [256, 3],
  [4, 20_000],
])('at most %i messages of %i bytes wait for their check', async (limit, bytes) => {
  const { reader, writer, finish } = await start();
  const payloads = Array.from({ length: limit + 5 }, (_, at) => `${at}`.padEnd(bytes));
  writer.end(...payloads.map(publish));
  await finish(limit);
  expect(await reader.take(payloads.length)).toEqual(payloads);
});
