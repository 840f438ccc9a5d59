import { expect, test } from 'vitest';
import { HistoryCache } from '../src/history-cache.ts';
import { openWorld } from './world.ts';

test('commits and the catalog read each history file once', async () => {
  const { store, clock, create, append, start } = await openWorld();
  const names = { put: [], get: [] };
  store.before = (kind, name) => name.endsWith('-history.avro') && names[kind]?.push(name);
  await create('t');
  const tables = await start();
  for (let commit = 0; commit < 50; commit++) {
    await append('t', ['value']);
    await clock.advance(1000);
  }
  expect((await tables.load(tables.list()[0].id)).metadata).toEqual(store.metadata('t'));
  expect(names.put.length).toBeGreaterThan(1);
  expect(names.get).toEqual(names.put);
});

test('the cache keeps one file per table, and drops the oldest when it is full', () => {
  const cache = new HistoryCache();
  const json = ' '.repeat(3 * 2 ** 20);
  const paths = ['a1', 'b1', 'a2', 'c1'];
  for (const path of paths) cache.set(path[0], path, json);
  expect(paths.filter((path) => cache.get(path[0], path) !== undefined)).toEqual(['a2', 'c1']);
});
