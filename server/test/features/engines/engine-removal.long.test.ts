import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { errorOf, instancesOf, run, withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, urlOf } from '../../support/node-fixture.ts';
import { append } from '../snapshots/site.ts';

const POLL = { timeout: 120_000 };
const template = (store) => `engineTemplates.s3=${JSON.stringify({ ...connectionTo(store), patienceMs: 0 })}`;
const dataIn = (store) => store.objects().filter((key) => /\/(seg|log)\//.test(key));
const hasSegments = async (meta) => (await meta.list({ prefix: 'chain/', limit: 1 })).entries.length > 0;

/** Leaves objects of a deleted topic in the store: only the node that wrote an object deletes it, hours later. */
function withDeletedTopic(body) {
  const meta = new MemoryMeta();
  return withStore((store) =>
    withNodes(meta, async ({ start }) => {
      // MQTT would create its internal topics on the instance
      const startNode = (id) => start(id, template(store), 'brokers.mqtt.enabled=false');
      const nodes = [await startNode(1), await startNode(2)];
      await expect.poll(() => errorOf(nodes[0], 'engines add cold --use s3 --set bucket=archive'), POLL).toBe('');
      await run(nodes[0], 'topic create orders --engine cold --shards 4');
      for (let shard = 0; shard < 4; shard++) await run(nodes[0], `pub orders one --shard ${shard}`);
      await run(nodes[0], 'topic delete orders');
      await expect.poll(() => hasSegments(meta), POLL).toBe(false);
      expect(dataIn(store)).not.toEqual([]);
      await body({ store, nodes, start: startNode, startBare: (id) => start(id, 'brokers.mqtt.enabled=false') });
    }),
  );
}

/** Deletes a topic while the store refuses requests, so that the manifest keeps listing its segment. */
function withListedSegment(body) {
  return withStore((store) =>
    withNodes(undefined, async ({ start }) => {
      const node = await start(1, template(store), 'storage.manifestIntervalMs=50', 'storage.maintenanceIntervalMs=50');
      await run(node, 'engines add cold --use s3 --set bucket=archive');
      await command('topic create orders --segment-time 1s --archive-to cold --archive-after 1ms'.split(' '), { node });
      await run(node, 'pub orders one');
      await expect.poll(() => run(node, 'archive status'), POLL).toMatch(/Manifest of cold: [^,;]*; 1 segment/);
      const [, bytes] = /^orders +cold .* (\d+) +0\.00$/m.exec(await run(node, 'cost'));
      store.keys.clear();
      await run(node, 'topic delete orders');
      await body({ store, node, bytes });
    }),
  );
}

test('a removal waits for the segments of a deleted topic that a manifest lists', () =>
  withListedSegment(async ({ store, node }) => {
    const response = await fetch(`${urlOf(node)}/api/v1/added-engines/cold`, { method: 'DELETE' });
    expect(await response.json()).toMatchObject({
      code: 'ENGINE_NOT_EMPTY',
      message: 'cold still has 1 segment to delete',
    });
    store.keys.add('first');
    await run(node, 'engines remove cold');
    expect(dataIn(store)).toEqual([]);
  }));

test('--keep-objects gives up the segments of a deleted topic that a manifest lists', () =>
  withListedSegment(async ({ node }) => {
    await run(node, 'engines remove cold --keep-objects');
    expect(instancesOf(node)).not.toContain('cold');
  }));

test('cost counts the segments of a deleted topic that a manifest lists', () =>
  withListedSegment(async ({ node, bytes }) => {
    expect(await run(node, 'cost')).toMatch(new RegExp(`cold +not erased yet +${bytes} `));
  }));

test('removing an instance first deletes the objects that other nodes have written', () =>
  withDeletedTopic(async ({ store, nodes }) => {
    await run(nodes[0], 'engines remove cold');
    expect(dataIn(store)).toEqual([]);
  }));

test('a removal that cannot delete says what is left, keeps the instance, and can be repeated after a restart', () =>
  withDeletedTopic(async ({ store, nodes, start }) => {
    store.keys.clear();
    const { code, out, error } = await command(['engines', 'remove', 'cold'], { node: nodes[0] });
    expect(code).not.toBe(0);
    expect(out).toMatch(/^cold still has \d+ objects? to delete\.\n$/);
    expect(error).toMatch(/ENGINE_NOT_EMPTY.*--keep-objects/s);
    expect(instancesOf(nodes[1])).toContain('cold');
    store.keys.add('first');
    await nodes[1].stop();
    await start(2);
    await expect.poll(() => errorOf(nodes[0], 'engines remove cold'), POLL).toBe('');
    expect(dataIn(store)).toEqual([]);
  }));

test('--keep-objects removes an instance whose store is gone', () =>
  withDeletedTopic(async ({ store, nodes }) => {
    store.keys.clear();
    await run(nodes[0], 'engines remove cold --keep-objects');
    expect(instancesOf(nodes[1])).not.toContain('cold');
  }));

test('a node that could not open the instance does not remove it while objects are left', () =>
  withDeletedTopic(async ({ store, nodes, startBare }) => {
    // so that the objects stay
    store.keys.clear();
    await nodes[1].stop();
    const bare = await startBare(2);
    await expect.poll(() => errorOf(bare, 'engines remove cold'), POLL).toMatch(/objects to delete.*could not open it/);
    await run(bare, 'engines remove cold --keep-objects');
    expect(instancesOf(nodes[0])).not.toContain('cold');
  }));

test('cost counts deleted records while they share an object', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start }) => {
      const cold = { ...connectionTo(store), bucket: 'archive', idleFlushMs: 100, flushIntervalMs: 100 };
      const node = await start(1, `engines.cold=${JSON.stringify(cold)}`);
      const topics = ['audit', 'visits'];
      for (const topic of topics) await run(node, `topic create ${topic} --engine cold`);
      // once the segments are open, simultaneous appends share a write-ahead object
      for (const value of ['one', 'two']) await Promise.all(topics.map((topic) => append(node, topic, [value])));
      expect(await run(node, 'cost')).not.toMatch(/deleted/);
      await run(node, 'topic delete visits');
      await expect.poll(() => run(node, 'cost'), POLL).toMatch(/^\(deleted records\) +cold +not erased yet +\d+ /m);
      const { engines } = await (await fetch(`${urlOf(node)}/api/v1/engines?stored`)).json();
      expect(engines.find(({ instance }) => instance === 'cold').deletedBytes).toBeGreaterThan(0);
    }),
  ));
