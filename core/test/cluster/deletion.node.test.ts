import { systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { batch, readAll, shardOf } from '../storage/harness.ts';
import { Nodes, openEngine } from './nodes.ts';

const POLL_OPTIONS = { timeout: 20_000 };

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

it('a node that joins with a shorter retention deletes nothing, even of shards that it takes over', async () => {
  const one = await nodes.start(1);
  await (await shardOf(one.storage, 'kept')).append([batch(['a', 'b'])]);
  const retention = { ms: 100, bytes: -1 };
  const { storage } = await nodes.start(2, { defaults: { retention } });
  await nodes.stop(1);
  const kept = await shardOf(storage, 'kept');
  await expect.poll(() => readAll(kept), POLL_OPTIONS).toEqual(['0:a', '1:b']);

  // once a newer record has expired, retention must have run
  const brief = storage.shard(await storage.createTopic('brief', { overrides: { retention } }), 0);
  await brief.append([batch(['c'])]);
  await expect.poll(async () => (await brief.offsets()).logStart, POLL_OPTIONS).toBe(1);
  expect(await readAll(kept)).toEqual(['0:a', '1:b']);
});

it('deleting a topic on one node frees disk space on another', async () => {
  await initCluster(nodes.meta, { id: 'test', founder: 1, random: systemRandom });
  const diskOf = (node) => openEngine({ ...durableMemoryEngine(), name: 'hot' }, nodes.meta, { node });
  const disk = await diskOf(1);
  const one = await nodes.start(1, { more: [['hot', disk]] });
  const topic = await one.storage.createTopic('t', { overrides: { engine: 'hot' } });
  await one.storage.shard(topic, 0).append([batch(['x'])]);
  const two = await nodes.start(2, { more: [['hot', await diskOf(2)]] });
  const segments = () => disk.engine.list({ prefix: '', limit: 9 });
  expect(await segments()).toHaveLength(1);
  await two.storage.deleteTopic('t');
  await expect.poll(segments, POLL_OPTIONS).toEqual([]);
});

it('a local copy of an archived segment counts as stored while it is kept', async () => {
  const { storage } = await nodes.start(1);
  const archive = { to: 'bucket', after: 1, keepLocal: 3_600_000 };
  const topic = await storage.createTopic('t', { overrides: { engine: 'disk', segment: { ms: 100 }, archive } });
  await storage.shard(topic, 0).append([batch(['x'])]);
  const bytesOn = async (name) =>
    (await storage.placement.stored([topic])).find(({ instance }) => instance === name).shards[0]?.bytes;
  await expect.poll(() => bytesOn('bucket'), POLL_OPTIONS).toBeGreaterThan(0);
  expect(await bytesOn('disk')).toBe(await bytesOn('bucket'));
});
