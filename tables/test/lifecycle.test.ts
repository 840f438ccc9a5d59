import { StorageError } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { GRACE_MS, openWorld } from './world.ts';

async function withOneRow() {
  const world = await openWorld();
  await world.create('t');
  await world.append('t', ['a']);
  const tables = await world.start();
  await world.clock.advance(2000);
  return { ...world, tables };
}

test("a deleted topic's table is kept until it is dropped, and a new topic gets another folder", async () => {
  const { storage, clock, store, tables, create, append } = await withOneRow();
  await storage.deleteTopic('t');
  await create('t');
  await append('t', ['new']);
  await clock.advance(3 * GRACE_MS);
  const [kept, active] = ['kept', 'active'].map((wanted) => tables.list().find(({ state }) => state === wanted));
  expect([store.values(kept.folder, store.keptSnapshot('t')), store.values(active.folder)]).toEqual([['a'], ['new']]);
  expect(store.unused('t', store.keptSnapshot('t'))).toEqual([]);
  await tables.drop(kept.id);
  await clock.advance(1000);
  expect([tables.list(), store.names('t/')]).toEqual([[active], []]);
});

test("a kept table's folder stops answering once a new topic has its name, and stays so", async () => {
  const { storage, clock, store, tables, create, start } = await withOneRow();
  await storage.deleteTopic('t');
  await clock.advance(3 * GRACE_MS);
  expect(store.values('t')).toEqual(['a']);
  const hint = store.files.get('t/metadata/version-hint.text');
  await create('t', { table: { to: 'none' } });
  expect(store.metadata('t')).toBeUndefined();
  await storage.deleteTopic('t');
  await tables.close();
  // a node of an earlier release writes the hint again
  store.files.set('t/metadata/version-hint.text', hint);
  await start();
  await clock.advance(1000);
  expect([store.metadata('t'), store.values('t', store.keptSnapshot('t'))]).toEqual([undefined, ['a']]);
});

test("the second table's folder stops answering when the topic is created a third time", async () => {
  const { storage, clock, store, tables, create, append } = await withOneRow();
  await storage.deleteTopic('t');
  await create('t');
  await append('t', ['second']);
  await clock.advance(2000);
  const { folder } = tables.list().find(({ state }) => state === 'active');
  await storage.deleteTopic('t');
  await create('t');
  expect([store.metadata(folder), store.values(folder, store.keptSnapshot(folder))]).toEqual([undefined, ['second']]);
});

test.each(['kept', 'dropped'])('the folder of a %s table stops answering before the new topic exists', async (fate) => {
  const { storage, clock, store, tables } = await withOneRow();
  await storage.deleteTopic('t');
  if (fate === 'dropped') await tables.drop(tables.list()[0].id);
  const ensure = () => storage.ensureTopic('t').then(() => store.metadata('t') === undefined);
  expect((await Promise.all([ensure(), ensure(), clock.advance(1000)])).slice(0, 2)).toEqual([true, true]);
});

test.each(['hangs', 'fails'])('if the store %s, the new topic is created with a warning', async (fault) => {
  const { storage, clock, store, tables } = await withOneRow();
  await storage.deleteTopic('t');
  const outage = Promise.withResolvers();
  store.before = () => (fault === 'hangs' ? outage.promise : Promise.reject(new Error('down')));
  await Promise.all([storage.createTopic('t'), clock.advance(4000)]);
  expect(tables.warnings()).toMatchObject([{ where: 't', detail: expect.stringContaining('deleted topic') }]);
  store.before = () => {};
  outage.resolve(undefined);
  await clock.advance(11_000);
  expect([store.metadata('t'), tables.warnings()]).toEqual([undefined, []]);
});

test('a writer that has not learned of the deletion does not reopen the folder', async () => {
  const { storage, clock, store } = await withOneRow();
  const old = storage.topic('t');
  await storage.deleteTopic('t');
  await storage.createTopic('t');
  vi.spyOn(storage, 'topicById').mockReturnValue(old);
  await clock.advance(2000);
  expect(store.metadata('t')).toBeUndefined();
});

test('loading a table tolerates only a store that is not configured', async () => {
  const { start } = await withOneRow();
  const stores = vi.fn().mockRejectedValue(new StorageError('ENGINE_UNKNOWN', 'removed'));
  const tables = await start({ stores });
  const [{ id }] = tables.list();
  expect(await tables.load(id)).toMatchObject({ readerConfig: {} });
  stores.mockRejectedValue(new StorageError('IO_ERROR', 'broken'));
  await expect(tables.load(id)).rejects.toThrow('broken');
});

test('a folder that was closed by a node with an outdated list of topics is reopened', async () => {
  const { storage, clock, store } = await withOneRow();
  const before = store.names('t/').sort();
  const outdated = vi.spyOn(storage, 'topicById').mockReturnValue(undefined);
  await clock.advance(1000);
  expect(store.metadata('t')).toBeUndefined();
  outdated.mockRestore();
  await clock.advance(1000);
  expect([store.values('t'), store.names('t/').sort()]).toEqual([['a'], before]);
});

test('a table that is turned off and on again resumes', async () => {
  const { storage, clock, store, tables, append } = await withOneRow();
  await storage.alterTopic('t', { table: { to: 'none' } });
  await append('t', ['b']);
  await clock.advance(2000);
  expect(tables.list()).toMatchObject([{ state: 'kept', rows: 1 }]);
  await storage.alterTopic('t', { table: { to: 'directory' } });
  await clock.advance(2000);
  expect(store.values('t')).toEqual(['a', 'b']);
});

test('a table whose files were deleted says so, and dropping it rebuilds it from the log', async () => {
  const { clock, store, tables, append } = await withOneRow();
  store.files.clear();
  await append('t', ['b']);
  await clock.advance(10_000);
  expect(tables.list()[0].problem).toMatch(/is missing.*table drop/s);
  await tables.drop(tables.list()[0].id);
  await clock.advance(12_000);
  expect([store.values('t'), tables.warnings()]).toEqual([['a', 'b'], []]);
});

test('a table follows its folder to a new location', async () => {
  const { clock, store, tables, start } = await withOneRow();
  await tables.close();
  store.url = '/moved/data/tables';
  await start();
  await clock.advance(1000);
  expect(store.values('t')).toEqual(['a']);
  expect(store.files.get(`t/${store.plan('t').manifests[0].path}`).includes('/moved/data/tables/t/data/')).toBe(true);
});

test('a cluster whose Meta went back in time leaves the table alone and begins a new one', async () => {
  const { meta, clock, store, tables, start, append } = await withOneRow();
  const backup = (await meta.list({ prefix: 'table/' })).entries;
  await append('t', ['b']);
  await clock.advance(2000);
  await tables.close();
  await meta.commit({ id: 'restore', puts: backup });
  const before = new Map(store.files);
  const restored = await start();
  await append('t', ['c']);
  await clock.advance(3 * GRACE_MS);
  expect(new Map([...store.files].filter(([name]) => name.startsWith('t/')))).toEqual(before);
  expect(store.values(restored.list()[0].folder)).toEqual(['a', 'b', 'c']);
});

test('two clusters that claim a folder at once never share it', async () => {
  const worlds = [await openWorld(1), await openWorld(2)];
  const [{ store, clock }] = worlds;
  store.before = () => new Promise((resolve) => clock.timer(10, resolve));
  const nodes = [];
  for (const [at, world] of worlds.entries()) {
    await world.create('t');
    await world.append('t', [`${at}`]);
    nodes.push(await world.start({ clock, stores: async () => store }));
  }
  await clock.advance(3000);
  expect(nodes.map((tables) => store.values(tables.list()[0].folder))).toEqual([['0'], ['1']]);
});

test("listing by a topic's name finds its active and kept tables, and no others", async () => {
  const { storage, clock, tables, create } = await withOneRow();
  const [{ id }] = tables.list();
  const states = () => tables.list('t').map(({ state }) => state);
  await storage.deleteTopic('t');
  for (const name of ['t', 'other']) await create(name);
  await clock.advance(2000);
  expect(states().sort()).toEqual(['active', 'kept']);
  await tables.drop(id);
  await clock.advance(1000);
  expect([states(), tables.list('unknown'), await tables.describe(id)]).toEqual([['active'], [], undefined]);
});
