/** Two nodes with bridges between them. The tests share the nodes, and each has its own bridge and topic. */
import { afterAll, expect, test } from 'vitest';
import { BridgeSite, bridgesSetting, Link, numbered, Watcher } from '../../../../test/support/bridge-site.ts';
import { freePort } from '../../../../test/support/free-port.ts';

const [edge, hub] = [new BridgeSite(), new BridgeSite()];
edge.ports = { mqtt: await freePort() };
hub.ports = { mqtt: await freePort() };
const [link, silentLink, lateLink] = [await Link.open(hub.port), await Link.open(hub.port), await Link.open(hub.port)];
lateLink.cut();
const both = (pattern, more = {}) => ({ pattern, direction: 'both', ...more });
const toHub = (name, topics, more = {}) => ({ name, address: `127.0.0.1:${hub.port}`, topics, ...more });
const circle = [{ pattern: 'circle/out' }, both('circle/both'), { pattern: 'growing/#', remotePrefix: 'growing/' }];
const VERSIONS = ['mqttv50', 'mqttv311'];
const overlapping = (name) => [both(`${name}/#`), { pattern: `${name}/+`, direction: 'in' }, { pattern: `${name}/a` }];
const outage = (topics) => toHub('outage', topics, { address: link.address });
const bridges = [
  ...VERSIONS.map((name) =>
    toHub(name, [...overlapping(name), { pattern: `marker/${name}` }], {
      protocolVersion: name,
      address: lateLink.address,
    }),
  ),
  toHub('circle', circle),
  toHub('silent', [{ pattern: 'silent/#' }], { address: silentLink.address, keepAliveMs: 1000 }),
  toHub('short', [{ pattern: 'short/#' }], { address: link.address }),
  toHub('once', [both('once/#', { qos: 2 })], { address: link.address }),
];
const edgeSettings = (last) => [
  bridgesSetting([...bridges, last]),
  'brokers.mqtt.mappings=[{match: "short/#", topic: short}]',
  'topics=[{match: short, retention: {bytes: 20kB}, segment: {bytes: 65536}}]',
  'storage.maintenanceIntervalMs=200',
];
await Promise.all([
  edge.start(edgeSettings(outage([both('outage/#')]))),
  hub.start([bridgesSetting([{ name: 'circle', address: `127.0.0.1:${edge.port}`, topics: circle }])]),
]);
const KEPT = { clientId: 'watcher', clean: false, properties: { sessionExpiryInterval: 600 } };
// without `short`, whose retention would end the session if it fell behind
const WATCHED = [...VERSIONS, 'marker', 'circle', 'growing', 'silent', 'outage', 'once', 'other'].map(
  (name) => `${name}/#`,
);
const [here, there] = [await Watcher.open(edge.port, WATCHED, KEPT), await Watcher.open(hub.port, '#')];
const payloads = ({ packets }, name) =>
  packets.filter(({ topic }) => topic === name).map(({ payload }) => `${payload}`);
const distinct = (watcher, name) => [...new Set(payloads(watcher, name))];

afterAll(async () => {
  for (const one of [here, there, edge, hub, link, silentLink, lateLink]) await one.close();
});

// first, because this ends the exchange of retained messages, which can repeat those of the next test
test('a new connection sends a retained message again', async () => {
  for (const name of VERSIONS) await here.client.publishAsync(`marker/${name}`, 'x', { qos: 1, retain: true });
  lateLink.restore();
  for (const name of VERSIONS) await edge.until(name, { sent: 1, lag: 0 });
  lateLink.cut();
  lateLink.restore();
  for (const name of VERSIONS) await expect.poll(() => payloads(there, `marker/${name}`)).toHaveLength(2);
});

test.each(VERSIONS)('with %s and overlapping rules, each message crosses once', async (name) => {
  await edge.until(name, { state: 'connected', sent: 2 });
  const topic = `${name}/a`;
  const properties = { responseTopic: 'r', correlationData: Buffer.from('c'), userProperties: { unit: 'C' } };
  const texts = ['out', 'in', 'out again', 'in again'];
  for (const [at, text] of texts.entries()) {
    await (at % 2 === 0 ? here : there).client.publishAsync(topic, text, { qos: 1, retain: true, properties });
    for (const side of [here, there]) await expect.poll(() => payloads(side, topic)).toEqual(texts.slice(0, at + 1));
  }
  for (const { packets } of [here, there])
    for (const packet of packets.filter((one) => one.topic === topic))
      expect(packet).toMatchObject({ retain: true, ...(name === 'mqttv50' && { properties }) });
  await edge.until(name, { sent: 4, received: 2, dropped: 0 });
});

test('messages do not loop between two nodes that bridge to each other', async () => {
  for (const site of [edge, hub]) await site.until('circle', { state: 'connected' });
  const loops = async (site) =>
    (await site.bridge('circle')).dropped + (await site.metric('robust_mqtt_bridge_returned_total'));
  const ended = async () => (await loops(edge)) + (await loops(hub));
  await here.publish('circle/out', 'x');
  await expect.poll(ended).toBe(1);
  expect([payloads(here, 'circle/out'), payloads(there, 'circle/out')]).toEqual([['x'], ['x']]);
  await here.publish('growing/a', 'x');
  await expect.poll(ended).toBe(2);
  // a copy leaves over each of the two links, and both are stopped
  await here.publish('circle/both', 'x');
  await expect.poll(ended).toBe(4);
  await expect.poll(() => [here, there].map((side) => payloads(side, 'circle/both').length)).toEqual([2, 2]);
});

test('a link that goes silent is opened again, and its messages are sent again', async () => {
  await edge.until('silent', { state: 'connected' });
  silentLink.silence();
  await here.publish('silent/a', numbered(5));
  await expect.poll(() => distinct(there, 'silent/a')).toEqual(numbered(5));
  expect((await edge.bridge('silent')).lastError.message).toMatch(/sent nothing/);
});

test('an outage and kill -9 lose nothing, except what retention removes, which is counted', async () => {
  for (const name of ['outage', 'once']) await edge.until(name, { state: 'connected' });
  link.cut();
  const [many, few] = [numbered(10_000), numbered(300)];
  await Promise.all([here.publish('outage/out', many), there.publish('outage/in', many)]);
  await Promise.all([here.publish('once/out', few, 2), there.publish('once/in', few, 2)]);
  const padded = numbered(3000).map((text) => text.padEnd(200));
  await here.publish('short/a', padded);
  await expect.poll(async () => (await edge.bridge('short')).skipped).toBeGreaterThan(0);
  // each bridge measures its lag once a second
  await expect.poll(async () => (await edge.bridge('outage')).lag).toBeGreaterThanOrEqual(many.length);
  link.restore();
  await new Promise((resolve) => there.client.on('message', (topic) => topic === 'once/out' && resolve()));
  await edge.server.kill();
  await edge.start();
  for (const name of ['outage', 'once', 'short']) await edge.until(name, { state: 'connected', lag: 0 });
  await expect.poll(() => distinct(there, 'outage/out')).toEqual(many);
  await expect.poll(() => distinct(here, 'outage/in')).toEqual(many);
  await expect.poll(() => payloads(there, 'once/out')).toEqual(few);
  await expect.poll(() => payloads(here, 'once/in')).toEqual(few);
  await expect.poll(() => payloads(there, 'short/a').at(-1)).toBe(padded.at(-1));
});

test('a restart with other rules keeps the backlog, and ends the old subscriptions on both sides', async () => {
  link.cut();
  await here.publish('outage/kept', 'x');
  expect(await edge.server.stop()).toBe(0);
  link.restore();
  await edge.start(edgeSettings(outage([{ pattern: 'outage/#' }, { pattern: 'other/#', direction: 'in' }])));
  await expect.poll(() => payloads(there, 'outage/kept')).toEqual(['x']);
  await there.publish('outage/late', 'x');
  await there.publish('other/a', 'x');
  await expect.poll(() => payloads(here, 'other/a')).toEqual(['x']);
  await edge.until('outage', { sent: 1, received: 1, dropped: 0 });
});
