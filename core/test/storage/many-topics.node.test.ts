import { type StorageEngine, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { segmentIdPrefix } from '../../src/chain/chain.ts';
import { batch, type Node, openNode, shardOf } from './harness.ts';

const NAMES = Array.from({ length: 100 }, (_, at) => `topic-${at}`);
const HOUR_MS = 3_600_000;
const POLL_OPTIONS = { timeout: 20_000, interval: 5 };

let node: Node;
afterEach(() => node.close());

async function openNodeWithTopics(options: Parameters<typeof openNode>[0]): Promise<StorageEngine> {
  node = await openNode(options);
  for (const name of NAMES) await (await shardOf(node.storage, name)).append([batch(['x'])]);
  return node.engines.get('memory')?.engine ?? expect.unreachable();
}

/** Counts the rows that `meta.list` returns from now on. */
function rowsListed(meta: MemoryMeta): () => number {
  const list = vi.spyOn(meta, 'list');
  return () =>
    list.mock.settledResults.reduce((sum, one) => sum + (one.type === 'fulfilled' ? one.value.entries.length : 0), 0);
}

const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

it('a thousand shards that get their first record together share their commits', async () => {
  node = await openNode({ defaults: { shards: 1000 } });
  const shards = node.storage.shards(await node.storage.createTopic('wide'));
  const commit = vi.spyOn(node.meta, 'commit');
  await Promise.all(shards.map((shard) => shard.append([batch(['x'])])));
  await Promise.all(shards.map((shard) => shard.log.open.recorded));
  expect((await node.meta.list({ prefix: 'chain/' })).entries).toHaveLength(1000);
  expect(commit.mock.calls.length).toBeLessThan(100);
});

describe('With many topics', () => {
  it("a deletion reads only its own topic's rows, not those of earlier deletions", async () => {
    const meta = new MemoryMeta();
    const engine = await openNodeWithTopics({ meta, tuning: { maintenanceIntervalMs: HOUR_MS } });
    const listed = rowsListed(meta);
    for (const name of NAMES) await node.storage.deleteTopic(name).then(nextTick);
    await expect.poll(() => engine.list({ prefix: '', limit: 1 }), POLL_OPTIONS).toEqual([]);
    expect(listed()).toBeLessThan(5 * NAMES.length);
  });

  it("a settings change reads only its own topic's rows", async () => {
    const meta = new MemoryMeta();
    await openNodeWithTopics({ meta, tuning: { maintenanceIntervalMs: HOUR_MS } });
    const listed = rowsListed(meta);
    for (const name of NAMES) await node.storage.alterTopic(name, { retention: { ms: HOUR_MS } }).then(nextTick);
    expect(listed()).toBeGreaterThan(0);
    expect(listed()).toBeLessThan(5 * NAMES.length);
  });

  it("a few listings of a local engine find deleted topics' orphans, and other topics are untouched", async () => {
    let shift = 0;
    const clock = { ...systemClock, wall: () => systemClock.wall() + shift };
    const engine = await openNodeWithTopics({ clock, tuning: { maintenanceIntervalMs: 5, deleteGraceMs: HOUR_MS } });
    const [kept = '', ...prefixes] = NAMES.map((name) => segmentIdPrefix(node.storage.topic(name)?.id ?? ''));
    const deleting = async () => (await node.meta.list({ prefix: 'deleting/' })).entries;
    for (const name of NAMES.slice(1)) await node.storage.deleteTopic(name);
    const isEmptied = async () => (await deleting()).every(({ value }) => Buffer.from(value).includes('emptiedAt'));
    await expect.poll(isEmptied, POLL_OPTIONS).toBe(true);
    for (const prefix of prefixes.toSorted().filter((_, at) => at % 49 === 0))
      await engine.create(`${prefix}late`, { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) });
    const list = vi.spyOn(engine, 'list');
    shift = 2 * HOUR_MS;
    await expect.poll(deleting, POLL_OPTIONS).toEqual([]);
    expect(list.mock.calls.length).toBeLessThan(NAMES.length / 4);
    const left = await engine.list({ prefix: '', limit: 1000 });
    expect(new Set(left.map((id) => id.slice(0, kept.length)))).toEqual(new Set([kept]));
  });
});
