import { encodeBatch, systemClock } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { HEAD_PREFIX, headCodec } from '../../../common/src/log-index/head-row.ts';
import { countReads } from '../../../common/test/count-reads.ts';
import { bodyOf, closeTestNodes, expectRefusal, message, modelOn, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

/** About 8 MB: five runs, which are merged, and a few more messages. */
const COUNT = 28_000;
const eventually = (query) => expect.poll(query, { timeout: 30_000 });
const find = async ({ model, caller }, value, more) =>
  (await model.lookUp(caller, { topic: 't', by: 'key', value, from: 0, to: 1e15, max: 3, ...more })).map((one) =>
    Number(bodyOf(one)),
  );
const headsIn = async (meta) =>
  (await meta.list({ prefix: HEAD_PREFIX })).entries.map(({ value, key }) => headCodec.decode(value, key));
const shardOf = ({ storage }, index = 0) => storage.shard(storage.topic('t'), index);

async function fill({ model, caller }, count = COUNT) {
  await model.setTopic(caller, 't', 1);
  const messageOf = (n) => message(`${n}`.padEnd(200), { id: `id-${n}`, keys: [`k${n}`, n < 9000 ? 'old' : 'new'] });
  for (let at = 0; at < count; at += 50)
    await model.send(
      caller,
      't',
      Array.from({ length: 50 }, (_, n) => messageOf(at + n)),
    );
}

const indexed = (meta) => eventually(async () => (await headsIn(meta))[0]?.runs.map(({ level }) => level)).toEqual([1]);

async function expectCheapLookups(node, reads) {
  for (const [value, by, wanted] of [
    ['k0', 'key', [0]],
    [`k${COUNT - 1}`, 'key', [COUNT - 1]],
    ['id-14000', 'id', [14_000]],
    ['old', 'key', [8999, 8998, 8997]],
    ['none', 'key', []],
  ]) {
    expect(await find(node, value, { by })).toEqual(wanted);
    expect(reads.bytes, value).toBeLessThan(1_500_000);
    reads.bytes = 0;
  }
}

test.each(['stop', 'crash'])('a lookup does not read the backlog, before or after a %s', async (end) => {
  const options = { meta: new MemoryMeta(), instance: 'rocketmq' };
  const first = await openTestNode(options);
  await fill(first);
  await find(first, 'k0');
  const reads = countReads(shardOf(first));
  await expectCheapLookups(first, reads);
  await indexed(options.meta);
  if (end === 'stop') await first.close();
  else first.host.steps.crashed = true;
  await first.host.close();
  await expectCheapLookups(await openTestNode({ world: first.world, ...options }), reads);
});

test('finding the start of the time range reads one batch of a queue, or none from time 0', async () => {
  const node = await openTestNode();
  await fill(node, 2000);
  await find(node, 'none');
  const read = vi.spyOn(shardOf(node).log.open.writer, 'read');
  await find(node, 'none');
  expect(read).not.toHaveBeenCalled();
  await find(node, 'none', { from: 1 });
  expect(read.mock.settledResults.map(({ value }) => value.next)).toEqual([50]);
});

test('the index follows retention, and is deleted with its topic', async () => {
  const meta = new MemoryMeta();
  const node = await openTestNode({ meta, instance: 'rocketmq' });
  await fill(node);
  await indexed(meta);
  await shardOf(node).trim(8999);
  expect([await find(node, 'k0'), await find(node, 'old')]).toEqual([[], [8999]]);
  await shardOf(node).trim(COUNT - 10);
  await node.send(1);
  await eventually(async () => (await headsIn(meta))[0].runs).toEqual([]);
  await node.model.deleteTopic(node.caller, 't');
  await node.close();
  await modelOn({ storage: node.storage, node: { id: 1 }, meta, instance: 'rocketmq' });
  await eventually(() => headsIn(meta)).toEqual([]);
});

test('any node uses the index, also after a failover, and scans if the owner has none', async () => {
  const [cluster, links, meta] = [new Nodes(), new LocalNodes(systemClock), new MemoryMeta()];
  onTestFinished(() => cluster.close());
  const all = [];
  for (const id of [1, 2, 3]) {
    const [{ storage }, life] = [await cluster.start(id), { crashed: false }];
    const context = { storage, node: { id }, nodes: links.of(id), meta, instance: 'rocketmq' };
    all.push({ id, life, ...(await modelOn(context, life)) });
  }
  await all[0].model.setTopic(all[0].caller, 't', 1);
  await eventually(() => all.every(({ storage }) => storage.topic('t') && storage.placement.nodes().length === 3)).toBe(
    true,
  );
  const owner = all.find(({ id }) => id === shardOf(all[0]).owner);
  const others = all.filter((node) => node !== owner);
  await fill(others[0]);
  await indexed(meta);
  const reads = countReads(shardOf(owner));
  owner.life.crashed = true;
  links.stop(owner.id);
  await cluster.kill(owner.id);
  const hasMoved = ({ storage }) =>
    [...storage.topics()].every((topic) => storage.shards(topic).every((shard) => shard.owner !== owner.id));
  await eventually(() => others.every(hasMoved)).toBe(true);
  const next = others.find(({ id }) => id === shardOf(others[0]).owner);
  const asking = others.find((node) => node !== next);
  await expectCheapLookups(asking, reads);
  // like release 0.1.1, the owner now serves its shard but no index
  await next.close();
  expect(await find(asking, `k${COUNT - 1}`, { max: 1 })).toEqual([COUNT - 1]);
  expect(await find(asking, 'id-9', { by: 'id' })).toEqual([9]);
});

test('every key and id that a consumer sees is found, whoever wrote the record', async () => {
  const node = await openTestNode();
  await fill(node, 50);
  await node.send(50, { messageGroup: 'group', keys: ['grouped'] });
  const header = (name, value) => ({ key: `robust.rocketmq.${name}`, value: value && Buffer.from(value) });
  const records = [
    ['  clé twice twice ', []],
    [`${' '.repeat(40_000)}oversized`, []],
    ['binary', [header('keys', [0xff]), header('id', 'valid'), header('id', [0xff])]],
    ['null', [header('keys', null), header('id', 'not an id')]],
  ].map(([key, headers], n) => ({
    timestamp: Date.now(),
    key: Buffer.from(key),
    value: Buffer.from(`${51 + n}`),
    headers,
  }));
  await shardOf(node).append([encodeBatch(records)]);
  const { messages } = await node.pull({ offset: 50 });
  expect(messages).toHaveLength(5);
  for (const { id, keys, offset } of messages) {
    expect(await find(node, id, { by: 'id' })).toEqual([offset]);
    for (const key of keys) expect(await find(node, key)).toEqual([offset]);
  }
});

test('a full result has the newest messages of all queues', async () => {
  const node = await openTestNode();
  await node.model.setTopic(node.caller, 't', 4);
  for (let n = 0; n < 40; n++) {
    const record = { timestamp: n, key: Buffer.from('k'), value: Buffer.from(`${n}`) };
    await shardOf(node, Math.floor(n / 10)).append([encodeBatch([record])]);
  }
  expect(await find(node, 'k')).toEqual([39, 38, 37]);
});

test('a lookup that runs out of time is refused instead of finding nothing', async () => {
  let skippedMs = 0;
  const clock = {
    monotonic: () => systemClock.monotonic() + skippedMs,
    wall: () => systemClock.wall(),
    timer: (ms, run) => systemClock.timer(ms, run),
  };
  const node = await openTestNode({ clock });
  await fill(node, 50);
  const found = find(node, 'k0');
  skippedMs = 5000;
  await expectRefusal(found, 'BUSY');
});
