import { systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { Bucket } from '../../../../engines/objects/test/support/bucket.ts';
import { HttpStore } from '../../../../engines/s3/test/support/http-store.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { command, inFolder, urlOf } from '../../support/node-fixture.ts';
import { recordsOf, Site, shardOf } from '../snapshots/site.ts';

const POLL_OPTIONS = { timeout: 30_000 };
const DAY_MS = 86_400_000;
/** The monthly price of a GB. */
const PRICES = { hot: 1000, warm: 100, cold: 10 };

/** Settings for the instances `hot`, `warm` and `cold`, which every node can reach. */
async function tierSettings(): Promise<string[]> {
  const http = await HttpStore.start({ bucket: new Bucket({ clock: systemClock, random: systemRandom }) });
  onTestFinished(() => http.close());
  const s3 = { use: 's3', bucket: 'bucket', endpoint: http.endpoint, accessKeyId: 'key', secretAccessKey: 'secret' };
  return [
    ...Object.entries(PRICES).map(
      ([name, perGbMonth]) => `engines.${name}=${JSON.stringify({ ...s3, prefix: name, prices: { perGbMonth } })}`,
    ),
    ...['storage.maintenanceIntervalMs=50', 'storage.manifestIntervalMs=50', 'storage.deleteGraceMs=0'],
  ];
}

async function get(url: string, path: string) {
  return (await fetch(`${url}/api/v1/${path}`)).json();
}

/** Creates the topic `t` with one record in each tier. @returns the expected bytes and cost of each tier */
async function fillTiers(url: string) {
  const run = async (...words) => expect(await command([...words, '--admin', url])).toMatchObject({ code: 0 });
  const segments = async () => (await get(url, 'topics/t')).shards[0].segments.filter(({ bytes }) => bytes > 0);
  const instances = async () => (await segments()).map(({ instance }) => instance);
  const schedule = (warm, cold) => ['--archive-after', `${warm}ms`, '--archive-tiers', `cold:${cold}ms`];
  await run('topic', 'create', 't', '--engine', 'hot', '--archive-to', 'warm', '--keep-local', '0', ...schedule(1, 2));
  const expected: string[] = [];
  for (const [tier, next] of [
    ['cold', schedule(1, DAY_MS)],
    ['warm', schedule(DAY_MS, 2 * DAY_MS)],
    ['hot', undefined],
  ]) {
    await run('pub', 't', tier.repeat(100 * expected.push(tier)));
    await expect.poll(instances, POLL_OPTIONS).toEqual(expected);
    if (next !== undefined) await run('topic', 'alter', 't', ...next);
  }
  return (await segments()).toReversed().map(({ instance, bytes }) => ({
    instance,
    bytes,
    perMonth: expect.closeTo((bytes * PRICES[instance]) / 2 ** 30, 7),
  }));
}

/** Checks the metrics, summed over these nodes, and then the cost and layout routes of each. */
async function expectCost(urls: readonly string[], tiers: readonly object[]): Promise<void> {
  const scraped = async () => {
    const text = (await Promise.all(urls.map(async (url) => (await fetch(`${url}/metrics`)).text()))).join('\n');
    const sum = (family, instance) =>
      [...text.matchAll(new RegExp(`^${family}\\{topic="t",instance="${instance}"\\} (.*)$`, 'gm'))].reduce(
        (total, [, value]) => total + Number(value),
        0,
      );
    return Object.keys(PRICES).map((instance) => ({
      instance,
      bytes: sum('robust_topic_stored_bytes', instance),
      perMonth: sum('robust_topic_storage_cost_per_month', instance),
    }));
  };
  await expect.poll(scraped, POLL_OPTIONS).toEqual(tiers);
  for (const url of urls)
    await expect.poll(async () => (await get(url, 'topics/t/cost')).stored, POLL_OPTIONS).toMatchObject(tiers);
  for (const url of urls)
    await expect.poll(async () => (await get(url, 'topics/t/layout')).tiers, POLL_OPTIONS).toMatchObject(tiers);
}

test('a topic in three tiers has the same cost after a restart, and is restored whole from a snapshot', async () => {
  const site = await Site.open([...(await tierSettings()), 'snapshots.dir=./snapshots']);
  const first = await site.start();
  const tiers = await fillTiers(urlOf(first));
  await expectCost([urlOf(first)], tiers);
  const records = await recordsOf(first, 't');
  expect(records).toHaveLength(3);
  const { settings } = first.storage.topic('t');
  await site.create(first, 'one');
  await first.stop();

  const restarted = await site.start();
  await expectCost([urlOf(restarted)], tiers);
  await restarted.stop();

  const restored = await site.restored('one');
  expect(await recordsOf(restored, 't')).toEqual(records);
  expect(restored.storage.topic('t').settings).toEqual(settings);
  const segments = (await shardOf(restored, 't').segments()).filter(({ isGap }) => !isGap);
  expect(segments.map(({ instance }) => instance)).toEqual(['cold', 'warm', 'hot']);
});

test('the cost by tier is the same after the owner of the shard is killed', () =>
  inFolder(async (folder) => {
    const nodes = new ClusterNodes({ folder, sets: await tierSettings() });
    const url = (id: number) => `http://127.0.0.1:${nodes.portsOf(id).admin}`;
    try {
      await nodes.begin();
      const tiers = await fillTiers(url(1));
      await expectCost(nodes.ids.map(url), tiers);
      const [{ owner }] = (await get(url(1), 'topics/t')).shards;
      await nodes.node(owner).kill();
      await expectCost(nodes.others(owner).map(url), tiers);
    } finally {
      await nodes.close();
    }
  }));
