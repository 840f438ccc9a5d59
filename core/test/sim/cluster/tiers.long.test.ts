import { noopMetrics } from '@robustmq/core';
import memoryEngine from '@robustmq/engine-memory';
import { expect, it } from 'vitest';
import { segmentCodec } from '../../../src/chain/chain.ts';
import { TierStores } from '../../archive/tier-stores.ts';
import { Load } from './load.ts';
import { SimCluster } from './sim-cluster.ts';

const ARCHIVE = { to: 'warm', after: 5000, keepLocal: 0, tiers: [{ to: 'cold', after: 40_000 }] };

it('records move through three tiers while each of three nodes fails', async () => {
  const cluster = new SimCluster(1);
  const stores = new TierStores();
  const context = { config: { limitBytes: 2 ** 29 }, instance: 'x', random: cluster.random, metrics: noopMetrics };
  const open = () => memoryEngine.open({ ...context, health: () => {} });
  const [warm, cold] = [await open(), await open()];
  const wrap = (name, definition) => stores.definition(name, definition);
  cluster.buckets.push({ name: 'warm', engine: warm, wrap }, { name: 'cold', engine: cold, wrap });
  const idsIn = async (engine) => (await engine.list({ prefix: '', limit: 1000 })).toSorted();
  const rows = async () =>
    (await cluster.meta.list({ prefix: 'chain/' })).entries.map(({ key, value }) => segmentCodec.decode(value, key));

  const violations = await cluster.run(async () => {
    await cluster.bootstrap(3);
    const load = new Load(cluster);
    await load.add('t', { shards: 3, segment: { bytes: 100_000 }, archive: ARCHIVE });
    for (const node of cluster.ids) {
      const isMoving = async () => (await rows()).some(({ movedTo }) => movedTo === 'cold');
      expect(await cluster.within(120_000, isMoving)).toBe(true);
      cluster.kill(node);
      await cluster.pause(20_000);
      await cluster.start(node);
      await cluster.pause(5000);
    }
    await load.finish();
    await cluster.pause(240_000);
    await load.finish();
    const stored = (await rows()).filter(({ bytes }) => bytes > 0);
    expect(new Set(stored.map(({ state, instance }) => `${state} ${instance}`))).toEqual(new Set(['SEALED cold']));
    const ids = stored.map(({ id }) => id).sort();
    expect(await idsIn(warm)).toEqual([]);
    expect(await idsIn(cold)).toEqual(ids);
    expect(
      stores
        .listed('cold')
        .map(({ id }) => id)
        .sort(),
    ).toEqual(ids);
  });
  expect([...violations, ...stores.violations]).toEqual([]);
}, 120_000);
