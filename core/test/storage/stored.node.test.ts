import { afterEach, expect, it, vi } from 'vitest';
import { batch, openMemoryInstance, openNode, shardOf } from './harness.ts';

const nodes = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

const sizes = (stored) =>
  Object.fromEntries(
    stored.map(({ instance, shards }) => [
      instance,
      shards.map(({ topic, shard, bytes }) => [topic.name, shard, bytes]),
    ]),
  );

it.each([1, 30])(
  'stored bytes per engine are reported without opening shards, for one topic or many (%i)',
  async (count) => {
    const first = await openNode();
    nodes.push(first);
    const engines = new Map([...first.engines, ['other', await openMemoryInstance('other', first.meta)]]);
    const writer = await openNode({ meta: first.meta, engines });
    const shard = await shardOf(writer.storage, 't');
    const record = batch(['here']);
    await shard.append([record]);
    await writer.storage.alterTopic('t', { engine: 'other', shards: 2 });
    const more = batch(['and there']);
    await shard.append([more]);
    expect(sizes(await writer.storage.placement.stored([writer.storage.topic('t')]))).toEqual({
      memory: [['t', 0, record.length]],
      other: [
        ['t', 0, more.length],
        ['t', 1, 0],
      ],
    });
    await writer.storage.drain();
    await writer.close();

    const reader = await openNode({ meta: first.meta, engines });
    nodes.push(reader);
    const topics = [reader.storage.topic('t')];
    for (let i = 1; i < count; i++) topics.push(await reader.storage.createTopic(`t${i}`));
    const { memory, other } = sizes(await reader.storage.placement.stored(topics));
    expect([...memory, ...other].filter(([, , bytes]) => bytes > 0)).toEqual([
      ['t', 0, record.length],
      ['t', 0, more.length],
    ]);
  },
);

it('the bytes of own shards are read from Meta once, and from memory while a shard is open', async () => {
  const writer = await openNode();
  nodes.push(writer);
  const record = batch(['here']);
  await (await shardOf(writer.storage, 't')).append([record]);
  await writer.storage.drain();
  await writer.storage.close();

  const { storage, meta, close } = await openNode({ meta: writer.meta, engines: writer.engines });
  nodes.push({ close });
  expect(sizes(await storage.placement.storedOnOwnShards())).toEqual({ memory: [['t', 0, record.length]] });
  const list = vi.spyOn(meta, 'list');
  expect(sizes(await storage.placement.storedOnOwnShards())).toEqual({ memory: [['t', 0, record.length]] });
  expect(list).not.toHaveBeenCalled();
  await (await shardOf(storage, 't')).append([record]);
  expect(sizes(await storage.placement.storedOnOwnShards())).toEqual({ memory: [['t', 0, 2 * record.length]] });
});
