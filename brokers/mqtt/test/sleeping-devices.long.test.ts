import { encodeBatch } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

const SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
const eventually = (query) => expect.poll(query, { timeout: 20_000 });
const shardOf = ({ storage }) => storage.shard(storage.topic('mqtt'), 0);
const record = (name, value) => ({ timestamp: Date.now(), key: Buffer.from(name), value: Buffer.from(value) });
/** The log has 17 MB, which is just enough for four stored runs. */
const MAX_BYTES = 2_000_000;

async function start(overrides = {}) {
  const cluster = new Cluster();
  onTestFinished(() => cluster.close());
  const node = await cluster.start(1);
  await node.storage.createTopic('mqtt', { overrides: { shards: 1, ...overrides } });
  return { cluster, node };
}

async function subscribe({ port }, id = 'd') {
  const device = await Peer.connect(port, id, SESSION);
  await device.subscribe(`dev/${id}/#`);
  return device;
}

async function publish(cluster, node) {
  const shard = shardOf(node);
  await shard.append([encodeBatch([record('dev/d/cmd', 'first')])]);
  const readings = encodeBatch(Array.from({ length: 100 }, (_, at) => record(`dev/x${at}/reading`, 'x'.repeat(1000))));
  for (let at = 0; at < 170; at++) await shard.append([Buffer.from(readings)]);
  await shard.append([encodeBatch([record('dev/d/cmd', 'last')])]);
  const rows = async () => (await cluster.rows()).map(({ value }) => Buffer.from(value)).join();
  await eventually(async () => (await rows()).match(/"root"/g)).toHaveLength(4);
}

async function expectCheapReturn(node) {
  const shard = shardOf(node);
  const read = shard.read.bind(shard);
  let bytes = 0;
  shard.read = async (...request) => {
    const result = await read(...request);
    bytes += result.bytes;
    return result;
  };
  expect(await (await Peer.connect(node.port, 'd', SESSION)).take(2)).toEqual(['first', 'last']);
  expect(bytes).toBeGreaterThan(0);
  expect(bytes).toBeLessThan(MAX_BYTES);
}

test.each(['stop', 'kill'])('a device reads only its own messages after a %s and a restart', async (end) => {
  const { cluster, node } = await start();
  await (await subscribe(node)).leave();
  await publish(cluster, node);
  await node[end]();
  await expectCheapReturn(await cluster.start(1));
});

test('a device that was connected to a failed node reads only its own messages', async () => {
  const { cluster, node } = await start();
  const other = await cluster.start(2);
  await subscribe(node);
  await node.kill();
  await eventually(() => shardOf(other).owner).toBe(2);
  await cluster.own('d', other);
  await publish(cluster, other);
  await expectCheapReturn(other);
});

test('after a failover, a node that does not own the shard uses the index of the new owner', async () => {
  const { cluster, node } = await start();
  await (await subscribe(node)).leave();
  await publish(cluster, node);
  const others = [await cluster.start(2), await cluster.start(3)];
  await node.kill();
  const owners = ({ storage }) => [...storage.topics()].flatMap((one) => storage.shards(one).map(({ owner }) => owner));
  await eventually(() => others.flatMap(owners).every((owner) => owner > 1)).toBe(true);
  await expectCheapReturn(others.find((other) => shardOf(other).owner !== other.id));
});

test('a device reads only its own messages from an archive', async () => {
  const { cluster, node } = await start({ engine: 'disk', archive: { to: 'bucket', after: 1, keepLocal: 0 } });
  await (await subscribe(node)).leave();
  await publish(cluster, node);
  await shardOf(node).log.rollNow();
  const isArchived = ({ instance, bytes }) => instance === 'bucket' || bytes === 0;
  await eventually(async () => (await shardOf(node).segments()).every(isArchived)).toBe(true);
  await node.stop();
  await expectCheapReturn(await cluster.start(1));
});
