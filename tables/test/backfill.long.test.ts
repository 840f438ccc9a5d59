import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { expect, test } from 'vitest';
import { DAY_MS } from '../src/days.ts';
import { countsOf, GRACE_MS, jsonEncoder, openWorld } from './world.ts';

async function openBackfill(days) {
  const world = await openWorld();
  const { clock, random, store } = world;
  await world.create('t', { retention: { ms: -1 } });
  const [values, puts] = [[], { parquet: 0, spill: 0 }];
  store.before = (kind, name) => {
    const extension = name.split('.').at(-1);
    if (kind === 'put' && extension in puts) puts[extension]++;
  };
  return {
    ...world,
    values,
    puts,
    async load(records) {
      for (let left = records; left > 0; left -= 100) {
        const batch = Array.from({ length: 100 }, (_, at) => `${values.length + at}`);
        const timestamps = batch.map(() => clock.wall() - Math.floor(random.next() * days) * DAY_MS);
        values.push(...batch);
        await world.append('t', batch, { timestamps });
      }
    },
    async expectMerged() {
      await clock.advance(4 * GRACE_MS);
      const byDay = Map.groupBy(store.plan('t').files, ({ day }) => day);
      expect(Math.max(...byDay.values().map(({ length }) => length))).toBeLessThanOrEqual(2);
      expect([store.values('t'), store.unused('t')]).toEqual([values, []]);
      const { requests } = store;
      await clock.advance(2 * GRACE_MS);
      expect(store.requests).toBe(requests);
    },
  };
}

test.each([
  ['one chunk', 2 ** 20, 0],
  ['three chunks', 2 ** 14, 3 * 16],
])('a backlog of %s is written as one file a day', async (_, chunkBytes, spill) => {
  const { load, start, puts, expectMerged } = await openBackfill(200);
  await load(3000);
  const tables = await start({ chunkBytes });
  await expectMerged();
  expect(puts).toEqual({ parquet: 200, spill });
  expect(await countsOf(tables)).toEqual({ offsets: 3000, rows: 3000 });
});

test('a backlog of many sorts takes proportional requests, and is encoded in chunks', async () => {
  const chunkBytes = 2 ** 13;
  const requestsFor = async (records) => {
    const { load, start, clock, store, values } = await openBackfill(40);
    const encode = (request) => {
      expect(Buffer.concat(request.runs ?? []).length).toBeLessThanOrEqual(chunkBytes);
      return jsonEncoder().encode(request);
    };
    await load(records);
    await start({ chunkBytes, encoder: { ...jsonEncoder(), encode } });
    await clock.advance(GRACE_MS - 1000);
    expect(store.values('t')).toEqual(values);
    return store.requests;
  };
  expect(await requestsFor(40_000)).toBeLessThan(11 * (await requestsFor(4000)));
});

test('a backfill over many commits is merged as it arrives, and by the next writer when it ends', async () => {
  const { load, start, clock, store, puts, expectMerged } = await openBackfill(300);
  const first = await start();
  for (let commit = 0; commit < 60; commit++) {
    await load(200);
    await clock.advance(1000);
    expect(first.list()[0].files).toBeLessThan(12 * 300);
  }
  // the store is so slow that the last pass takes many steps, and its writer stops during one
  const count = store.before;
  store.before = () => sleep({ clock }, 50);
  await clock.advance(40_000);
  await Promise.all([first.close(), clock.advance(1000)]);
  expect(store.plan('t').files.length).toBeGreaterThan(2 * 300);
  store.before = count;
  await start();
  await expectMerged();
  // a commit has records of about 146 days
  expect(puts.parquet).toBeLessThan(1.25 * 60 * 146);
});

test.each(['put', 'get', 'delete'])('a sort outlasts a store that fails to %s its runs', async (failing) => {
  const { load, start, clock, store, expectMerged } = await openBackfill(100);
  await load(2000);
  let requests = 0;
  store.before = (kind, name) => {
    if (kind === failing && name.endsWith('.spill') && ++requests > 20) throw new StorageError('IO_ERROR', 'injected');
  };
  await start({ chunkBytes: 2 ** 14 });
  await clock.advance(5000);
  expect(store.values('t')).toHaveLength(failing === 'delete' ? 2000 : 0);
  store.before = () => {};
  await expectMerged();
});

test('deleting the topic waits for a commit that takes minutes', async () => {
  const { load, start, clock, store, storage, values } = await openBackfill(400);
  await load(2000);
  store.before = () => sleep({ clock }, 1000);
  await start({ chunkBytes: 2 ** 14 });
  const [copied] = await Promise.all([storage.deleteTopic('t').then(() => store.values('t')), clock.advance(300_000)]);
  expect(copied).toEqual(values);
});
