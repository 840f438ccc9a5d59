import { fakeAuthenticator, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { watchEvents } from './event-watcher.ts';
import { Peer } from './peer.ts';
import { startBroker } from './start-broker.ts';

test("a subscriber gets a client's events with the names and fields of EMQX", async () => {
  const { port } = await startBroker();
  const watcher = await watchEvents(port);
  const client = await Peer.connect(port, 'meter', { keepalive: 30 });
  await client.subscribe('a/#', { qos: 1, nl: true });
  client.send({ cmd: 'unsubscribe', messageId: 2, unsubscriptions: ['never', 'a/#'] });
  await client.next();
  await client.leave();
  const name = '$SYS/brokers/1/clients/meter';
  const common = { node: 1, clientid: 'meter', username: 'anonymous', protocol: 'mqtt', ts: expect.any(Number) };
  const connected = await watcher.next();
  const { connected_at, connection } = connected;
  const socket = { ipaddress: '127.0.0.1', sockport: port, proto_name: 'MQTT', proto_ver: 5, connected_at, connection };
  const options = { keepalive: 30, clean_start: true, expiry_interval: 0 };
  const subopts = { qos: 1, nl: 1, rap: 0, rh: 0 };
  const end = { reason: 'normal', disconnected_at: expect.any(Number) };
  expect([connected, await watcher.next(), await watcher.next(), await watcher.next()]).toEqual([
    { name: `${name}/connected`, event: 'connected', ...common, ...socket, ...options },
    { name: `${name}/subscribed`, event: 'subscribed', ...common, topic: 'a/#', subopts },
    { name: `${name}/unsubscribed`, event: 'unsubscribed', ...common, topic: 'a/#' },
    { name: `${name}/disconnected`, event: 'disconnected', ...common, ...socket, ...end },
  ]);
});

test('a disconnect says why the connection ended, and precedes the connect that replaced it', async () => {
  const clock = new VirtualClock();
  const { port, broker } = await startBroker({}, { clock });
  const watcher = await watchEvents(port);
  const endings = {
    tcp_closed: (client) => client.drop(),
    kicked: () => broker.clients.disconnect('c'),
    protocol_error: (client) => client.send({ cmd: 'connect', protocolVersion: 5, clientId: 'c' }),
    keepalive_timeout: () => clock.advance(5000),
  };
  for (const [reason, end] of Object.entries(endings)) {
    await end(await Peer.connect(port, 'c', { keepalive: 1 }));
    expect(await watcher.take(2)).toEqual(['c@1 connected', `c@1 ${reason}`]);
  }
  for (const clean of [true, true, false]) await Peer.connect(port, 'c', { clean });
  expect(await watcher.take(5)).toEqual(
    ['connected', 'discarded', 'connected', 'takenover', 'connected'].map((what) => `c@1 ${what}`),
  );
});

test('a client id is always one level of the name, and one too long for a name is counted as dropped', async () => {
  const { port, metric } = await startBroker();
  const watcher = await watchEvents(port, '$SYS/brokers/+/clients/+/connected');
  await Peer.connect(port, 'x'.repeat(65_535));
  await Peer.connect(port, 'a/+#%é');
  expect(await watcher.next()).toMatchObject({
    name: '$SYS/brokers/1/clients/a%2F%2B%23%25é/connected',
    clientid: 'a/+#%é',
  });
  expect(metric('robust_mqtt_events_dropped_total')).toBe(1);
});

test('clients cannot publish an event, directly or as a will, nor share a subscription to events', async () => {
  const { port } = await startBroker();
  const watcher = await watchEvents(port);
  const topic = '$SYS/brokers/1/clients/other/connected';
  const client = await Peer.connect(port, 'c', { will: { topic, payload: '{}' } });
  expect(await client.subscribe('$share/g/$SYS/brokers/+/clients/#')).toEqual([0x9e]);
  await client.publish(topic, '{}');
  client.drop();
  expect(await watcher.take(2)).toEqual(['c@1 connected', 'c@1 tcp_closed']);
  await Peer.connect(port, 'last');
  expect(await watcher.take(1)).toEqual(['last@1 connected']);
});

test('a user who may not describe the cluster gets the statistics under $SYS, but no events', async () => {
  const clock = new VirtualClock();
  const { port } = await startBroker({}, { clock, authorize: (_, operation) => operation !== 'describe' });
  const reader = await Peer.connect(port, 'reader');
  expect(await reader.subscribe('$SYS/brokers/1/clients/c/connected')).toEqual([0x87]);
  expect(await reader.subscribe('$SYS/#', { qos: 0, rh: 2 })).toEqual([0]);
  await Peer.connect(port, 'c');
  await clock.advance(10_000);
  expect((await reader.next()).topic).toMatch(/^\$SYS\/broker\//);
});

test('no event is built without a subscriber for it', async () => {
  const { port, metric } = await startBroker();
  await (await Peer.connect(port, 'dashboard')).subscribe('$SYS/broker/#');
  await (await Peer.connect(port, 'before')).leave();
  expect(metric('robust_mqtt_events_total')).toBe(0);
  await (await watchEvents(port)).peer.leave();
  const published = metric('robust_mqtt_events_total');
  await (await Peer.connect(port, 'after')).leave();
  expect(metric('robust_mqtt_events_total')).toBe(published);
});

test('events are built for a wildcard subscriber only while its user may read them', async () => {
  let mayDescribe = false;
  let changed = () => {};
  const authenticator = fakeAuthenticator({ onChange: (listener) => (changed = listener) });
  const authorize = (_, operation) => operation !== 'describe' || mayDescribe;
  const { port, metric } = await startBroker({}, { authenticator, authorize });
  const watcher = await watchEvents(port);
  const eventsOfOneConnect = async () => {
    const before = metric('robust_mqtt_events_total');
    await Peer.connect(port, 'c');
    return metric('robust_mqtt_events_total') - before;
  };
  expect(await eventsOfOneConnect()).toBe(0);
  mayDescribe = true;
  changed();
  await expect.poll(eventsOfOneConnect).toBeGreaterThan(0);
  expect(await watcher.next()).toMatchObject({ clientid: 'c' });
  mayDescribe = false;
  changed();
  await expect.poll(eventsOfOneConnect).toBe(0);
});
