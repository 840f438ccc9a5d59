import { encodeBatch, systemClock } from '@robustmq/core';
import { afterEach, describe, expect, test } from 'vitest';
import { openNode } from '../../../core/test/storage/harness.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';

const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
const withFilter = (filter) => ({ userProperties: { 'robust.filter': filter } });
const fromRegion = (region, more = {}) => ({ properties: { userProperties: { region } }, ...more });

const toClose = [];
afterEach(async () => {
  for (const one of toClose.splice(0)) await one.close();
});

async function start(settings = {}) {
  const node = await openNode();
  const clock = { ...systemClock, shift: 0, wall: () => systemClock.wall() + clock.shift };
  const started = await startOn(node.storage, settings, { clock });
  toClose.push(started.broker, node);
  return { ...started, clock, writer: await Peer.connect(started.port, 'writer') };
}

describe('a subscription with robust.filter', () => {
  test('gets each matching live message once, with the QoS and identifiers of the subscriptions that match', async () => {
    const { port, writer } = await start();
    const reader = await Peer.connect(port, 'reader');
    await reader.subscribe('a/+', { qos: 1 }, { ...withFilter('region=eu'), subscriptionIdentifier: 1 });
    await reader.subscribe('a/plain', { qos: 0 }, { subscriptionIdentifier: 2 });
    for (const name of ['a/b', 'a/plain'])
      for (const region of ['us', 'eu', 'us']) await writer.publish(name, region, fromRegion(region));
    const got = [];
    while (got.length < 4) {
      const { topic, payload, qos, properties } = await reader.next();
      got.push(`${topic} ${payload} ${qos} ${[properties.subscriptionIdentifier].flat().sort()}`);
    }
    expect(got).toEqual(['a/b eu 1 1', 'a/plain us 0 2', 'a/plain eu 1 1,2', 'a/plain us 0 2']);
  });

  test('gets retained messages and history by header and by the key of the record', async () => {
    const { port, writer } = await start({ mappings: [{ match: 'd/+', topic: 'devices', template: 'd/{key}' }] });
    for (const [name, region] of [
      ['d/x1', 'us'],
      ['d/y1', 'eu'],
      ['d/x2', 'eu'],
    ])
      await writer.publish(name, name, fromRegion(region, { retain: true }));
    const reader = await Peer.connect(port, 'reader');
    await reader.subscribe('d/+', { qos: 1 }, withFilter(['region=eu', 'key=x*']));
    expect(await reader.take(1)).toEqual(['d/x2']);
    await reader.subscribe(
      'd/+',
      { qos: 1, rh: 2 },
      { userProperties: { from: 'beginning', 'robust.filter': 'key=y1' } },
    );
    expect(await reader.take(1)).toEqual(['d/y1']);
    await writer.publish('d/y1', 'end');
    expect(await reader.take(1)).toEqual(['end']);
  });

  test('is refused with a reason when the filter is invalid', async () => {
    const { writer } = await start();
    writer.send({
      cmd: 'subscribe',
      messageId: 1,
      subscriptions: [{ topic: 'a', qos: 1 }],
      properties: withFilter('a>1'),
    });
    expect(await writer.next()).toMatchObject({
      granted: [0x83],
      properties: { reasonString: expect.stringContaining('"a>1" has no =') },
    });
  });

  test('persists with the session on any node; shared subscriptions with different filters are separate groups', async () => {
    const cluster = new Cluster();
    toClose.push(cluster);
    const [one, two] = [await cluster.start(1), await cluster.start(2)];
    const writer = await Peer.connect(one.port, 'writer');
    await writer.publish('a/0', 'makes the topic');
    await cluster.own('kept', one);
    const kept = await Peer.connect(two.port, 'kept', PERSISTENT_SESSION);
    await kept.subscribe('a/#', { qos: 1 }, withFilter('region=eu'));
    await kept.leave();
    const [eu, us] = [await Peer.connect(one.port, 'eu'), await Peer.connect(two.port, 'us')];
    await eu.subscribe('$share/g/a/#', { qos: 1 }, withFilter('region=eu'));
    await us.subscribe('$share/g/a/#', { qos: 1 }, withFilter('region=eu'));
    await us.subscribe('$share/g/a/#', { qos: 1 }, withFilter('region=us'));
    for (const [at, region] of ['us', 'eu', 'eu', 'other', 'us', 'eu'].entries())
      await writer.publish('a/0', `${region} ${at}`, fromRegion(region));
    expect(await eu.take(3)).toEqual(['eu 1', 'eu 2', 'eu 5']);
    expect(await us.take(2)).toEqual(['us 0', 'us 4']);
    const back = await Peer.connect(one.port, 'kept', PERSISTENT_SESSION);
    expect(await back.take(3)).toEqual(['eu 1', 'eu 2', 'eu 5']);
    for (const region of ['us', 'eu']) await writer.publish('a/0', region, fromRegion(region));
    expect(await back.take(1)).toEqual(['eu']);
  });
});

describe('a record that has expired', () => {
  const EXPIRED_METRIC = 'robust_messages_expired_total';

  test('by header or topic TTL is counted and not delivered to live subscribers; unexpired records carry their remaining expiry', async () => {
    const { port, storage, metric } = await start();
    await storage.createTopic('t');
    const reader = await Peer.connect(port, 'reader');
    await reader.subscribe('t');
    const topic = await storage.alterTopic('t', { messageTtlMs: 60_000 });
    const timestamp = systemClock.wall() - 120_000;
    const record = (value, key, text) => ({
      timestamp,
      key: null,
      value: Buffer.from(value),
      headers: key === undefined ? [] : [{ key, value: Buffer.from(text) }],
    });
    const expiredRecords = [
      record('topic'),
      record('ttl', 'robust.ttl', '90000'),
      record('at', 'robust.expires', `${timestamp}`),
    ];
    await storage.shard(topic, 0).append([encodeBatch([...expiredRecords, record('own', 'robust.ttl', '3720000')])]);
    const { payload, properties } = await reader.next();
    expect(String(payload)).toBe('own');
    expect(properties.messageExpiryInterval).toSatisfy((left) => left > 3000 && left <= 3600);
    expect(metric(EXPIRED_METRIC)).toBe(3);
  });

  test('is not delivered to a resumed session, as a retained message, from a queue, or to the next group member', async () => {
    const { port, storage, metric, clock, writer } = await start();
    await storage.createTopic('t', { overrides: { messageTtlMs: 600_000 } });
    const kept = { clean: false, properties: { sessionExpiryInterval: 86_400 } };
    const away = await Peer.connect(port, 'away', kept);
    await away.subscribe('t');
    await away.leave();
    const slow = await Peer.connect(port, 'slow', { properties: { receiveMaximum: 1 } });
    await slow.subscribe('t');
    const member = await Peer.connect(port, 'member');
    await member.subscribe('$share/g/t');
    await writer.publish('t', 'first');
    await writer.publish('t', 'second', { retain: true });
    const { messageId } = await slow.next();
    await member.next();
    await member.next();
    const next = await Peer.connect(port, 'next');
    await next.subscribe('$share/g/t');
    clock.shift = 600_000;

    const expectExpiredCount = (count) => expect.poll(() => metric(EXPIRED_METRIC), { timeout: 20_000 }).toBe(count);
    slow.send({ cmd: 'puback', messageId });
    await expectExpiredCount(1);
    member.drop();
    await expectExpiredCount(3);
    const late = await Peer.connect(port, 'late');
    await late.subscribe('t');
    await expectExpiredCount(4);
    const back = await Peer.connect(port, 'away', kept);
    await expectExpiredCount(6);
    await writer.publish('t', 'fresh');
    for (const one of [slow, next, late, back]) expect(await one.take(1)).toEqual(['fresh']);
  });
});
