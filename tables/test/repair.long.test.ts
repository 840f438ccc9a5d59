/**
 * test/clients/tables/readers/upgraded.test.ts repairs the tables of real releases, and checks them with real readers.
 */
import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import avro from 'avsc';
import { expect, test } from 'vitest';
import { writeLegacyTables } from './legacy-tables.ts';
import { GRACE_MS, openWorld } from './world.ts';

const STOP = { timeoutMs: 6000, signal: new AbortController().signal, isCluster: false, isVolatile: () => true };
const hang = () => new Promise(() => {});
const fail = () => Promise.reject(new StorageError('IO_ERROR', 'the store is down'));

test.each([
  ['/data/tables', 'file:///data/tables/t'],
  ['/metadata/é 100%20', 'file:///metadata/é 100%20/t'],
  ['/c#', '/c#/t'],
  ['s3://lake', 's3://lake/t'],
])('an idle table in %s is repaired', async (url, location) => {
  const { store, clock, upgrade } = await withLegacyTable(25, url);
  const before = await readSnapshots(store);
  const files = [...store.files.keys()];
  upgrade();
  await clock.advance(5000);
  await expectRepaired(store, before, location);
  expect(
    files.filter((name) => !store.files.has(name)),
    'files of running queries',
  ).toEqual([]);
  for (let step = 0; step < 8; step++) {
    await clock.advance(GRACE_MS / 2);
    await readSnapshots(store);
  }
  expect([store.values('t').length, store.unused('t')]).toEqual([25, []]);
});

test.each(['crashes', 'loses the store'])('a repair completes if the node %s at any request', async (fault) => {
  for (let at = 0, isReached = true; isReached; at++) {
    const { store, clock, start, tables, stop, upgrade } = await withLegacyTable(2);
    const before = await readSnapshots(store);
    let requests = 0;
    store.before = () => requests++ < at || (fault === 'crashes' ? hang() : fail());
    upgrade();
    await clock.advance(5000);
    isReached = requests > at;
    expect(store.values('t')).toEqual(['0', '1']);
    if (fault === 'crashes') await stop(tables);
    store.before = () => {};
    if (fault === 'crashes') await start();
    await clock.advance(15_000);
    await expectRepaired(store, before);
    await clock.advance(4 * GRACE_MS);
    expect([store.values('t'), store.unused('t')]).toEqual([['0', '1'], []]);
  }
});

test('new records are copied while the repair fails', async () => {
  const { store, clock, append, tables, upgrade } = await withLegacyTable(2);
  const [{ path }] = store.plan('t').manifests;
  store.before = (_, name) => name.endsWith(path) && fail();
  upgrade();
  await clock.advance(15_000);
  await append('t', ['2']);
  await clock.advance(2000);
  expect([store.values('t'), tables.warnings()]).toMatchObject([['0', '1', '2'], [{ code: 'TABLE_FAILING' }]]);
});

test('new records are copied on time during a slow repair, which still completes', async () => {
  const { store, clock, append, upgrade } = await withLegacyTable(25);
  const { snapshots } = store.metadata('t');
  const pastLists = snapshots.slice(0, -1).map((one) => `t/${store.plan('t', one).list}`);
  store.before = (kind, name) => kind === 'get' && pastLists.includes(name) && sleep({ clock }, 1000);
  upgrade();
  for (let commit = 25; commit < 40; commit++) {
    await append('t', [`${commit}`]);
    await clock.advance(3000);
    expect(store.values('t').length).toBe(commit + 1);
  }
  expect(store.metadata('t').location).toBe('file:///tables/t');
  for (let step = 0; step < 8; step++) {
    await readSnapshots(store);
    await clock.advance(GRACE_MS / 2);
  }
  expect([store.values('t').length, store.unused('t')]).toEqual([40, []]);
});

test('a repair completes without a long pause if each commit takes longer than its interval', async () => {
  const { store, clock, append, upgrade } = await withLegacyTable(60);
  store.before = () => sleep({ clock }, 200);
  upgrade();
  for (let second = 0; store.metadata('t').location === '/tables/t'; second++) {
    await append('t', ['new']);
    await clock.advance(1000);
    expect(store.values('t').length).toBeGreaterThan(60 + second - 15);
    expect(second).toBeLessThan(200);
  }
});

test('a stop does not wait for the repair of a complete table', async () => {
  const { store, clock, tables, start, stop, upgrade } = await withLegacyTable(25);
  await stop(tables);
  upgrade();
  store.before = () => sleep({ clock }, 200);
  const restarted = await start();
  await clock.advance(4000);
  expect(await Promise.race([restarted.catchUp(STOP).then(() => 'stopped'), clock.advance(1000)])).toBe('stopped');
  await stop(restarted);
});

test('a stop interrupts a slow compaction to copy the new records', async () => {
  const { store, clock, append, tables, stop } = await withLegacyTable(0);
  let isCompacting = false;
  store.before = (kind, name) => {
    if (kind !== 'get' || !name.endsWith('-counted.avro')) return;
    isCompacting = true;
    return sleep({ clock }, 3000);
  };
  while (!isCompacting) await append('t', ['old']).then(() => clock.advance(1000));
  await append('t', ['new']);
  await Promise.all([tables.catchUp(STOP), clock.advance(7000)]);
  expect(store.values('t').at(-1)).toBe('new');
  await stop(tables);
});

test('a stop during slow repairs copies the new records of all tables, and the next start repairs them', async () => {
  const { store, clock, create, append, tables, start, stop, upgrade } = await withLegacyTable(0);
  const topics = ['t', ...Array.from({ length: 17 }, (_, at) => `t${at}`)];
  for (const topic of topics.slice(1)) await create(topic);
  for (let commit = 0; commit < 8; commit++) {
    for (const topic of topics) await append(topic, ['old']);
    await clock.advance(1000);
  }
  await clock.advance(2000);
  // only the repair reads the lists of past snapshots
  const pastLists = topics.flatMap((topic) =>
    store
      .metadata(topic)
      .snapshots.slice(0, -1)
      .map((one) => `${topic}/${store.plan(topic, one).list}`),
  );
  store.before = (kind, name) => kind === 'get' && pastLists.includes(name) && sleep({ clock }, 3000);
  upgrade();
  await clock.advance(5000);
  for (const topic of topics) await append(topic, ['new']);
  await Promise.all([tables.catchUp(STOP), clock.advance(7000)]);
  await stop(tables);
  expect(topics.filter((topic) => store.values(topic).at(-1) !== 'new')).toEqual([]);

  store.before = () => {};
  await start();
  await clock.advance(5 * GRACE_MS);
  for (const topic of topics)
    expect([store.metadata(topic).location, store.values(topic).length, store.unused(topic)]).toEqual([
      `file:///tables/${topic}`,
      9,
      [],
    ]);
});

test('a kept table is repaired, without a past snapshot that has lost a file', async () => {
  const { store, storage, clock, upgrade } = await withLegacyTable(3);
  const before = await readSnapshots(store);
  store.files.delete(`t/${store.plan('t', store.metadata('t').snapshots[1]).list}`);
  await storage.alterTopic('t', { table: { to: 'none' } });
  upgrade();
  await clock.advance(5000);
  await expectRepaired(store, before.slice(2));
});

async function withLegacyTable(commits, url = '/tables') {
  const world = await openWorld();
  const { store, clock } = world;
  const upgrade = writeLegacyTables();
  store.url = url;
  await world.create('t');
  const tables = await world.start();
  for (let commit = 0; commit < commits; commit++) {
    await world.append('t', [`${commit}`]);
    await clock.advance(1000);
  }
  await clock.advance(2000);
  return {
    ...world,
    tables,
    stop: (running) => Promise.all([running.close(), clock.advance(1000)]),
    upgrade,
  };
}

async function expectRepaired(store, before, location = 'file:///tables/t') {
  expect(store.metadata('t').location).toBe(location);
  const withoutLength = (name, value) => (name === 'block_size_in_bytes' ? undefined : value);
  expect((await readSnapshots(store)).slice(0, -1)).toEqual(JSON.parse(JSON.stringify(before, withoutLength)));
}

/** Reads every snapshot by the schemas in its files' headers. All paths must begin with the table's location. */
async function readSnapshots(store) {
  const { location, snapshots } = store.metadata('t');
  const fileAt = (uri) => store.files.get(uri.replace(location, 't'));
  const decoded = new Map();
  const read = (uri) => {
    if (!decoded.has(uri)) decoded.set(uri, new avro.streams.BlockDecoder().end(fileAt(uri)).toArray());
    return decoded.get(uri);
  };
  const all = [];
  for (const { 'manifest-list': list, ...snapshot } of snapshots) {
    const manifests = [];
    for (const { manifest_path, manifest_length, ...manifest } of await read(list)) {
      expect(fileAt(manifest_path).length).toBe(manifest_length);
      manifests.push({ ...manifest, entries: await read(manifest_path) });
    }
    all.push({ ...snapshot, manifests });
  }
  return JSON.parse(JSON.stringify(all).replaceAll(`"${location}/`, '"'));
}
