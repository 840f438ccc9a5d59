import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { expect, test } from 'vitest';
import { cases, seed } from '../../test/support/seeds.ts';
import { accountOf } from '../src/accounting.ts';
import { DAY_MS } from '../src/days.ts';
import { tableCodec } from '../src/table-row.ts';
import { countsOf, GRACE_MS, jsonEncoder, openWorld } from './world.ts';

const SHARDS = 3;

test('the number of objects stays bounded over 10,000 commits, one for each minute of a week', async () => {
  const { clock, store, start, create, append } = await openWorld();
  const fast = {
    monotonic: () => clock.monotonic(),
    timer: (ms, run) => clock.timer(ms, run),
    wall: () => 60 * clock.monotonic(),
  };
  await create('t');
  await start({ clock: fast, graceMs: 3_600_000 });
  const values = Array.from({ length: 10_000 }, (_, at) => `${at}`);
  const counts = [];
  for (const value of values) {
    await append('t', [value], { timestamp: fast.wall() });
    await clock.advance(1000);
    counts.push(store.files.size);
  }
  expect(store.metadata('t')['last-sequence-number']).toBeGreaterThan(10_000);
  expect(store.values('t')).toEqual(values);
  // two grace periods of commits, with four files each, and the compactions between them
  expect(Math.max(...counts)).toBeLessThan(600);
  await clock.advance(200_000);
  expect(store.files.size).toBeLessThan(50);
}, 300_000);

test.each(Array.from({ length: cases(80) }, (_, at) => seed + at))(
  'writers that compete, pause, crash and lose replies copy each committed record once (seed %i)',
  async (seed) => {
    const world = await openWorld(seed);
    const { storage, clock, random, store } = world;
    const pick = (count) => Math.floor(random.next() * count);
    const table = { every: 1000, retention: 10 * DAY_MS };
    // with more than three days, the writers sort their chunks
    const days = seed % 2 === 0 ? 3 : 6;
    const counts = { markers: 0, aborted: 0, tooOld: 0 };
    const topic = await world.create('t', { shards: SHARDS, table, retention: { ms: 5000 }, segment: { ms: 5000 } });
    const faults = { isOn: true };
    const writers = [await startWriter(world, faults), await startWriter(world, faults)];
    const expected = Array.from({ length: SHARDS }, () => []);
    for (let step = 0; step < 400; step++) {
      const shard = pick(SHARDS);
      const values = Array.from({ length: 1 + pick(5) }, (_, at) => `${shard}/${step}/${at}`);
      const outcome = ['commit', 'abort'][pick(6)];
      const transaction = outcome && { producer: { id: step, epoch: 0, sequence: 0 }, transactional: true };
      const isTooOld = pick(10) === 0;
      const timestamps = values.map(() => clock.wall() - (isTooOld ? 20 : pick(days)) * DAY_MS);
      await world.append('t', values, { shard, timestamps, ...transaction });
      await clock.advance(pick(1500));
      if (outcome) await storage.shard(topic, shard).endTransaction({ producerId: step, producerEpoch: 0, outcome });
      if (outcome) counts.markers++;
      if (outcome === 'abort') counts.aborted += values.length;
      else if (isTooOld) counts.tooOld += values.length;
      else expected[shard].push(...values);
      if (pick(30) === 0) {
        writers.shift().crash();
        writers.push(await startWriter(world, faults));
      }
      // each snapshot in the catalog is readable, and has a prefix of each shard
      const snapshots = (await snapshotsInMeta(world)).filter((_, at, all) => at === 0 || at === all.length - 1);
      for (const { list } of step % 5 === 0 ? snapshots : []) {
        const found = store.values('t', { 'manifest-list': `${store.url}/t/${list}` });
        const prefixes = expected.map((all, at) => all.slice(0, found.filter(([first]) => first === `${at}`).length));
        expect(found).toEqual(prefixes.flat());
      }
    }
    faults.isOn = false;
    await clock.advance(3 * GRACE_MS);
    expect(store.values('t')).toEqual(expected.flat());
    const rows = expected.flat().length;
    const offsets = rows + counts.markers + counts.aborted + counts.tooOld;
    expect(await countsOf(writers[0].tables)).toEqual({ offsets, rows, ...counts });
    // a paused writer may have added orphans after the last sweep, and those go after the next commit
    await world.append('t', ['last']);
    await clock.advance(3 * GRACE_MS);
    expect(store.unused('t')).toEqual([]);
    expect(writers.flatMap(({ tables }) => tables.warnings())).toEqual([]);
  },
);

/** Also checks that the row accounts for every offset. */
async function snapshotsInMeta({ meta }) {
  const [entry] = (await meta.list({ prefix: 'table/' })).entries;
  if (entry === undefined) return [];
  const row = tableCodec.decode(entry.value, entry.key);
  expect(accountOf(row).skipped.map(({ reason }) => reason)).not.toContain('unrecorded');
  return row.snapshots;
}

/** Each request may be slow, be paused for longer than the grace period, fail, or take effect and then fail. */
async function startWriter({ clock, random, store, meta, start }, faults) {
  let hasCrashed = false;
  const disturb = async () => {
    const chance = faults.isOn ? random.next() : 1;
    if (chance < 0.5) await sleep({ clock }, Math.floor(random.next() * (chance < 0.001 ? 2.5 * GRACE_MS : 50)));
    if (hasCrashed || (faults.isOn && random.next() < 0.005))
      throw new StorageError('IO_ERROR', 'injected', { outcome: 'unknown' });
  };
  const faulty = (target, methods) =>
    new Proxy(target, {
      get(_, name) {
        if (!methods.includes(name)) return target[name]?.bind?.(target) ?? target[name];
        return async (...args) => {
          await disturb();
          const result = await target[name](...args);
          await disturb();
          return result;
        };
      },
    });
  const tables = await start({
    meta: faulty(meta, ['get', 'commit']),
    stores: async () => faulty(store, ['get', 'put', 'list', 'delete']),
    encoder: jsonEncoder(7, 3),
    chunkBytes: 4096,
  });
  const crash = () => {
    hasCrashed = true;
    void tables.close();
  };
  return { tables, crash };
}
