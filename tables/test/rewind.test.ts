import { expect, test } from 'vitest';
import { tableCodec } from '../src/table-row.ts';
import { countsOf, GRACE_MS, openWorld } from './world.ts';

/** A table with the row `a`. The log stays as it is across restores, so the table must regain all its records. */
async function openTable() {
  const world = await openWorld();
  const { meta, clock, random } = world;
  const topic = await world.create('t');
  const key = `table/${topic.id}/directory`;
  let tables = await world.start();
  const write = async (...values) => {
    await world.append('t', values);
    await clock.advance(2000);
  };
  await write('a');
  return {
    ...world,
    write,
    trim: (offset) => world.storage.shard(topic, 0).trim(offset),
    counts: () => countsOf(tables),
    save: async () => tableCodec.decode((await meta.get(key)).value, key),
    async restore(row, rewind = { keepBelow: [0] }) {
      await Promise.all([tables.close(), clock.advance(1000)]);
      const value = tableCodec.encode({ ...row, rewind, restoreGaps: [] });
      await meta.commit({ id: random.uuid(), puts: [{ key, value }] });
      tables = await world.start();
      await clock.advance(5000);
    },
  };
}

test('a rewind survives the failure of any request, after the saved files were merged and swept', async () => {
  const { store, clock, write, trim, save, restore, counts } = await openTable();
  await trim(1);
  const saved = await save();
  const later = Array.from({ length: 20 }, (_, at) => `b${at}`);
  for (const value of later) await write(value);
  await clock.advance(3 * GRACE_MS);
  expect(store.names('t/')).not.toContain(saved.snapshots.at(-1).list);
  const files = new Map(store.files);
  for (let failing = 1; ; failing++) {
    Object.assign(store, { files: new Map(files), requests: 0 });
    store.before = () => store.requests === failing && Promise.reject(new Error('the store is down'));
    await restore(saved);
    expect(store.values('t')).toEqual(['a', ...later]);
    expect(await counts()).toEqual({ offsets: 21, rows: 21 });
    if (store.requests < failing) break;
  }
  store.before = () => {};
  await clock.advance(4 * GRACE_MS);
  expect(store.unused('t')).toEqual([]);
});

test.each([
  [3, ['a', 'b', 'c', 'd'], {}],
  [0, ['a', 'd'], { missed: 2 }],
])('later rows that the log lacks stay below %i, and otherwise count as missed', async (offset, values, rest) => {
  const { store, write, trim, save, restore, counts } = await openTable();
  const saved = await save();
  await write('b', 'c', 'd');
  await trim(3);
  await restore(saved, { keepBelow: [offset] });
  expect(store.values('t')).toEqual(values);
  expect(await counts()).toEqual({ offsets: 4, rows: values.length, ...rest });
});

test('a table continues from a version that was committed but never published', async () => {
  const { store, write, trim, save, restore } = await openTable();
  store.before = (_, name) => name.endsWith('.metadata.json') && Promise.reject(new Error('the store is down'));
  await write('b');
  await trim(2);
  store.before = () => {};
  await restore(await save());
  expect(store.values('t')).toEqual(['a', 'b']);
});

test('the table of a topic that was deleted after the snapshot keeps all its rows', async () => {
  const { store, storage, write, save, restore } = await openTable();
  const saved = await save();
  await write('b');
  await storage.deleteTopic('t');
  await restore(saved, {});
  expect(store.values('t')).toEqual(['a', 'b']);
});
