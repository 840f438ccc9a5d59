import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeBatch, silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test } from 'vitest';
import { command, configIn, urlOf } from '../../support/node-fixture.ts';

/** Starts one journal node for each entry, with a topic `t` of which each owns a shard. */
async function startCluster(zones: readonly string[]) {
  const folder = await mkdtemp(join(tmpdir(), 'zone-traffic-'));
  const meta = new MemoryMeta();
  const nodes = [];
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  });
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  // with a quorum of all replicas, every copy has been sent when an append returns
  const sets = ['engines.journal={use: journal, quorum: 3}', 'node.failureTimeoutMs=1m', 'storage.internalShards=1'];
  for (const [at, zone] of zones.entries()) {
    const own = [`node.id=${at + 1}`, `data=./${at}`, ...(zone === '' ? [] : [`node.zone=${zone}`])];
    nodes.push(
      await startNode(await configIn(folder, [...own, ...sets]), { logger: silentLogger, wrapMeta: () => meta }),
    );
  }
  const [node] = nodes;
  await expect.poll(() => nodes.every(({ storage }) => storage.placement.nodes().length === zones.length)).toBe(true);
  const topic = await node.storage.createTopic('t', { overrides: { engine: 'journal', shards: 30 } });
  const findOwned = () =>
    nodes.map(
      ({ storage }, at) =>
        storage.topic('t') && storage.shards(topic).find((_, index) => storage.ownerOf(topic, index).node === at + 1),
    );
  await expect.poll(() => findOwned().every(Boolean)).toBe(true);
  const get = async (path: string) => (await fetch(`${urlOf(node)}/api/v1/${path}`)).json();
  return { node, owned: findOwned(), get };
}

const batch = () => encodeBatch([{ key: null, value: Buffer.alloc(256 * 1024), timestamp: 1 }]);

test.each(['abc', 'aab'])(
  'the forecast of replication is within a tenth of the counter, in the zones %s',
  async (zones) => {
    const { node, owned, get } = await startCluster([...zones]);
    for (let i = 0; i < 20; i++) await Promise.all(owned.map((shard) => shard.append([batch()])));
    const written = 20 * owned.length * batch().length;
    const { traffic } = await get('usage?traffic');
    const forecastOf = async (name: string) =>
      (await get(`topics/${name}/cost?load=${written}`)).forecast.current.tiers[0].forecast;
    const forecast = await forecastOf('t');
    expect(Math.abs(forecast.crossZoneBytesPerSecond / traffic.crossZoneBytes - 1)).toBeLessThan(0.1);
    expect(traffic.cost).toBe((traffic.crossZoneBytes / 2 ** 30) * 0.02);
    expect((await command(['cost'], { node })).out).toMatch(/sent 0\.0\d GiB between zones .* a month at that rate/);
    expect((await command(['cost', 't', '--load', '1MB/s'], { node })).out).toMatch(
      /for replication between zones.*assumed/s,
    );

    // a single shard has as many replicas
    await node.storage.createTopic('single', { overrides: { engine: 'journal', shards: 1 } });
    expect(await forecastOf('single')).toEqual(forecast);
  },
);

test('traffic within a zone is free, and that of a node without a zone is reported as not priced', async () => {
  const { node, owned, get } = await startCluster(['a', 'a', '']);
  await owned[0].append([batch()]);
  const { traffic } = await get('usage?traffic');
  expect(traffic).toMatchObject({ crossZoneBytes: 0, perMonth: 0 });
  expect(traffic.unknownZoneBytes).toBeGreaterThan(batch().length);
  expect((await command(['cost'], { node })).out).toContain('is not priced: set node.zone');
});
