import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { silentLogger, systemClock } from '@robustmq/core';
import { readerHoldsOn } from '@robustmq/core/internal/settings';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { applyRetention } from '../../../../core/src/shard/upkeep/retention.ts';
import { Link, numbered } from '../../../../test/support/bridge-site.ts';
import { firstRecords } from '../../../common/src/queue/peek.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { countDiscarded } from '../../src/bridges/discarded-backlog.ts';
import { Peer } from '../peer.ts';
import { startOn } from '../start-broker.ts';
import { bridgeTo, openClient, openHub } from './helpers.ts';

afterEach(closeWorlds);

const QUEUED = 10;

/** A node on which the first message to `s/a` creates the topic, and a hub behind a link that can be cut. */
async function openSite(hubOptions = {}) {
  const { storage } = (await new World().host()).node;
  const meta = new MemoryMeta();
  const hub = await openHub(hubOptions);
  const link = await Link.open(Number(hub.address.split(':')[1]));
  onTestFinished(() => link.close());
  const shard = () => storage.shards(storage.topic('short'))[0];
  const start = async (bridges = [bridgeTo(link.address, 'out', ['s/#'])]) => {
    const settings = { bridges, mappings: [{ match: 's/#', topic: 'short' }], maxQueuedMessages: QUEUED };
    const started = await startOn(storage, settings, { meta });
    const client = await openClient(started.port);
    return {
      ...started,
      client,
      publish: (count, from = 0) => client.publish('s/a', numbered(count, from)),
      until: (wanted) => expect.poll(() => started.broker.clients.bridges()).toMatchObject([wanted]),
    };
  };
  return { storage, hub, link, shard, start };
}

test('a bridge continues with the oldest message that is left, also in a topic that was created a moment ago', async () => {
  const { hub, link, shard, start } = await openSite();
  link.cut();
  const node = await start();
  await node.publish(100);
  await expect.poll(() => node.metric('robust_subscriber_fell_behind_total')).toBe(1);
  await shard().trim(80);
  link.restore();
  await expect.poll(() => hub.accepted).toEqual([...numbered(QUEUED), ...numbered(20, 80)]);
  await node.until({ lag: 0 });
  expect(node.metric('robust_subscriber_skipped_total')).toBe(80 - QUEUED);
});

test('a bridge sends the messages of a topic that was created while it was stopped', async () => {
  const { hub, start } = await openSite();
  await (await start()).broker.close();
  const without = await start([]);
  await without.publish(100);
  await without.broker.close();
  await start();
  await expect.poll(() => hub.accepted).toEqual(numbered(100));
});

test('with hold, retention waits for a bridge, also while it is stopped, until the setting is removed', async () => {
  const { storage, hub, link, shard, start } = await openSite();
  const holding = [{ ...bridgeTo(link.address, 'out', ['s/#']), hold: true }];
  const holds = () => readerHoldsOn(storage.topic('short'));
  link.cut();
  const first = await start(holding);
  await first.publish(100);
  await expect.poll(holds).toHaveLength(1);
  await shard().log.rollNow();
  await first.publish(1, 100);
  await first.broker.close();
  await storage.alterTopic('short', { retention: { bytes: 1 } });
  await applyRetention(shard().log);
  link.restore();
  const second = await start(holding);
  await expect.poll(() => hub.accepted).toEqual(numbered(101));
  await second.broker.close();
  await start();
  await expect.poll(holds).toEqual([]);
  await applyRetention(shard().log);
  expect(await shard().offsets()).toMatchObject({ logStart: 100 });
});

test('the backlog of a name that no rule matches any more is counted', async () => {
  const { hub, link, start } = await openSite();
  const first = await start();
  await first.publish(1);
  await first.until({ sent: 1, lag: 0 });
  link.cut();
  await first.until({ state: 'disconnected' });
  await first.client.publish('s/b', 'kept');
  await first.publish(30, 1);
  await first.broker.close();
  link.restore();
  const second = await start([bridgeTo(link.address, 'out', ['s/b'])]);
  await second.until({ sent: 1, dropped: 30 });
  expect(hub.accepted).toEqual(['0', 'kept']);
});

test('a refused subscription is requested again on the same connection', async () => {
  let refusals = 2;
  const { hub, start } = await openSite({
    grant: ({ topic, qos }) => (topic === 's/b' && refusals-- > 0 ? 0x87 : qos),
  });
  await start([bridgeTo(hub.address, 'in', ['s/a', 's/b'])]);
  const requests = () => hub.received('subscribe').map(({ subscriptions }) => subscriptions.map(({ topic }) => topic));
  await expect.poll(requests).toEqual([['s/a', 's/b'], ['s/b'], ['s/b']]);
  expect(hub.received('connect')).toHaveLength(1);
});

test('an incoming message that mqttOnly excludes gets a dead letter that cannot be retried', async () => {
  const { storage, hub, start } = await openSite();
  const orders = await storage.ensureTopic('orders');
  const node = await start([{ ...bridgeTo(hub.address, 'in'), mqttOnly: true }]);
  await node.until({ state: 'connected' });
  hub.send({ cmd: 'publish', topic: 'orders', payload: 'x', qos: 1, messageId: 1 });
  await expect.poll(() => hub.received('puback')).toHaveLength(1);
  const read = (topic) => firstRecords(storage.shard(topic, 0), 0, 9, { clock: systemClock, logger: silentLogger });
  const [{ value, headers }] = await read(storage.topic('.bridge-dead.hub'));
  const source = headers.find(({ key }) => key === 'robust.dead.topic').value;
  expect([value, source].map((bytes) => `${Buffer.from(bytes)}`)).toEqual(['x', '$SYS']);
  expect(await read(orders)).toEqual([]);
  await node.until({ dropped: 1, received: 0 });
});

test('client events that wait for the link are counted when the session that holds them ends', async () => {
  const { storage, link } = await openSite();
  link.cut();
  const bridges = [bridgeTo(link.address, 'out', ['$SYS/brokers/#'])];
  const node = await startOn(storage, { bridges, maxQueuedMessages: 1 }, { meta: new MemoryMeta() });
  for (let clients = 0; clients < 4; clients++) await openClient(node.port, 's/a');
  await node.broker.close();
  // the last of the series, which is that of outgoing messages and `link_down`
  expect(node.metric('robust_mqtt_bridge_dropped_total')).toBeGreaterThan(3);
});

test('messages of QoS 0 that an outage loses are counted once, in memory and in the log', async () => {
  const { hub, link, start } = await openSite();
  link.cut();
  const first = await start();
  for (const qos of [1, 0, 1, 0, 0, 0, 1]) await first.client.publish('s/a', Array(3).fill(`${qos}`), qos);
  await first.broker.close();
  link.restore();
  const second = await start();
  await expect.poll(() => hub.accepted).toEqual(Array(9).fill('1'));
  await second.until({ dropped: 12, lag: 0 });
  expect(first.metric('robust_mqtt_bridge_dropped_total')).toBe(0);
  await second.broker.close();
  link.cut();
  const third = await start();
  const subscriber = await openClient(third.port, 's/a');
  await third.client.publish('s/a', numbered(3), 0);
  await expect.poll(() => subscriber.got).toHaveLength(3);
  await third.broker.close();
  link.restore();
  await (await start()).until({ dropped: 3 - third.metric('robust_mqtt_bridge_dropped_total'), lag: 0 });
});

test('messages of QoS 0 that an outage loses are counted once, however often the link then breaks', async () => {
  const { hub, link, start } = await openSite({ onPublish: () => (hub.received('connect').length > 5 ? 0 : 'close') });
  link.cut();
  const first = await start();
  await first.publish(1);
  for (let from = 1; from < 601; from += 3) {
    await first.client.publish('s/a', ['lost'], 0);
    await first.publish(3, from);
  }
  await first.broker.close();
  link.restore();
  const second = await start();
  await expect.poll(() => hub.accepted).toEqual(numbered(601));
  await second.until({ lag: 0 });
  expect(second.broker.clients.bridges()).toMatchObject([{ dropped: 200 }]);
});

test("a removed rule's backlog is counted in a topic for which a killed node stored no position", async () => {
  const { storage } = (await new World().host()).node;
  const { port } = await startOn(storage);
  const device = await Peer.connect(port, 'device');
  for (const name of ['s/a', 'kept/a', 's/b']) await device.publish(name, 'x');
  const dropped = [];
  await countDiscarded({ filters: [{ filter: 's/#', qos: 1 }], next: [] }, new Map(), {
    ctx: { storage, clock: systemClock, logger: silentLogger },
    mapping: new TopicMapping([], 'mqtt'),
    counters: { drop: (_direction, _reason, name) => dropped.push(name) },
    localClientId: 'bridge',
    signal: new AbortController().signal,
    mayRead: () => true,
  });
  expect(dropped.sort()).toEqual(['s/a', 's/b']);
});
