/** A stored message keeps its MQTT name when the mappings change. */
import { encodeBatch } from '@robustmq/core';
import { NO_MQTT_NAME } from '@robustmq/core/internal/archive';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

const SESSION = { clean: false, properties: { sessionExpiryInterval: 86_400 } };
const TIMEOUT = { timeout: 120_000 };
const mapped = (topic, more = {}) => ({ mappings: [{ match: 'sensors/#', topic, ...more }] });
const shardOf = ({ storage }, name) => storage.shard(storage.topic(name), 0);
const produce = (node, name, key, value, headers = []) =>
  shardOf(node, name).append([
    encodeBatch([{ timestamp: Date.now(), key: Buffer.from(key), value: Buffer.from(value), headers }]),
  ]);

function newCluster() {
  const cluster = new Cluster();
  onTestFinished(() => cluster.close());
  return cluster;
}

async function restart(cluster, node, settings, options = {}) {
  await node.broker.drain();
  await node.stop();
  return cluster.start(node.id, { settings, ...options });
}

async function sleepOn({ port }, filter) {
  const device = await Peer.connect(port, 'device', SESSION);
  await device.subscribe(filter);
  await device.leave();
}

async function publish({ port }, name, payloads) {
  const sender = await Peer.connect(port, '');
  for (const payload of payloads) await sender.publish(name, payload);
  await sender.leave();
}

async function namesAndPayloads(peer, count) {
  const found = [];
  for (let packet = await peer.next(); packet.cmd === 'publish';) {
    peer.send({ cmd: 'puback', messageId: packet.messageId });
    found.push(`${packet.topic} ${packet.payload}`);
    packet = await peer.next(found.length < count ? 5000 : 200);
  }
  return found;
}

const numbers = (from, to) => Array.from({ length: to - from }, (_, at) => String(from + at));

const CHANGES = [
  ['a mapping is added', {}, mapped('sensors')],
  ['a mapping is removed', mapped('sensors'), {}],
  ['a mapping gets another topic', mapped('sensors'), mapped('readings', { shards: 4 })],
  ['a mapping gets a template', mapped('sensors'), mapped('sensors', { template: 'sensors/{key}' })],
  ['a mapping loses its template', mapped('sensors', { template: 'sensors/{key}' }), mapped('sensors')],
  ['the catch-all topic changes', {}, { catchAll: 'everything' }],
];

test.for(CHANGES)('when %s, a sleeping session gets every message once and in order', TIMEOUT, async ([, a, b]) => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: a });
  await sleepOn(node, 'sensors/+');
  await publish(node, 'sensors/kitchen', numbers(0, 300));
  node = await restart(cluster, node, b);
  await publish(node, 'sensors/kitchen', numbers(300, 310));
  node = await restart(cluster, node, a);
  await publish(node, 'sensors/kitchen', numbers(310, 320));
  node = await restart(cluster, node, b);
  const slowly = { ...SESSION, properties: { ...SESSION.properties, receiveMaximum: 2 } };
  const device = await Peer.connect(node.port, 'device', slowly);
  expect(await namesAndPayloads(device, 320)).toEqual(numbers(0, 320).map((each) => `sensors/kitchen ${each}`));
  await device.leave();
  node = await restart(cluster, node, a);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).payloads(300)).toEqual([]);
});

test('a shared subscription gets the messages from before a change', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1);
  await sleepOn(node, '$share/workers/sensors/#');
  await publish(node, 'sensors/kitchen', ['before']);
  node = await restart(cluster, node, mapped('sensors'));
  await publish(node, 'sensors/kitchen', ['after']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(2)).toEqual(['before', 'after']);
});

test.for(CHANGES)('while %s node by node, subscribers get the messages of both', TIMEOUT, async ([, a, b]) => {
  const cluster = newCluster();
  const nodes = [];
  for (const id of [1, 2]) nodes.push(await cluster.start(id, { settings: a }));
  await publish(nodes[0], 'sensors/kitchen', ['too early']);
  const onOld = await Peer.connect(nodes[0].port, 'on-old');
  await onOld.subscribe('sensors/+');
  nodes[1] = await restart(cluster, nodes[1], b);
  const onNew = await Peer.connect(nodes[1].port, 'on-new');
  await onNew.subscribe('sensors/+');
  await publish(nodes[0], 'sensors/kitchen', ['old']);
  await publish(nodes[1], 'sensors/kitchen', ['new']);
  for (const peer of [onOld, onNew])
    expect((await namesAndPayloads(peer, 2)).sort()).toEqual(['sensors/kitchen new', 'sensors/kitchen old']);
});

test(
  'a mapping lasts while a node that may have it is down, and ends when that node starts without it',
  TIMEOUT,
  async () => {
    const cluster = newCluster();
    const nodes = [];
    for (const id of [1, 2]) nodes.push(await cluster.start(id, { settings: mapped('sensors') }));
    await publish(nodes[0], 'sensors/kitchen', ['before']);
    await cluster.own('any', nodes[0], 'sensors');
    const isEnded = async () => (await cluster.rows()).some(({ value }) => Buffer.from(value).includes('"ends"'));
    await nodes[1].kill();
    await restart(cluster, nodes[0], {});
    expect(await isEnded()).toBe(false);
    await cluster.start(2);
    await expect.poll(isEnded, { timeout: 90_000 }).toBe(true);
  },
);

test("a topic's records after its mapping is removed do not reach MQTT, whatever their headers", TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: mapped('sensors') });
  await node.storage.createTopic('sensors', { overrides: { annotations: NO_MQTT_NAME } });
  await sleepOn(node, '#');
  await publish(node, 'sensors/kitchen', ['before']);
  node = await restart(cluster, node, {});
  await produce(node, 'sensors', 'sensors/kitchen', 'after');
  const named = [{ key: 'robust.mqtt.name', value: Buffer.from('sensors/kitchen') }];
  await produce(node, 'sensors', 'sensors/kitchen', 'named', named);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(1)).toEqual(['before']);
  expect(node.metric('robust_records_without_mqtt_name_total')).toBe(0);
});

test('a header cannot give a record a name that belongs to another topic or key', TIMEOUT, async () => {
  const node = await newCluster().start(1, { settings: mapped('sensors') });
  await publish(node, 'sensors/kitchen', ['creates the topic']);
  const reader = await Peer.connect(node.port, 'reader');
  await reader.subscribe('#');
  for (const name of ['commands/open', 'sensors/cellar'])
    await produce(node, 'sensors', 'sensors/kitchen', name, [{ key: 'robust.mqtt.name', value: Buffer.from(name) }]);
  expect(await namesAndPayloads(reader, 2)).toEqual([
    'sensors/kitchen commands/open',
    'sensors/kitchen sensors/cellar',
  ]);
});

test('two templates for one topic keep their names apart', TIMEOUT, async () => {
  const mappings = ['on', 'off'].map((name) => ({ match: `${name}/+`, topic: 'lamps', template: `${name}/{key}` }));
  const node = await newCluster().start(1, { settings: { mappings } });
  const reader = await Peer.connect(node.port, 'reader');
  await reader.subscribe('#');
  for (const name of ['on/hall', 'off/hall']) await publish(node, name, ['now']);
  expect(await namesAndPayloads(reader, 2)).toEqual(['on/hall now', 'off/hall now']);
});

test("a right to the new topic does not cover a name's messages in the earlier one", TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1);
  await sleepOn(node, 'sensors/#');
  await publish(node, 'sensors/kitchen', ['before']);
  const authorize = (_, __, resource) => resource.topics?.().every((topic) => topic === 'sensors') ?? true;
  node = await restart(cluster, node, mapped('sensors'), { authorize });
  await publish(node, 'sensors/kitchen', ['after']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(1)).toEqual(['after']);
});

test("a mapping that takes a topic's name does not open that topic to MQTT-only rules", TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1);
  await node.storage.createTopic('orders');
  await sleepOn(node, 'orders');
  await produce(node, 'orders', 'key', 'before');
  let hasAllRights = true;
  const authorize = (_, __, resource) => hasAllRights || (resource.isMqttOnly?.() ?? true);
  node = await restart(cluster, node, { mappings: [{ match: '#', topic: 'all' }] }, { authorize });
  await publish(node, 'orders', ['after']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(2)).toEqual(['before', 'after']);
  hasAllRights = false;
  const other = await Peer.connect(node.port, 'other');
  await other.subscribe('#', { qos: 1 }, { userProperties: { from: 'beginning' } });
  expect(await other.atLeast(1)).toEqual(['after']);
});

test('a mapping that is added with the first start that stores mappings hides nothing', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1);
  await sleepOn(node, 'sensors/#');
  await publish(node, 'sensors/kitchen', ['before']);
  await node.stop();
  await cluster.deleteRow('mappings/1');
  node = await cluster.start(1, { settings: mapped('sensors') });
  await publish(node, 'sensors/kitchen', ['after']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(2)).toEqual(['before', 'after']);
});

test.for(['sensors/#', '$share/workers/sensors/#'])(
  "%s is not owed a topic's records from before its mapping",
  TIMEOUT,
  async (filter) => {
    const cluster = newCluster();
    let node = await cluster.start(1);
    await node.storage.createTopic('sensors', { overrides: { annotations: NO_MQTT_NAME } });
    await produce(node, 'sensors', 'sensors/kitchen', 'history');
    await sleepOn(node, filter);
    node = await restart(cluster, node, mapped('sensors'));
    await produce(node, 'sensors', 'sensors/kitchen', 'new');
    node = await restart(cluster, node, mapped('sensors'));
    expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(1)).toEqual(['new']);
    const other = await Peer.connect(node.port, 'other');
    await other.subscribe('sensors/#', { qos: 1 }, { userProperties: { from: 'beginning' } });
    expect(await other.atLeast(2)).toEqual(['history', 'new']);
  },
);

test.for(CHANGES)('while %s node by node, new messages do not overtake a backlog', TIMEOUT, async ([, a, b]) => {
  const cluster = newCluster();
  const nodes = [];
  for (const id of [1, 2]) nodes.push(await cluster.start(id, { settings: a }));
  await sleepOn(nodes[0], 'sensors/+');
  await publish(nodes[0], 'sensors/kitchen', numbers(0, 300));
  nodes[1] = await restart(cluster, nodes[1], b);
  await publish(nodes[0], 'sensors/kitchen', numbers(300, 305));
  await publish(nodes[1], 'sensors/kitchen', numbers(305, 310));
  nodes[0] = await restart(cluster, nodes[0], b);
  await publish(nodes[0], 'sensors/kitchen', numbers(310, 315));
  const slowly = { ...SESSION, properties: { ...SESSION.properties, receiveMaximum: 2 } };
  expect(await (await Peer.connect(nodes[0].port, 'device', slowly)).atLeast(315)).toEqual(numbers(0, 315));
});

test('two names that swap their topics node by node do not wait for each other', TIMEOUT, async () => {
  const rules = (...topics) => ({ mappings: topics.map((topic, at) => ({ match: `names/${at}`, topic })) });
  const cluster = newCluster();
  const nodes = [];
  for (const id of [1, 2]) nodes.push(await cluster.start(id, { settings: rules('left', 'right') }));
  await sleepOn(nodes[0], 'names/#');
  nodes[1] = await restart(cluster, nodes[1], rules('right', 'left'));
  for (const payload of numbers(0, 40))
    await publish(nodes[Math.floor(payload / 2) % 2], `names/${payload % 2}`, [payload]);
  const got = await (await Peer.connect(nodes[0].port, 'device', SESSION)).atLeast(40);
  expect(got.sort((a, b) => a - b)).toEqual(numbers(0, 40));
});

test("a new mapping names another protocol's records before every node has it", TIMEOUT, async () => {
  const cluster = newCluster();
  const nodes = [];
  for (const id of [1, 2]) nodes.push(await cluster.start(id));
  await nodes[0].storage.createTopic('sensors');
  await sleepOn(nodes[0], '#');
  await produce(nodes[0], 'sensors', 'kitchen', 'before');
  nodes[1] = await restart(cluster, nodes[1], mapped('sensors', { template: 'sensors/{key}' }));
  await produce(nodes[0], 'sensors', 'kitchen', 'after');
  await publish(nodes[0], 'sensors', ['old node']);
  const device = await Peer.connect(nodes[0].port, 'device', SESSION);
  expect(await namesAndPayloads(device, 3)).toEqual(['sensors before', 'sensors/kitchen after', 'sensors old node']);
});

test('a retained message needs the right to its topic, also when its mapping is forgotten', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: mapped('sensors') });
  await (await Peer.connect(node.port, '')).publish('sensors/kitchen', 'secret', { retain: true });
  let denied = 'nothing';
  const authorize = (_, __, resource) => !resource.topics?.().includes(denied);
  const look = async () => {
    const reader = await Peer.connect(node.port, '');
    await reader.subscribe('sensors/kitchen');
    return reader.payloads(500);
  };
  expect(await look()).toEqual(['secret']);
  node = await restart(cluster, node, {});
  await cluster.deleteRow('mappings/1');
  node = await restart(cluster, node, {}, { authorize });
  expect(await look()).toEqual(['secret']);
  denied = 'sensors';
  expect(await look()).toEqual([]);
});

test('a shared subscription that may not read the earlier topic gets the new messages', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1);
  await sleepOn(node, '$share/workers/sensors/#');
  await publish(node, 'sensors/kitchen', ['before']);
  const authorize = (_, __, resource) => resource.topics?.().every((topic) => topic === 'sensors') ?? true;
  node = await restart(cluster, node, mapped('sensors'), { authorize });
  await publish(node, 'sensors/kitchen', ['after']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(1)).toEqual(['after']);
});

test('removing a mapping does not repeat messages from before the first stored one', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1);
  await publish(node, 'sensors/kitchen', ['long ago']);
  node = await restart(cluster, node, mapped('sensors'));
  await publish(node, 'sensors/kitchen', ['creates the topic']);
  await node.stop();
  for (const period of [1, 2]) await cluster.deleteRow(`mappings/${period}`);
  node = await cluster.start(1, { settings: mapped('sensors') });
  await sleepOn(node, 'sensors/#');
  node = await restart(cluster, node, {});
  await publish(node, 'sensors/kitchen', ['new']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(1)).toEqual(['new']);
});

test('a change that is tried on one node and taken back keeps the order', TIMEOUT, async () => {
  const cluster = newCluster();
  const nodes = [];
  for (const id of [1, 2]) nodes.push(await cluster.start(id));
  await sleepOn(nodes[0], 'sensors/+');
  await publish(nodes[1], 'sensors/kitchen', numbers(0, 50));
  nodes[1] = await restart(cluster, nodes[1], mapped('sensors'));
  await publish(nodes[1], 'sensors/kitchen', numbers(50, 100));
  nodes[1] = await restart(cluster, nodes[1], {});
  await publish(nodes[0], 'sensors/kitchen', numbers(100, 150));
  const slowly = { ...SESSION, properties: { ...SESSION.properties, receiveMaximum: 2 } };
  expect(await (await Peer.connect(nodes[0].port, 'device', slowly)).atLeast(150)).toEqual(numbers(0, 150));
});

test('a mapping that is put back gives no names to the records of the time without it', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: mapped('sensors') });
  await node.storage.createTopic('sensors', { overrides: { annotations: NO_MQTT_NAME } });
  await sleepOn(node, 'sensors/#');
  await publish(node, 'sensors/kitchen', ['before']);
  node = await restart(cluster, node, {});
  await produce(node, 'sensors', 'sensors/kitchen', 'between');
  node = await restart(cluster, node, mapped('sensors'));
  await publish(node, 'sensors/kitchen', ['after']);
  expect(await (await Peer.connect(node.port, 'device', SESSION)).atLeast(2)).toEqual(['before', 'after']);
});

test('a topic that a mapping created does not keep the name when the mapping is removed', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: { mappings: [{ match: 'alarms', topic: 'alarms' }] } });
  await sleepOn(node, '#');
  await publish(node, 'alarms', ['before']);
  const authorize = (_, __, resource) => resource.isMqttOnly?.() ?? true;
  node = await restart(cluster, node, {}, { authorize });
  await publish(node, 'alarms', ['after']);
  const { committed } = await shardOf(node, 'alarms').offsets();
  expect([committed, node.storage.topic('mqtt')?.name]).toEqual([1, 'mqtt']);
});

test('a removed mapping leaves its topic an MQTT name only if the topic had it before', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: mapped('sensors') });
  await node.storage.createTopic('sensors');
  await node.storage.createTopic('orders');
  await sleepOn(node, '$share/workers/sensors/#');
  await publish(node, 'sensors/kitchen', ['before']);
  node = await restart(cluster, node, { mappings: [{ match: 'orders/#', topic: 'orders' }] });
  const authorize = (_, __, { name, isMqttOnly }) => name === 'orders' || (isMqttOnly?.() ?? true);
  node = await restart(cluster, node, {}, { authorize });
  await publish(node, 'sensors', ['after']);
  expect((await (await Peer.connect(node.port, 'device', SESSION)).atLeast(2)).sort()).toEqual(['after', 'before']);
  await publish(node, 'orders', ['still named']);
  expect((await shardOf(node, 'orders').offsets()).committed).toBe(1);
});

test('a removed mapping lasts until its topic has lost the MQTT name', TIMEOUT, async () => {
  const cluster = newCluster();
  let node = await cluster.start(1, { settings: mapped('sensors') });
  await node.storage.createTopic('sensors');
  const alter = vi.spyOn(Object.getPrototypeOf(node.storage), 'alterTopic').mockRejectedValue(new Error('refused'));
  onTestFinished(() => alter.mockRestore());
  node = await restart(cluster, node, {});
  expect(alter).toHaveBeenCalled();
  alter.mockRestore();
  node = await restart(cluster, node, {});
  expect(node.storage.topic('sensors').annotations).toMatchObject(NO_MQTT_NAME);
});

test('a topic that is newer than its mapping loses the name also after other changes', TIMEOUT, async () => {
  const cluster = newCluster();
  const [sensors, alarms] = ['sensors', 'alarms'].map((topic) => ({ match: `${topic}/#`, topic }));
  let node = await cluster.start(1, { settings: { mappings: [sensors] } });
  await node.storage.createTopic('sensors');
  node = await restart(cluster, node, { mappings: [sensors, alarms] });
  node = await restart(cluster, node, { mappings: [alarms] });
  expect(node.storage.topic('sensors').annotations).toMatchObject(NO_MQTT_NAME);
});

test('a mapping is forgotten once its records are gone', TIMEOUT, async () => {
  const cluster = newCluster();
  const stored = async () => (await cluster.rows()).filter(({ key }) => key.includes('/mappings/')).length;
  let node = await cluster.start(1, { settings: mapped('sensors') });
  await publish(node, 'sensors/kitchen', ['before']);
  node = await restart(cluster, node, {});
  expect(await stored()).toBe(2);
  await node.storage.deleteTopic('sensors');
  await restart(cluster, node, {});
  await expect.poll(stored).toBe(1);
});
