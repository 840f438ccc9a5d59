import { encodeBatch } from '@robustmq/core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';
import { batch, readAll } from '../storage/harness.ts';
import { Nodes, openEngine } from './nodes.ts';

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

/** Polls long enough for a busy machine. */
function eventually(probe) {
  return expect.poll(probe, { timeout: 20_000 });
}

async function startTwoNodes() {
  const [one, other] = [await nodes.start(1), await nodes.start(2)];
  await eventually(() => one.storage.placement.nodes().length).toBe(2);
  return [one.storage, other.storage];
}

const owners = (storage, topic) =>
  Array.from({ length: topic.shards }, (_, index) => storage.ownerOf(topic, index).node).toSorted();

describe('Operating a cluster', () => {
  it('a drained node gives up all movable shards, gets no new ones, and is no longer draining after a restart', async () => {
    const [one, other] = await startTwoNodes();
    const topic = await one.createTopic('t', { overrides: { shards: 8 } });
    await eventually(() => owners(one, topic)).toEqual([1, 1, 1, 1, 2, 2, 2, 2]);
    await other.cluster.drain(2);
    await eventually(() => new Set(owners(one, topic))).toEqual(new Set([1]));
    const later = await one.createTopic('later', { overrides: { shards: 4 } });
    await eventually(() => owners(one, later)).toEqual([1, 1, 1, 1]);
    const stateOf = async (id) => (await one.cluster.status()).nodes.find((node) => node.id === id)?.state;
    await eventually(() => stateOf(2)).toBe('draining');
    await nodes.stop(2);
    await nodes.start(2);
    await eventually(() => stateOf(2)).toBe('up');
  });

  it('internal topics on a local disk move to a shared engine once one is available', async () => {
    const before = await nodes.start(1, { without: 'bucket', defaults: { engine: 'disk' } });
    const kept = encodeBatch([{ timestamp: 1, key: Buffer.from('k'), value: Buffer.from('kept') }]);
    await before.storage.shard(await before.storage.internalTopic('__sessions'), 3).append([kept]);
    await nodes.stop(1);
    const { storage } = await nodes.start(1);
    const topic = await storage.internalTopic('__sessions');
    expect(topic.settings.engine).toBe('bucket');
    const shard = storage.shard(topic, 3);
    await eventually(async () => (await shard.segments()).map(({ instance }) => instance)).toEqual(['bucket']);
    expect(await readAll(shard)).toEqual(['0:kept']);
  });

  it('a topic cannot use an engine until all nodes have it', async () => {
    await nodes.start(2, { without: 'disk' });
    const { storage } = await nodes.start(1);
    await storage.createTopic('old');
    const refused = { code: 'ENGINE_UNKNOWN', message: expect.stringContaining('node 2') };
    for (const overrides of [{ engine: 'disk' }, { archive: { to: 'disk' } }]) {
      await expect(storage.createTopic('t', { overrides })).rejects.toMatchObject(refused);
      await expect(storage.alterTopic('old', overrides)).rejects.toMatchObject(refused);
    }
    await nodes.stop(2);
    await nodes.start(2);
    await eventually(() => storage.createTopic('t', { overrides: { engine: 'disk' } })).toMatchObject({ name: 't' });
  });

  it('a node whose replica is full gives up its shards, and takes some back when it has space', async () => {
    const replicated = durableMemoryEngine({ durability: 'quorum', placement: 'cluster' });
    let report = (_health) => {};
    const open = (ctx) => {
      report = ctx.health;
      return replicated.open(ctx);
    };
    const { storage } = await nodes.start(1);
    await nodes.start(2, { more: [['copies', await openEngine({ ...replicated, name: 'copies', open }, nodes.meta)]] });
    await eventually(() => storage.placement.nodes().length).toBe(2);
    const topic = await storage.createTopic('t', { overrides: { shards: 20 } });
    await eventually(() => new Set(owners(storage, topic)).size).toBe(2);
    report({ status: 'full', detail: 'no space' });
    await eventually(() => new Set(owners(storage, topic))).toEqual(new Set([1]));
    report({ status: 'ok', detail: '' });
    await eventually(() => storage.cluster.balance()).toBe(10);
  });

  it('shards are rebalanced on request', async () => {
    const one = await nodes.start(1);
    const topic = await one.storage.createTopic('t', { overrides: { shards: 20 } });
    await nodes.start(2);
    await eventually(() => one.storage.placement.nodes().length).toBe(2);
    expect(await one.storage.cluster.balance()).toBe(10);
    await eventually(() => owners(one.storage, topic).filter((node) => node === 2).length).toBe(10);
    expect(await one.storage.cluster.balance()).toBe(0);
  });

  it('a node with the only copy of records can be drained only by force; after its removal the shards are served again', async () => {
    const [one, other] = await startTwoNodes();
    const topic = await one.createTopic('t', { overrides: { shards: 2, engine: 'disk' } });
    await eventually(() => owners(one, topic)).toEqual([1, 2]);
    const index = one.ownerOf(topic, 0).node === 2 ? 0 : 1;
    await other.ownShard(topic, index).append([batch(['a', 'b'])]);
    await expect(one.cluster.drain(2)).rejects.toMatchObject({ code: 'ONLY_COPY' });
    await one.cluster.drain(2, { force: true });
    await expect(one.cluster.remove(2)).rejects.toThrow('node 2 is up');
    await nodes.stop(2);

    await eventually(async () => (await one.cluster.status()).waiting).toEqual([
      { node: 2, topic: 't', shards: [index] },
    ]);
    expect(one.ownerOf(topic, index).unavailable).toMatchObject({ code: 'NODE_DOWN' });
    expect((await one.cluster.status()).onlyCopies).toMatchObject([{ node: 2, topic: 't', shards: [index] }]);

    await expect(one.cluster.remove(2)).rejects.toMatchObject({
      code: 'DATA_AT_RISK',
      message: expect.stringContaining(`t (shard ${index})`),
    });
    await one.cluster.remove(2, { acceptDataLoss: true });
    await eventually(() => owners(one, topic)).toEqual([1, 1]);
    const { base } = await one.ownShard(topic, index).append([batch(['c'])]);
    expect(base).toBeGreaterThanOrEqual(2);
    expect(await readAll(one.ownShard(topic, index))).toEqual([`${base}:c`]);
    await expect(nodes.start(2)).rejects.toThrow('was removed');
  });
});
