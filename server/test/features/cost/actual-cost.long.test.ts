import { encodeBatch, systemClock } from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import type { RunningNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { writeRateOf } from '../../../src/features/cost/write-rate.ts';
import { command, urlOf, withNode } from '../../support/node-fixture.ts';

/** A megabyte costs 1 a month on `local`, and 0.1 on `cheap`. */
const PRICES = [
  'engines.local={use: local-file, prices: {perGbMonth: 1073.741824}}',
  'engines.cheap={use: local-file, prices: {perGbMonth: 107.3741824}}',
];
const POLL_OPTIONS = { timeout: 20_000 };

const get = async (node: RunningNode, path: string) => (await fetch(`${urlOf(node)}/api/v1/${path}`)).json();

async function append(node: RunningNode, name: string, valueBytes: number): Promise<number> {
  const batch = encodeBatch([{ timestamp: 1, key: null, value: Buffer.alloc(valueBytes) }]);
  await node.storage.shard(node.storage.topic(name) ?? (await node.storage.createTopic(name)), 0).append([batch]);
  return batch.length;
}

async function seriesOf(node: RunningNode, family: string): Promise<Record<string, number>> {
  const text = await (await fetch(`${urlOf(node)}/metrics`)).text();
  const lines = text.matchAll(new RegExp(`^${family}\\{topic="(.*)",instance="(.*)"\\} (.*)$`, 'gm'));
  return Object.fromEntries([...lines].map(([, topic, instance, value]) => [`${topic} ${instance}`, Number(value)]));
}

test('the Admin API, the metrics, cost and topic describe show the same bytes and cost by tier', () =>
  withNode({ sets: [...PRICES, 'storage.maintenanceIntervalMs=20'] }, async (node) => {
    await node.storage.createTopic('t', { overrides: { archive: { to: 'cheap', after: 1, keepLocal: 3_600_000 } } });
    const bytes = await append(node, 't', 500_000);
    // the local copy is kept, so both tiers hold the record
    const stored = [
      { instance: 'local', bytes, perMonth: expect.closeTo(bytes / 1e6, 4) },
      { instance: 'cheap', bytes, perMonth: expect.closeTo(bytes / 1e7, 4), afterMs: 1 },
    ];
    await expect.poll(async () => (await get(node, 'topics/t/cost')).stored, POLL_OPTIONS).toEqual(stored);
    const cost = await get(node, 'topics/t/cost');
    expect(cost.perMonth).toBeCloseTo(0.55);
    expect(await seriesOf(node, 'robust_topic_stored_bytes')).toMatchObject({ 't local': bytes, 't cheap': bytes });
    expect(await seriesOf(node, 'robust_topic_storage_cost_per_month')).toMatchObject({
      't local': cost.stored[0].perMonth,
      't cheap': cost.stored[1].perMonth,
    });
    for (const words of [['cost'], ['cost', 't'], ['topic', 'describe', 't']]) {
      const { out } = await command(words, { node });
      expect(out).toMatch(
        new RegExp(`^t +local +engine +${bytes} +0\\.50\nt +cheap +after 1ms +${bytes} +0\\.05$`, 'm'),
      );
      expect(out).toContain('Storage costs $0.55 a month.');
    }
    expect(JSON.parse((await command(['topic', 'describe', 't', '--json'], { node })).out).cost).toEqual(cost);
    await node.storage.deleteTopic('t');
    expect(await seriesOf(node, 'robust_topic_stored_bytes')).not.toHaveProperty('t local');
  }));

test('cost lists every topic, and the metrics sum those beyond the 500 largest', () =>
  withNode({ sets: ['defaults.engine=memory'] }, async (node) => {
    const sizes = await Promise.all(Array.from({ length: 502 }, (_, i) => append(node, `t${i}`, 200 + i)));
    const series = Object.entries(await seriesOf(node, 'robust_topic_stored_bytes'));
    expect(series).toHaveLength(501);
    expect(series[0]).toEqual(['t501 memory', sizes[501]]);
    expect(series.at(-1)).toEqual([' memory', (sizes[0] ?? 0) + (sizes[1] ?? 0)]);
    const { topics } = JSON.parse((await command(['cost', '--json'], { node })).out);
    expect(topics.filter(({ name }: { name: string }) => name.startsWith('t'))).toHaveLength(502);
  }));

test('cost compares a topic with other settings, and changes nothing', () =>
  withNode({ sets: PRICES }, async (node) => {
    await append(node, 't', 10);
    const run = (...words: string[]) => command(['cost', 't', ...words], { node });
    const archive = ['--archive-to', 'cheap', '--archive-after', '1d'];
    expect(await run(...archive)).toMatchObject({ code: 2, error: expect.stringContaining('--load') });
    const load = ['--load', '100000B/s'];
    const { forecast } = JSON.parse((await run(...archive, ...load, '--json')).out);
    // six of seven days move to the cheaper disk, which also needs a write-ahead log of its own
    const logGb = forecast.current.tiers[0].forecast.storedBytes / 1e9 - 7 * 8.64;
    expect(forecast.savingPerMonth).toBeCloseTo(6 * 8.64 * 900 - logGb * 100);
    expect((await run(...archive, ...load)).out).toMatch(/^proposed +cheap +1d to 7d .*which saves \$46,6/ms);
    const upwards = await run('--engine', 'cheap', '--archive-to', 'local', ...load);
    expect(upwards.error).toMatch(/^warning: moving data to local after 10m costs \$[\d,.]+ a month more/);
    const capped = JSON.parse((await run('--retention-bytes', '8640000000', ...load, '--json')).out);
    expect(capped.forecast.proposed.tiers[0].toMs).toBe(86_400_000);
    expect(node.storage.topic('t')?.settings).toMatchObject({ engine: 'local', archive: { to: 'none' } });

    expect((await run('--archive-to', 'missing', ...load)).error).toContain('missing');
    for (const query of ['settings={', 'settings=1', 'settings={"shards":2}', 'load=-1'])
      expect(await get(node, `topics/t/cost?${query}`), query).toMatchObject({ code: 'REQUEST_INVALID' });
    expect(await get(node, 'topics/other/cost')).toMatchObject({ code: 'TOPIC_UNKNOWN' });
    for (const words of [['t', '--nodes', '3'], archive, [...load, '--admin', urlOf(node)]])
      expect(await command(['cost', ...words], { node })).toMatchObject({ code: 2 });
  }));

test("a topic's forecast has the rewrites of trimmed segments, as often as the node erases them", () => {
  const cold = ({ definition, ...engine }: ConfiguredEngine): ConfiguredEngine => {
    // a bill of 1 for each segment written in a week
    const forecast = (config, load) => ({
      ...definition.forecast(config, load),
      leastMs: 1,
      storagePerMonth: (load.bytesPerSecond * 7 * 86_400) / load.segmentBytes / load.topics,
    });
    return { ...engine, definition: { ...definition, forecast } };
  };
  const sets = ['storage.eraseWithinMs=7d'];
  return withNode({ sets, change: (config) => ({ ...config, engines: config.engines.map(cold) }) }, async (node) => {
    await node.storage.createTopic('t');
    const { out } = await command(['cost', 't', '--load', '1MiB/s'], { node });
    expect(out).toContain('adds up to $2.00 a month for rewrites on local');
  });
});

test('topic create and topic alter warn of a tier that costs more than it saves', () =>
  withNode({ sets: PRICES }, async (node) => {
    const run = (...words: string[]) => command(['topic', ...words], { node });
    const upwards = ['--engine', 'cheap', '--archive-to', 'local'];
    const warning = /^warning: at 1MiB\/s, moving data to local after 10m costs \$[\d,.]+ a month more .*\n$/;
    const warned = { code: 0, error: expect.stringMatching(warning) };
    expect(await run('create', 't', ...upwards, '--dry-run')).toMatchObject(warned);
    expect(await run('create', 't', ...upwards)).toMatchObject(warned);
    expect(await run('alter', 't', '--engine', 'local', '--archive-to', 'cheap')).toMatchObject({ code: 0, error: '' });
    expect(await run('alter', 't', ...upwards)).toMatchObject(warned);
  }));

test('concurrent requests run one forecast of an engine per turn of the event loop, and repeat none', () => {
  const turns: number[] = [];
  let turn = 0;
  const counted = ({ definition, ...engine }: ConfiguredEngine): ConfiguredEngine => {
    const forecast: typeof definition.forecast = (config, load) => {
      // only the forecast for a topic's own engine may be a simulation
      if (!load.archived) turns.push(turn);
      return definition.forecast?.(config, load);
    };
    return { ...engine, definition: { ...definition, forecast } };
  };
  const [to, ...colder] = ['a', 'b', 'c', 'd', 'e'];
  const sets = [to, ...colder].map((name) => `engines.${name}.use=local-file`);
  return withNode({ sets, change: (config) => ({ ...config, engines: config.engines.map(counted) }) }, async (node) => {
    const tiers = colder.map((name, at) => ({ to: name, after: (at + 1) * 86_400_000 }));
    await node.storage.createTopic('t', { overrides: { archive: { to, tiers } } });
    let ticker = setImmediate(function tick() {
      turn++;
      ticker = setImmediate(tick);
    });
    const path = 'topics/t/cost?load=1000000&settings={"segment":{"bytes":1000000}}';
    await Promise.all([get(node, path), get(node, path), get(node, path)]).finally(() => clearImmediate(ticker));
    // each request has two policies, each with and without its first tier
    expect(turns).toHaveLength(3 * 2 * 2);
    expect(new Set(turns).size).toBe(turns.length);
  });
});

test("the forecast uses the write rate of the topic's segments", () => {
  let aheadMs = 0;
  const clock = {
    monotonic: () => systemClock.monotonic(),
    wall: () => systemClock.wall() + aheadMs,
    timer: systemClock.timer.bind(systemClock),
  };
  return withNode({ sets: PRICES, world: { clock } }, async (node) => {
    await append(node, 't', 100_000);
    // a change of engine seals the segment
    await node.storage.alterTopic('t', { engine: 'cheap' });
    aheadMs = await append(node, 't', 1_000_000);
    const { forecast } = await get(node, 'topics/t/cost?forecast');
    expect(forecast.bytesPerSecond / 1000).toBeCloseTo(1, 1);
  });
});

test('the write rate ignores local copies and needs a minute of history', () => {
  const segment = { id: '', instance: '', base: 0, end: 1, epoch: 1, bytes: 6000, appendedAt: 1000 };
  const segments = (['DELETING', 'SEALED', 'SEALED', 'OPEN'] as const).map((state) => ({ ...segment, state }));
  expect(writeRateOf(segments, 61_000)).toBe(200);
  expect(writeRateOf(segments, 60_999)).toBe(0);
  expect(writeRateOf(segments.slice(3), 61_000)).toBe(0);
});
