/** How a bridge subscribes at the other broker, and what it reports about its session there. */
import { silentLogger } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, test } from 'vitest';
import { numbered } from '../../../../test/support/bridge-site.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { startOn } from '../start-broker.ts';
import { bridgeTo, openClient, openHub } from './helpers.ts';

afterEach(closeWorlds);

const OVERLAPPING = ['home/+/door', 'home/garage/#'];

async function open(script = {}) {
  const { storage } = (await new World().host()).node;
  const [hub, meta, warnings] = [await openHub(script), new MemoryMeta(), []];
  const logger = { ...silentLogger, child: () => logger, warn: (fields, text) => warnings.push({ ...fields, text }) };
  let [node, messageId] = [undefined, 0];
  return {
    hub,
    warnings,
    async start(patterns, own = {}) {
      await node?.broker.close();
      node = await startOn(
        storage,
        { bridges: [{ ...bridgeTo(hub.address, 'in', patterns), ...own }] },
        { meta, logger },
      );
      await expect.poll(() => node.broker.clients.bridges()).toMatchObject([{ state: 'connected' }]);
      return { ...node, client: await openClient(node.port, '#') };
    },
    identifierOf: (filter) =>
      hub.received('subscribe').findLast(({ subscriptions }) => subscriptions[0].topic === filter)?.properties
        ?.subscriptionIdentifier,
    send(topic, payload, subscriptionIdentifier) {
      const properties = subscriptionIdentifier ? { subscriptionIdentifier } : {};
      hub.send({ cmd: 'publish', topic, payload, qos: 1, messageId: ++messageId, properties });
    },
  };
}

test('a message is stored once, whether each subscription brings a copy or one copy names them all', async () => {
  const { hub, start, identifierOf, send } = await open();
  const { client } = await start(OVERLAPPING);
  const [door, garage] = OVERLAPPING.map(identifierOf);
  for (const id of [garage, door]) send('home/garage/door', 'copies', id);
  send('home/garage/door', 'merged', [garage, door]);
  send('home/garage/light', 'last', garage);
  await expect.poll(() => hub.received('puback')).toHaveLength(4);
  await expect
    .poll(() => client.packets.map(({ payload }) => `${payload}`).sort())
    .toEqual(['copies', 'last', 'merged']);
});

test('a message that was queued before an overlapping rule was added is stored', async () => {
  const { start, identifierOf, send } = await open({ connack: () => ({ sessionPresent: true }) });
  await start(['home/garage/#', 'home/+/window']);
  const before = identifierOf('home/garage/#');
  expect(before).toBeGreaterThan(0);
  const { client } = await start([...OVERLAPPING, 'home/+/window']);
  send('home/garage/door', 'queued', before);
  await expect.poll(() => client.got).toEqual(['home/garage/door queued']);
});

test('a subscription that is refused takes no messages from one that overlaps it, and adds none once granted', async () => {
  let isRefused = true;
  const { hub, start, identifierOf, send } = await open({
    grant: ({ topic, qos }) => (isRefused && topic === 'home/+/door' ? 0x87 : qos),
  });
  const { client } = await start(OVERLAPPING);
  const refusedId = identifierOf('home/+/door');
  send('home/garage/door', 'first', identifierOf('home/garage/#'));
  isRefused = false;
  await expect.poll(() => identifierOf('home/+/door')).not.toBe(refusedId);
  for (const filter of OVERLAPPING) send('home/garage/door', 'second', identifierOf(filter));
  send('home/garage/door', 'last', identifierOf('home/garage/#'));
  await expect.poll(() => client.packets.map(({ payload }) => `${payload}`)).toEqual(['first', 'second', 'last']);
  expect(hub.received('connect')).toHaveLength(1);
});

test('a broker without subscription identifiers gets none', async () => {
  const { hub, start } = await open({ connack: () => ({ properties: { subscriptionIdentifiersAvailable: false } }) });
  await start(OVERLAPPING);
  expect(hub.received('subscribe').map(({ properties }) => properties)).toEqual([undefined]);
});

test.each(['mqttv50', 'mqttv311'])('with %s, no request has more than eight filters', async (protocolVersion) => {
  const { hub, start } = await open({ connack: () => ({ sessionPresent: true }) });
  const patterns = numbered(100).map((n) => `site/${n}`);
  await start(patterns, { protocolVersion });
  const subscribed = hub.received('subscribe').map(({ subscriptions }) => subscriptions.map(({ topic }) => topic));
  await start(['other'], { protocolVersion });
  for (const requests of [subscribed, hub.received('unsubscribe').map(({ unsubscriptions }) => unsubscriptions)]) {
    expect(Math.max(...requests.map(({ length }) => length))).toBe(8);
    expect(requests.flat()).toEqual(patterns);
  }
});

test.each([
  [{}, 0xffff_ffff],
  [{ remoteSessionExpiryMs: 1500 }, 2],
])('with %j, the bridge asks for a session of %i s, and logs nothing if it is granted', async (own, seconds) => {
  const { hub, start, warnings } = await open({ connack: () => ({ properties: { sessionExpiryInterval: seconds } }) });
  await start(['a'], own);
  expect(hub.received('connect')).toMatchObject([{ properties: { sessionExpiryInterval: seconds } }]);
  expect(warnings.filter(({ text }) => text.includes('session'))).toEqual([]);
});

test('a session that the other broker shortens is logged once, and one that it has lost is counted', async () => {
  let sessionPresent = false;
  const { hub, start, warnings } = await open({
    connack: () => ({ sessionPresent, properties: { sessionExpiryInterval: 3600 } }),
  });
  const { metric } = await start(['a']);
  const lostAfterReconnect = async () => {
    const before = hub.received('subscribe').length;
    hub.socket.destroy();
    await expect.poll(() => hub.received('subscribe').length).toBeGreaterThan(before);
    return metric('robust_mqtt_bridge_sessions_lost_total');
  };
  sessionPresent = true;
  expect(await lostAfterReconnect()).toBe(0);
  sessionPresent = false;
  expect(await lostAfterReconnect()).toBe(1);
  expect(warnings.filter(({ text }) => text.includes('session'))).toMatchObject([
    { askedMs: 4_294_967_295_000, grantedMs: 3_600_000 },
    { text: expect.stringContaining('has lost') },
  ]);
  expect((await start(['a'])).metric('robust_mqtt_bridge_sessions_lost_total')).toBe(1);
  expect((await start(['a'], { cleanSession: true })).metric('robust_mqtt_bridge_sessions_lost_total')).toBe(0);
});
