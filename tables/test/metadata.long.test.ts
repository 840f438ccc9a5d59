import avro from 'avsc';
import { expect, test } from 'vitest';
import { DAY_MS } from '../src/days.ts';
import { Draft, sumOf } from '../src/draft.ts';
import { TableFolder } from '../src/folder.ts';
import { encodeCounts } from '../src/iceberg/counts.ts';
import { decodeManifest, encodeManifest } from '../src/iceberg/manifest.ts';
import { decodeEntries } from '../src/iceberg/manifest-entry.ts';
import { decodeManifestList, encodeManifestList } from '../src/iceberg/manifest-list.ts';
import { BASE_COLUMNS } from '../src/schema.ts';
import { tableCodec } from '../src/table-row.ts';
import { sweep } from '../src/upkeep/sweep.ts';
import { LAYOUT_OF_A633BC55 } from './legacy-tables.ts';
import { GRACE_MS, jsonEncoder, openWorld } from './world.ts';

const DATA = { id: 11, name: 'data', type: { type: 'struct', fields: [{ id: 12, name: 'a', type: 'int' }] } };
const TYPED = { ...BASE_COLUMNS.schema, 'schema-id': 1, fields: [...BASE_COLUMNS.schema.fields, DATA] };

test('snapshots never change and keep their schemas, while the row stays small', async () => {
  const world = await openWorld();
  const { store, clock } = world;
  await world.create('t');
  let commit = 0;
  const encode = ({ columns, ...request }) => {
    const schema = { ...columns.schema, 'schema-id': Math.floor(commit / 50) };
    return jsonEncoder().encode({ ...request, columns: { ...columns, schema } });
  };
  const tables = await world.start({ encoder: { ...jsonEncoder(), encode } });
  const seen = new Map();
  for (; commit < 150; commit++) {
    await commitOne(world);
    const { snapshots } = store.metadata('t');
    for (const snapshot of snapshots)
      if (!seen.has(snapshot['snapshot-id'])) seen.set(snapshot['snapshot-id'], snapshot);
    expect(JSON.stringify(snapshots)).toBe(JSON.stringify([...seen.values()].slice(-snapshots.length)));
    expect(snapshots.length).toBeGreaterThanOrEqual(Math.min(commit, GRACE_MS / 1000));
    expect(store.values('t', snapshots[0])).toHaveLength(Number(snapshots[0].summary['total-records']));
    expect((await tables.describe(tables.list()[0].id)).snapshots).toBe(snapshots.length);
  }
  expect((await tables.load(tables.list()[0].id)).metadata).toEqual(store.metadata('t'));
  expect((await rowOf(world)).row.snapshots.length).toBeLessThanOrEqual(20);
  await clock.advance(3 * GRACE_MS);
  expect(store.metadata('t').schemas.map((schema) => schema['schema-id'])).toEqual([0, 1, 2]);
  expect([store.metadata('t').snapshots, store.unused('t')]).toEqual([[...seen.values()].slice(-1), []]);
});

test('a table lists at most maxSnapshots', async () => {
  const world = await openWorld();
  await world.create('t');
  await world.start({ maxSnapshots: 40, graceMs: DAY_MS });
  const counts = [];
  while (counts.length < 70) {
    await commitOne(world);
    counts.push(world.store.metadata('t').snapshots.length);
  }
  expect(Math.max(...counts)).toBe(40);
});

test('readers see which files a snapshot removed, and the list in the row has only the live ones', async () => {
  const world = await openWorld();
  const { store, clock } = world;
  await world.create('t');
  await world.append('t', ['a', 'b'], { timestamp: clock.wall() - 9 * DAY_MS });
  await world.start();
  await commitOne(world);
  await world.storage.alterTopic('t', { table: { retention: DAY_MS } });
  await clock.advance(2000);
  const { row } = await rowOf(world);
  await sweep(new TableFolder(store, row, new AbortController().signal), row.snapshots.at(-1), 'all', undefined);
  const snapshot = store.metadata('t').snapshots.at(-1);
  expect(snapshot.summary).toMatchObject({ operation: 'delete', 'deleted-data-files': '1', 'deleted-records': '2' });
  expect((await entriesOf(store)).filter(({ status }) => status === 2)).toMatchObject([
    { snapshot_id: snapshot['snapshot-id'], data_file: { record_count: 2 } },
  ]);
  const { list } = row.snapshots.at(-1);
  const manifests = decodeManifestList(store.files.get(`t/${list}`), list);
  const entries = manifests.flatMap(({ path }) => decodeEntries(store.files.get(`t/${path}`), path));
  expect(entries).toMatchObject([{ record_count: 1, file_path: `${store.url}/t/${store.plan('t').files[0].path}` }]);
});

test('upkeep adds counts to a table of a633bc55 in steps, even if it is only kept', async () => {
  const world = await openWorld();
  const { store, clock } = world;
  await world.create('t');
  for (let age = 0; age < 250; age++) await world.append('t', [`${age}`], { timestamp: clock.wall() - age * DAY_MS });
  const first = await world.start();
  await clock.advance(5000);
  await Promise.all([first.close(), clock.advance(1000)]);
  const filesOf = async () => (await entriesOf(store)).map(({ data_file }) => JSON.stringify(data_file)).sort();
  const before = await filesOf();
  await removeCounts(world);
  await world.storage.alterTopic('t', { table: { to: 'none' } });
  await world.start();
  await clock.advance(20_000);
  expect(store.metadata('t').snapshots.filter(({ summary }) => summary.operation === 'replace')).toHaveLength(3);
  await clock.advance(3 * GRACE_MS);
  expect([await filesOf(), store.unused('t')]).toEqual([before, []]);
  expect((await entriesOf(store))[0].data_file.value_counts).toEqual([{ key: 1, value: 1 }]);
});

test.each(['this release', 'a633bc55'])(
  'files are added again once after %s has changed the columns',
  async (writer) => {
    const world = await openWorld();
    const { store, clock, meta } = world;
    await world.create('t');
    for (let age = 0; age < 600; age++) await world.append('t', [`${age}`], { timestamp: clock.wall() - age * DAY_MS });
    const first = await world.start();
    await clock.advance(5000);
    await Promise.all([first.close(), clock.advance(1000)]);
    const before = store.values('t');
    const { key, row } = await rowOf(world);
    const columns = { ...row.columns, schema: TYPED };
    if (writer === 'a633bc55')
      await meta.commit({ id: 'changed', guards: [], puts: [{ key, value: tableCodec.encode({ ...row, columns }) }] });
    await world.append('t', ['typed']);
    await world.start({
      encoder: { ...jsonEncoder(), encode: (request) => jsonEncoder().encode({ ...request, columns }) },
    });
    await clock.advance(20_000);
    const snapshots = store.metadata('t').snapshots.filter((snapshot) => snapshot['schema-id'] === 1);
    const ids = snapshots.map((snapshot) => snapshot['snapshot-id']);
    expect(store.plan('t').files.filter(({ snapshotId }) => !ids.includes(snapshotId))).toEqual([]);
    const sum = (name) => snapshots.reduce((total, { summary }) => total + Number(summary[name] ?? 0), 0);
    expect([sum('added-records'), sum('deleted-records')]).toEqual([601, 600]);
    expect(snapshots.filter(({ summary }) => summary.operation !== 'replace')).toHaveLength(1);
    if (writer === 'this release')
      for (const snapshot of snapshots) {
        const outdated = store.plan('t', snapshot).files.filter(({ snapshotId }) => !ids.includes(snapshotId));
        expect(outdated.length, 'no snapshot has files that were added with other columns').toBe(0);
      }
    await clock.advance(3 * GRACE_MS);
    expect([store.values('t'), store.unused('t')]).toEqual([[...before, 'typed'], []]);
    expect((await rowOf(world)).row.totals.bytes).toBe(sumOf(store.plan('t').files, 'bytes'));
  },
);

test('the columns of a table with 20,500 files change in one commit', async () => {
  const world = await openWorld();
  const { store, clock, meta } = world;
  await world.create('t');
  const first = await world.start();
  await commitOne(world);
  await Promise.all([first.close(), clock.advance(1000)]);
  const { key, row } = await rowOf(world);
  const draft = await Draft.open(world, new TableFolder(store, row, new AbortController().signal), row);
  const [file] = store.plan('t').files;
  await draft.add(Array.from({ length: 20_499 }, (_, at) => ({ ...file, path: `data/${at}`, bytes: 2 ** 30 })));
  await meta.commit({ id: 'large', puts: [{ key, value: tableCodec.encode(await draft.finish('append')) }] });
  const columns = { ...row.columns, schema: TYPED };
  await world.start({
    encoder: { ...jsonEncoder(), encode: (request) => jsonEncoder().encode({ ...request, columns }) },
  });
  await commitOne(world);
  const snapshot = store.metadata('t').snapshots.find((one) => one['schema-id'] === 1);
  expect(snapshot.summary).toMatchObject({ 'added-data-files': '20500', 'deleted-data-files': '20500' });
  const { files } = store.plan('t', snapshot);
  expect(files.filter(({ snapshotId }) => snapshotId === snapshot['snapshot-id']).length).toBe(20_500);
}, 60_000);

test('a file in which `data` may be null has both bounds', async () => {
  const target = { location: 's3://lake/t', snapshotId: 1, version: 1 };
  const stats = { day: 0, rows: 2, bytes: 9, shards: [0, 1], offsets: [5, 2 ** 40], timestamps: [1, 2] };
  const file = {
    ...stats,
    path: 'data/f',
    snapshotId: 1,
    version: 1,
    counts: encodeCounts([{ id: 12, nulls: 1, values: 2 }]),
  };
  const bytes = encodeManifest([file, file], target, TYPED, 'live');
  const [, { data_file }] = await new avro.streams.BlockDecoder().end(bytes).toArray();
  expect([data_file.lower_bounds?.length, data_file.upper_bounds.length]).toEqual([3, 3]);
  expect(decodeManifest(bytes, '')).toEqual([file, file]);
  expect(Object.keys(data_file).join(' ')).toBe(
    'content file_path file_format partition record_count file_size_in_bytes value_counts null_value_counts lower_bounds upper_bounds',
  );
});

async function commitOne({ append, clock }) {
  await append('t', ['value']);
  await clock.advance(1000);
}

async function rowOf({ meta }) {
  const [{ key, value }] = (await meta.list({ prefix: 'table/' })).entries;
  return { key, row: tableCodec.decode(value, key) };
}

/** Decodes the current manifests by the schemas in their headers, as readers do. */
async function entriesOf(store) {
  const read = ({ path }) => new avro.streams.BlockDecoder().end(store.files.get(`t/${path}`)).toArray();
  return (await Promise.all(store.plan('t').manifests.map(read))).flat();
}

async function removeCounts({ store, meta }) {
  const { key, row } = await rowOf({ meta });
  const { list, manifests } = store.plan('t');
  const released = manifests.map((manifest) => {
    const path = manifest.path.replace('-counted', '');
    const entries = decodeEntries(store.files.get(`t/${manifest.path}`), path);
    store.files.set(`t/${path}`, LAYOUT_OF_A633BC55.encode(entries, {}));
    return { ...manifest, path };
  });
  store.files.set(`t/${list}`, encodeManifestList(released, row));
  const value = tableCodec.encode({ ...row, countedVersion: undefined });
  await meta.commit({ id: 'released', guards: [], puts: [{ key, value }] });
}
