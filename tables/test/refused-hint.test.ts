import { StorageError } from '@robustmq/core';
import { TABLE_ROWS } from '@robustmq/core/internal/settings';
import { expect, test } from 'vitest';
import { GRACE_MS, openWorld } from './world.ts';

async function withWriteOnceStore() {
  const world = await openWorld();
  world.store.before = (kind, name) => {
    if (kind === 'put' && world.store.files.has(name)) throw new StorageError('STORE_DENIED', 'the object is locked');
  };
  await world.create('t');
  const write = async (values) => {
    for (const value of values) await world.append('t', [value]).then(() => world.clock.advance(2000));
  };
  return { ...world, write, tables: await world.start() };
}

test('a table continues and warns while its version hint is refused, also after a restart', async () => {
  const { tables: first, write, start, clock, store } = await withWriteOnceStore();
  await write(['a', 'b']);
  await first.close();
  const tables = await start();
  await write(['c']);
  await clock.advance(3 * GRACE_MS);
  expect(await tables.describe(tables.list()[0].id)).toMatchObject({ rows: 3 });
  expect(tables.warnings()).toMatchObject([{ code: 'TABLE_FAILING', detail: expect.stringContaining('the catalog') }]);

  store.before = () => {};
  await clock.advance(600_000);
  expect([store.values('t'), tables.warnings()]).toEqual([['a', 'b', 'c'], []]);
});

test('an old hint does not hide from a backup that the folder is ahead of it', async () => {
  const { tables, write, start, clock, store, meta } = await withWriteOnceStore();
  await write(['a']);
  const { entries } = await meta.list({ prefix: TABLE_ROWS });
  await write(['b', 'c']);
  await tables.close();
  const files = store.names('t/');
  await meta.commit({ id: 'backup', puts: entries });
  const restored = await start();
  await clock.advance(5000);
  expect(store.names('t/')).toEqual(files);
  expect(store.values(restored.list()[0].folder, await newestSnapshot(store, restored))).toEqual(['a', 'b', 'c']);
});

async function newestSnapshot(store, tables) {
  const [{ folder }] = tables.list();
  const newest = store.names(`${folder}/metadata/v`).findLast((name) => name.endsWith('.json'));
  return JSON.parse(store.files.get(`${folder}/metadata/v${newest}`)).snapshots.at(-1);
}
