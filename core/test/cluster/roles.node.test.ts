import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { registeredNodes } from '../../src/membership/cluster.ts';
import { batch } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

const POLL_OPTIONS = { timeout: 20_000 };

async function ownersOf(storage, name, shards) {
  const topic = await storage.createTopic(name, { overrides: { shards } });
  const sum = (all) => all.reduce((count, one) => count + one.shards, 0);
  await expect
    .poll(async () => sum((await storage.cluster.status()).nodes), POLL_OPTIONS)
    .toBe(sum([...storage.topics()]));
  return Array.from({ length: shards }, (_, index) => storage.ownerOf(topic, index).node);
}

it('a cluster that is larger than maxNodes serves, with a warning', async () => {
  const { storage } = await nodes.start(1, { maxNodes: 1 });
  const codes = () => storage.status().warnings.map(({ code }) => code);
  expect(codes()).not.toContain('TOO_MANY_NODES');
  await nodes.start(2, { maxNodes: 1 });
  await expect.poll(codes, POLL_OPTIONS).toContain('TOO_MANY_NODES');
  expect(storage.status().ready).toBe(true);
});

it("the highest count applies if the nodes' MQTT mappings disagree about a topic's shards", async () => {
  const { storage } = await nodes.start(1);
  await storage.announce([], new Map([['sensors', 2]]));
  const other = await nodes.start(2);
  await other.storage.announce([], new Map(Object.entries({ sensors: 6, other: 0 })));
  await expect.poll(() => storage.mappedShards('other'), POLL_OPTIONS).toBe(0);
  expect([storage.mappedShards('sensors'), storage.mappedShards('unmapped')]).toEqual([6, undefined]);
});

describe('Roles and zones', () => {
  it('are listed for every node, including stopped ones', async () => {
    const { storage } = await nodes.start(1);
    await nodes.start(2, { traits: { roles: ['journal'], zone: 'b' } });
    await nodes.stop(2);
    await storage.cluster.drain(1, { force: true });
    expect(await registeredNodes(nodes.meta)).toEqual([
      { id: 1, isUp: true, isDraining: true },
      { id: 2, isUp: false, isDraining: false, roles: ['journal'], zone: 'b' },
    ]);
  });

  it('only brokers own shards, and a cluster without a broker warns', async () => {
    const { storage } = await nodes.start(1, { traits: { roles: ['meta'] } });
    await expect.poll(() => storage.status().warnings, POLL_OPTIONS).toMatchObject([{ code: 'ROLE_MISSING' }]);
    await nodes.start(3, { traits: { roles: ['meta'] } });
    await expect.poll(() => storage.placement.nodes(), POLL_OPTIONS).toHaveLength(2);
    expect(storage.status().warnings).toMatchObject([{ code: 'ROLE_MISSING' }]);
    await nodes.start(2, { traits: { roles: ['broker'] } });
    expect(new Set(await ownersOf(storage, 't', 20))).toEqual(new Set([2]));
    expect(storage.status().warnings).toMatchObject([{ code: 'NO_REDUNDANCY' }]);
    expect(await storage.cluster.balance()).toBe(0);
    await expect(storage.moveShard(storage.topic('t'), 0, 1)).rejects.toThrow(/as a broker/);
  });

  it('a node cannot drop the broker role while its disk has the only copy of records', async () => {
    const { storage } = await nodes.start(1, { defaults: { engine: 'disk' } });
    await ownersOf(storage, 'kept', 1);
    await storage.shard(storage.topic('kept'), 0).append([batch(['a'])]);
    await nodes.stop(1);
    await expect(nodes.start(1, { traits: { roles: ['meta'] } })).rejects.toThrow(
      /has the only copy of records of kept/,
    );
  });

  it('the shards of a topic go to different zones, as long as that overloads no node', async () => {
    const zones = { 1: 'a', 2: 'a', 3: 'a', 4: 'b' };
    const { storage } = await nodes.start(1, { traits: { zone: 'a' } });
    for (const id of [2, 3, 4]) await nodes.start(id, { traits: { zone: zones[id] } });
    await expect.poll(() => storage.placement.nodes().length, POLL_OPTIONS).toBe(4);
    for (const name of ['x', 'y', 'z'])
      expect((await ownersOf(storage, name, 2)).map((node) => zones[node]).sort()).toEqual(['a', 'b']);
    await ownersOf(storage, 'wide', 100);
    const counts = (await storage.cluster.status()).nodes.map(({ shards }) => shards);
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(4);
    expect(await storage.cluster.balance()).toBe(0);
  });
});

describe('Each zone gets its share of a topic', () => {
  const start = (id: number) => nodes.start(id, { traits: { zone: `zone-${id}` } });

  it('even if its node has many more shards, and balancing keeps it so', async () => {
    const { storage } = await start(1);
    const pinned = await storage.createTopic('pinned', { overrides: { shards: 20, engine: 'disk' } });
    await ownersOf(storage, 'single', 1);
    await Promise.all(storage.shards(pinned).map((shard) => shard.append([batch(['a'])])));
    for (const id of [2, 3]) await start(id);
    await expect.poll(() => storage.placement.nodes().length, POLL_OPTIONS).toBe(3);
    expect((await ownersOf(storage, 't', 6)).sort()).toEqual([1, 1, 2, 2, 3, 3]);
    // only the topic with one shard moves
    expect(await storage.cluster.balance()).toBe(1);
  });

  it('when it joins later, although no node is overloaded', async () => {
    const { storage } = await start(1);
    await start(2);
    await expect.poll(() => storage.placement.nodes().length, POLL_OPTIONS).toBe(2);
    await ownersOf(storage, 't', 6);
    await start(3);
    await expect.poll(() => storage.placement.nodes().length, POLL_OPTIONS).toBe(3);
    expect(await storage.cluster.balance()).toBe(2);
    const owners = () => Array.from({ length: 6 }, (_, index) => storage.ownerOf(storage.topic('t'), index).node);
    await expect.poll(() => owners().sort(), POLL_OPTIONS).toEqual([1, 1, 2, 2, 3, 3]);
    expect(await storage.cluster.balance()).toBe(0);
  });
});
