import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, configIn, inFolder, withNode } from '../../support/node-fixture.ts';

const FAST = ['storage.maintenanceIntervalMs=20', 'storage.manifestIntervalMs=20'];

const cold = (store, { key = 'first', ...settings } = {}) =>
  `engines.cold=${JSON.stringify({ ...connectionTo(store, key), bucket: 'archive', ...settings })}`;
const reload = async (node, folder, ...sets) => node.reload(await configIn(folder, [...FAST, ...sets]));
const instancesOf = (node) => node.status().engines.map(({ instance }) => instance);
const read = async (node, topic, count) =>
  (await command(['sub', topic, '--from', 'start', '--count', `${count}`], { node })).out;

test('a reload opens a new instance, which rules of the same file can archive to, with manifests', () =>
  withStore((store) =>
    withNode({ sets: FAST }, async (node, folder) => {
      const rule = 'topics=[{ match: "a*", archive: { to: cold, after: 1ms, keepLocal: 0 }, segment: { ms: 1 } }]';
      expect(await reload(node, folder, cold(store), rule)).toEqual([]);
      const archived = async () =>
        (await command(['archive', 'cat', 'audit', '--set', cold(store)], { cwd: folder })).out;
      // the second record reaches a manifest only if the watch of the chains has started
      for (const value of ['one', 'two']) {
        await command(['pub', 'audit', value], { node });
        await expect.poll(archived).toContain(value);
      }
      expect(await read(node, 'audit', 2)).toBe('one\ntwo\n');
      expect(store.objects().filter((key) => key.includes('probes/'))).toEqual([]);
    }),
  ));

test('a reload with a wrong bucket or wrong credentials names the cause and changes nothing', () =>
  withStore((store) =>
    withNode({ sets: FAST }, async (node, folder) => {
      const others = ['engines.extra.use=memory', 'defaults.shards=7'];
      await expect(reload(node, folder, ...others, cold(store, { bucket: 'typo' }))).rejects.toThrow(
        /cold: .*NoSuchBucket/,
      );
      await expect(reload(node, folder, ...others, cold(store, { key: 'typo' }))).rejects.toThrow(/InvalidAccessKeyId/);
      expect(instancesOf(node)).toEqual(['local', 'memory']);
      expect(node.storage.topicDefaults.settings.shards).toBe(1);
      expect(store.objects()).toEqual([]);
    }),
  ));

test('a reload whose rules are refused opens no instance and rotates no key', () =>
  withStore((store) =>
    withNode({ sets: [...FAST, cold(store)] }, async (node, folder) => {
      await node.storage.createTopic('t', { overrides: { engine: 'cold' } });
      await node.storage.createTopic('kept');
      store.keys.add('second');
      const changes = [cold(store, { key: 'second' }), 'engines.extra.use=memory'];
      const risky = 'topics=[{ match: kept, engine: extra }]';
      await expect(reload(node, folder, ...changes, risky)).rejects.toMatchObject({ code: 'RULES_RISK_DATA' });
      expect(instancesOf(node).toSorted()).toEqual(['cold', 'local', 'memory']);
      store.keys.delete('second');
      expect(await command(['pub', 't', 'one'], { node })).toMatchObject({ code: 0 });
      store.keys.add('second');
      expect(await reload(node, folder, ...changes)).toEqual([]);
      expect(instancesOf(node)).toContain('extra');
    }),
  ));

test('a reload names every changed setting that it did not apply, until the change is undone', () =>
  withNode({ sets: FAST }, async (node, folder) => {
    const applied = ['log.level=debug', 'defaults.shards=2', 'autoCreateTopics=false', 'x-note=1'];
    const others = ['log.format=json', 'brokers.kafka.port=1', 'snapshots.dir=snapshots'];
    for (const sets of [[...applied, ...others], others])
      expect((await reload(node, folder, ...sets)).toSorted()).toEqual([
        'brokers.kafka.port',
        'log.format',
        expect.stringMatching(/^snapshots/),
      ]);
    expect(await reload(node, folder, ...applied)).toEqual([]);
  }));

test.each(['aws', 'minio'])(
  'a reload rotates the keys of an instance in use, unless the store refuses them (%s)',
  (client) =>
    withStore((store) =>
      withNode({ sets: [...FAST, cold(store, { client }), 'snapshots.engine=cold'] }, async (node, folder) => {
        const rotate = () => reload(node, folder, cold(store, { client, key: 'second' }), 'snapshots.engine=cold');
        await node.storage.createTopic('t', { overrides: { engine: 'cold' } });
        await expect(rotate()).rejects.toThrow(/InvalidAccessKeyId/);
        expect(await command(['pub', 't', 'one'], { node })).toMatchObject({ code: 0 });
        store.keys.add('second');
        expect(await rotate()).toEqual([]);
        store.keys.delete('first');
        expect(await command(['pub', 't', 'two'], { node })).toMatchObject({ code: 0 });
        expect(await read(node, 't', 2)).toBe('one\ntwo\n');
        expect(node.storage.topic('t').settings.engine).toBe('cold');
        expect(await command(['snapshot', 'create'], { node })).toMatchObject({ code: 0 });
      }),
    ),
);

test('other changes of an instance need a restart, and keys meant for another endpoint are not used', () =>
  withStore((store) =>
    withStore((other) =>
      withNode({ sets: [...FAST, cold(store)] }, async (node, folder) => {
        await node.storage.createTopic('t', { overrides: { engine: 'cold' } });
        expect(await reload(node, folder, cold(other, { key: 'second' }))).toEqual(['engines']);
        expect(await reload(node, folder)).toEqual(['engines']);
        expect(await reload(node, folder, cold(store), 'engines.more.use=journal')).toEqual(['engines']);
        expect(await command(['pub', 't', 'one'], { node })).toMatchObject({ code: 0 });
        expect([new Set(store.usedKeys()), other.usedKeys()]).toEqual([new Set(['first']), []]);
      }),
    ),
  ));

test('in a cluster, topics can use a new instance once every node has reloaded', () =>
  withStore((store) =>
    inFolder(async (folder) => {
      const meta = new MemoryMeta();
      await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
      const own = (id) => [`node.id=${id}`, `data=./${id}`, 'cluster.port=0'];
      const nodes = [];
      try {
        for (const id of [1, 2])
          nodes.push(
            await startNode(await configIn(folder, [...FAST, ...own(id)]), {
              logger: silentLogger,
              wrapMeta: () => meta,
            }),
          );
        const [one, two] = nodes;
        const create = async () => (await command(['topic', 'create', 't', '--engine', 'cold'], { node: one })).error;
        await reload(one, folder, ...own(1), cold(store));
        await expect.poll(create).toMatch(/"cold" on node 2\b/);
        await reload(two, folder, ...own(2), cold(store));
        await expect.poll(create).toBe('');
        await command(['pub', 't', 'one'], { node: one });
        await expect.poll(() => read(two, 't', 1)).toBe('one\n');
      } finally {
        for (const node of nodes) await node.stop();
      }
    }),
  ));
