import { systemClock } from '@robustmq/core';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { LiveFeed } from '../../src/fanout/live-feed.ts';
import { Retained } from '../../src/retained.ts';
import { Cluster } from '../cluster.ts';
import { Peer } from '../peer.ts';

/** The writer connects to the first node, and the reader to the last. */
async function start(count, clock = systemClock) {
  const cluster = new Cluster();
  onTestFinished(() => cluster.close());
  const nodes = [];
  for (let id = 1; id <= count; id++) nodes.push(await cluster.start(id, { clock }));
  const writer = await Peer.connect(nodes[0].port, 'writer');
  const reader = await Peer.connect(nodes.at(-1).port, 'reader');
  await writer.publish('earlier', 'on', { retain: true });
  await reader.subscribe('earlier');
  await reader.take(1);
  return { nodes, writer, reader };
}

/** Runs `action` after the next subscription has started, and before its retained messages are looked up. */
function beforeLookup(action) {
  const { find } = Retained.prototype;
  const done = Promise.withResolvers();
  const spy = vi.spyOn(Retained.prototype, 'find').mockImplementationOnce(async function* (...args) {
    done.resolve(await action());
    yield* find.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
  return done.promise;
}

/** Publishes `end` without the retain flag. @returns the messages before it */
async function received(writer, reader, topic) {
  await writer.publish(topic, 'end');
  const found = [];
  for (;;) {
    const { cmd, payload, retain, qos, messageId, properties } = await reader.next();
    expect([cmd, properties?.userProperties]).toEqual(['publish', undefined]);
    if (qos > 0) reader.send({ cmd: 'puback', messageId });
    if (String(payload) === 'end') return found;
    found.push(retain ? `${payload} retained` : String(payload));
  }
}

describe.each([1, 2])('on %i nodes', (count) => {
  test('messages that are published during a SUBSCRIBE arrive once and in order, the first as retained', async () => {
    const { writer, reader } = await start(count);
    await writer.publish('state', 'old', { retain: true });
    const published = beforeLookup(async () => {
      for (const payload of ['a', 'b']) await writer.publish('state', payload, { retain: true });
    });
    await reader.subscribe('state');
    await published;
    await writer.publish('state', 'c', { retain: true });
    expect(await received(writer, reader, 'state')).toEqual(['a retained', 'b', 'c']);
  });

  test('a subscriber that races a publisher gets a retained value, and then each later one once', async () => {
    const { writer, reader } = await start(count);
    for (let round = 0; round < 60; round++) {
      const topic = `state/${round}`;
      await writer.publish(topic, '0', { retain: true });
      let subscribed = Promise.resolve();
      for (let value = 1; value <= 8; value++) {
        if (value === 1 + (round % 6)) subscribed = reader.subscribe(topic, { qos: round % 2 });
        await writer.publish(topic, String(value), { retain: true });
      }
      await subscribed;
      const found = await received(writer, reader, topic);
      const first = Number.parseInt(found[0], 10);
      const later = Array.from({ length: 8 - first }, (_, at) => String(first + 1 + at));
      expect(found).toEqual([`${first} retained`, ...later]);
    }
  });
});

test('a subscription with No Local gets the retained message that its own client id published meanwhile', async () => {
  const { writer, reader } = await start(1);
  // the connection handles no PUBLISH during its SUBSCRIBE, so the second lookup is the one that can race
  const { find } = Retained.prototype;
  const stored = Promise.withResolvers();
  const spy = vi.spyOn(Retained.prototype, 'find').mockImplementation(async function* (...args) {
    if (args[0] === 'state') await stored.promise;
    yield* find.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
  const subscriptions = ['none', 'state'].map((topic) => ({ topic, qos: 1, nl: true }));
  reader.send({ cmd: 'subscribe', messageId: 1, subscriptions });
  await reader.next();
  await reader.publish('state', 'own', { retain: true });
  stored.resolve();
  expect(await received(writer, reader, 'state')).toEqual(['own retained']);
});

test('a subscriber of QoS 0 that lags still gets the value that was published during its SUBSCRIBE', async () => {
  let skewMs = 0;
  const { writer, reader } = await start(1, { ...systemClock, wall: () => systemClock.wall() + skewMs });
  const { recordAt } = LiveFeed.prototype;
  const spy = vi.spyOn(LiveFeed.prototype, 'recordAt').mockImplementation(function (...args) {
    skewMs = 120_000;
    return recordAt.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
  const published = beforeLookup(() => writer.publish('state', 'a', { retain: true }));
  await reader.subscribe('state', { qos: 0 });
  await published;
  expect(await reader.next()).toMatchObject({ topic: 'state', retain: true });
  expect(await received(writer, reader, 'state')).toEqual([]);
});

test('a retained message is sent if the log has lost its record and reuses the offset', async () => {
  const { writer, reader } = await start(1);
  await writer.publish('state', 'kept', { retain: true });
  const { find } = Retained.prototype;
  const spy = vi.spyOn(Retained.prototype, 'find').mockImplementation(async function* (...args) {
    await writer.publish('state', 'other');
    for await (const [message] of find.apply(this, args))
      yield [{ ...message, source: { ...message.source, offset: message.source.offset + 1 } }];
  });
  onTestFinished(() => spy.mockRestore());
  await reader.subscribe('state');
  expect(await reader.next()).toMatchObject({ payload: Buffer.from('kept'), retain: true });
});

test('in format 1, a copy has no header that release 0.1.3 would send as a user property', async () => {
  const { nodes, writer } = await start(1);
  const [{ storage }] = nodes;
  vi.spyOn(storage.placement, 'hasFormat').mockImplementation((format) => format <= 1);
  await writer.publish('state', 'a', { retain: true });
  const find = vi.spyOn(Retained.prototype, 'find');
  onTestFinished(() => find.mockRestore());
  await writer.subscribe('state');
  expect(await writer.take(1)).toEqual(['a']);
  const [[message]] = await Array.fromAsync(find.mock.contexts[0].find('state'));
  expect(message.source).toBeUndefined();
});
