import { StorageError } from '@robustmq/core';
import { pruneSnapshots, verifySnapshot } from '@robustmq/core/internal/snapshot';
import { expect, test } from 'vitest';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { keysOf, open } from './world.ts';

const marksIn = ({ files }) => [...files.keys()].filter((name) => name.includes('_damaged'));

function failReads(backup, file) {
  backup.before = (method, path) =>
    method === 'get' && path === file && Promise.reject(new StorageError('IO_ERROR', 'bad'));
}

async function verifyNewest(backup) {
  const { folder, manifest } = (await backup.snapshots()).at(-1);
  return await verifySnapshot(folder, manifest);
}

/** Has so many files that the sample misses a single damaged one. */
async function withManualSnapshot() {
  const world = await open({ orders: {}, many: { shards: 300 } }, { everyMs: DAY });
  const { clock, append, write, pass, manual } = world;
  await pass(5000);
  await clock.run(Promise.all(Array.from({ length: 300 }, (_, index) => append('many', `${index}`, index))));
  await write('orders', 'precious');
  const take = (name) => pass(1000).then(() => clock.run(manual(name)));
  await take('one');
  return { ...world, take };
}

test.each(['verify', 'restore', 'create'])(
  'a manual snapshot replaces a file that %s found damaged',
  async (finder) => {
    const { cluster, backup, clock, storage, holding, take } = await withManualSnapshot();
    // create reads the previous snapshot's lists of segments
    const text = finder === 'create' ? storage().topic('orders').id.replaceAll('-', '') : 'precious';
    for (const name of holding(text)) backup.files.get(name)[70] ^= 1;
    if (finder === 'verify') expect(await verifyNewest(backup)).toHaveLength(1);
    if (finder === 'restore') await expect(backup.restored({ files: backup.files })).rejects.toThrow('checksum');
    if (finder !== 'create') await clock.run(pruneSnapshots((await backup.snapshots())[0].folder, [], cluster));
    await take('two');
    expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
    await take('three');
    expect(marksIn(backup)).toEqual([]);
  },
);

test('damage that a failed snapshot has found is not forgotten', async () => {
  const { backup, take } = await withManualSnapshot();
  let sampled: string;
  backup.before = (method, name) => {
    if (!name.includes('/data/')) return;
    if (method === 'put') throw new StorageError('DISK_FULL', 'full');
    if (method !== 'get' || sampled !== undefined) return;
    sampled = name;
    backup.files.get(name)[70] ^= 1;
  };
  await expect(take('two')).rejects.toThrow('full');
  backup.before = () => {};
  await take('two');
  expect(await verifyNewest(backup)).toEqual([]);
});

test.each(['flipped', 'unreadable', 'deleted'])(
  'no scheduled snapshot reuses a file that verify found %s',
  async (how) => {
    const { backup, write, pass, holding } = await open({ orders: {} }, { keepMs: 5 * MINUTE });
    await write('orders', 'precious');
    await pass();
    const before = (await backup.snapshots()).length;
    const [file] = holding('precious');
    backup.files.get(file)[70] ^= 1;
    if (how === 'deleted') backup.files.delete(file);
    if (how === 'unreadable') failReads(backup, file);
    expect(await verifyNewest(backup).catch((error) => [error])).toHaveLength(1);
    await pass();
    const { manifest } = (await backup.snapshots())[before];
    expect(await keysOf(await backup.restored({ until: manifest.takenAt }), 'orders')).toEqual(['precious']);
    expect(await verifyNewest(backup)).toEqual([]);
    expect(await backup.row()).toMatchObject({ damagedFiles: 1 });
    await pass(7 * MINUTE);
    expect([marksIn(backup), (await backup.row()).damagedFiles]).toEqual([[], 0]);
  },
);

/** Damages the lists of segments of `orders`, and the records that they hide. */
function hideDamage({ backup, storage, holding }) {
  for (const text of [storage().topic('orders').id.replaceAll('-', ''), 'precious'])
    for (const bytes of holding(text).map((name) => backup.files.get(name))) bytes[bytes.indexOf(text)] ^= 1;
}

test.each(['verify', 'create'])('a manual snapshot checks the files that damage hid from %s', async (finder) => {
  const world = await withManualSnapshot();
  hideDamage(world);
  if (finder === 'verify') await verifyNewest(world.backup);
  await world.take('two');
  expect(await keysOf(await world.backup.restored(), 'orders')).toEqual(['precious']);
});

test('a scheduled snapshot checks the files that damage hid from verify', async () => {
  const world = await open({ orders: {} });
  const { backup, write, pass } = world;
  await write('orders', 'precious');
  await pass();
  const before = (await backup.snapshots()).length;
  hideDamage(world);
  await verifyNewest(backup);
  await pass(MINUTE + 10_000);
  const { manifest } = (await backup.snapshots())[before];
  expect(await keysOf(await backup.restored({ until: manifest.takenAt }), 'orders')).toEqual(['precious']);
});

test.each(['manifest', 'list', 'sector'])('a snapshot with a bad %s keeps its files until it expires', async (part) => {
  const { cluster, backup, clock, storage, write, pass, skip, holding } = await open({ orders: {} }, { keepMs: DAY });
  await write('orders', 'precious');
  await skip(HOUR);
  const { folder, name, manifest } = (await backup.snapshots()).at(-1);
  await clock.run(storage().deleteTopic('orders'));
  await skip(2 * HOUR);
  const file = part === 'manifest' ? folder.path('manifests', name) : folder.path('packs', manifest.topics[0].pack);
  const intact = backup.files.get(file);
  backup.files.set(file, Buffer.alloc(intact.length));
  if (part === 'manifest')
    await expect(clock.run(pruneSnapshots(folder, [], cluster))).rejects.toMatchObject({
      hint: expect.stringContaining(`snapshot delete ${name}`),
    });
  if (part === 'sector') failReads(backup, file);
  cluster.running[0].process.kill();
  await cluster.start(1);
  await pass(3 * MINUTE);
  const files = new Map(backup.files).set(file, intact);
  expect(await keysOf(await backup.restored({ until: manifest.takenAt, files }), 'orders')).toEqual(['precious']);
  for (let hours = 0; hours < 30; hours += 6) await skip(6 * HOUR);
  expect([holding('precious'), backup.files.has(file), marksIn(backup)]).toEqual([[], false, []]);
});

test.each(['manifest', 'list'])('the schedule resumes although the newest %s has a bad sector', async (part) => {
  const { cluster, backup, write, pass } = await open({ orders: {} });
  await write('orders', 'before');
  await pass();
  const { folder, name, manifest } = (await backup.snapshots()).at(-1);
  const file = part === 'manifest' ? folder.path('manifests', name) : folder.path('packs', manifest.topics[0].pack);
  failReads(backup, file);
  cluster.running[0].process.kill();
  await cluster.start(1);
  await write('orders', 'after');
  await pass(3 * MINUTE);
  const files = new Map(backup.files);
  files.delete(file);
  backup.before = () => {};
  expect(await keysOf(await backup.restored({ files }), 'orders')).toEqual(['before', 'after']);
});

test('a bad sector in a manifest does not prevent manual snapshots', async () => {
  const { backup, write, take } = await withManualSnapshot();
  failReads(backup, (await backup.snapshots())[0].folder.path('manifests', 'one'));
  await write('orders', 'later');
  await take('two');
  backup.before = () => {};
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious', 'later']);
});

test.each(['IO_ERROR', 'STORE_DENIED'])("a replaced cluster's manifest with %s is reported", async (code) => {
  const old = await open({ orders: {} });
  await old.write('orders', 'key');
  await old.skip(HOUR);
  const { cluster, backup } = await old.backup.restored();
  const isOld = (name) => name.startsWith(old.backup.id);
  backup.before = (method, name) =>
    method === 'get' && isOld(name) && name.includes('/manifests/') && Promise.reject(new StorageError(code, 'bad'));
  const errors = new Set();
  backup.around = (run) =>
    run().finally(async () => errors.add((await backup.row()).error).add((await backup.row()).unpruned));
  for (let day = 1; day <= 9; day++) await cluster.clock.skipTo(day * DAY);
  // a damaged manifest expires like any other
  expect([...backup.files.keys()].some(isOld)).toBe(code === 'STORE_DENIED');
  expect([...errors].filter(Boolean)).toEqual(['bad']);
});

test.each(['list', 'records'])('a bad sector in the %s costs only that topic if the loss is accepted', async (part) => {
  const { backup, clock, storage, write, pass, holding, manual } = await open({ bad: {}, good: {} }, { everyMs: DAY });
  await pass();
  for (const name of ['bad', 'good']) await write(name, `${name} key`);
  await clock.run(manual('one'));
  const bad = holding(part === 'list' ? storage().topic('bad').id.replaceAll('-', '') : 'bad key');
  const files = new Map(backup.files);
  files.get = (name) =>
    bad.includes(name) ? Promise.reject(new StorageError('IO_ERROR', 'bad')) : Map.prototype.get.call(files, name);
  await expect(backup.restored({ files })).rejects.toMatchObject({ code: 'IO_ERROR' });
  const restored = await backup.restored({ files, findsDamage: true });
  expect(restored.unrestored).toEqual([{ topic: 'bad', shard: 0, base: 0, end: 1, cause: 'damaged' }]);
  expect(await keysOf(restored, 'good')).toEqual(['good key']);
});

test.each([
  ['verify', 'records'],
  ['verify', 'manifest'],
  ['the schedule', 'records'],
])("an hour keeps an intact snapshot if %s finds damage in its first one's %s", async (finder, part) => {
  const { cluster, backup, clock, storage, write, pass, skip, holding } = await open({ orders: {} });
  await write('orders', 'precious');
  await skip(2 * HOUR - (clock.wall() % HOUR) + 10_000);
  await pass();
  const hour = clock.wall() - (clock.wall() % HOUR);
  const { folder, name } = (await backup.snapshots()).find(({ manifest }) => manifest.takenAt >= hour);
  for (const file of part === 'manifest' ? [folder.path('manifests', name)] : holding('precious'))
    backup.files.get(file).fill(0);
  if (finder === 'verify')
    await (part === 'manifest' ? expect(folder.manifest(name)).rejects.toThrow() : verifyNewest(backup));
  for (let minute = 0; minute < 40; minute++) await skip();
  const until = clock.wall();
  await clock.run(storage().deleteTopic('orders'));
  await skip(2 * HOUR);
  cluster.running[0].process.kill();
  await cluster.start(1);
  await pass(3 * MINUTE);
  const restored = await backup.restored({ until });
  expect(restored.manifest.takenAt).toBeGreaterThan(hour);
  expect(await keysOf(restored, 'orders')).toEqual(['precious']);
  expect((await backup.row()).damagedFiles).toBeGreaterThan(0);
});

test('verify marks every file with a bad sector, not only the first', async () => {
  const { backup, write, holding, take } = await withManualSnapshot();
  await write('many', 'second');
  await take('two');
  const bad = new Set([...holding('precious'), ...holding('second')]);
  backup.before = (method, name) => {
    if (method === 'put') bad.delete(name);
    if (method === 'get' && bad.has(name)) throw new StorageError('IO_ERROR', 'bad');
  };
  await expect(verifyNewest(backup)).rejects.toMatchObject({ code: 'IO_ERROR' });
  await take('three');
  const files = new Map([...backup.files].filter(([name]) => !bad.has(name)));
  const restored = await backup.restored({ files });
  expect([await keysOf(restored, 'orders'), await keysOf(restored, 'many')]).toEqual([['precious'], ['0', 'second']]);
});

test('verify lists a bad sector together with the checksum damage that it finds', async () => {
  const { backup, write, holding, take } = await withManualSnapshot();
  await write('many', 'second');
  await take('two');
  failReads(backup, holding('second')[0]);
  backup.files.get(holding('precious')[0])[70] ^= 1;
  expect(await verifyNewest(backup)).toEqual([
    { what: expect.stringMatching(/^many\/0/), problem: 'could not be read: bad' },
    { what: expect.stringMatching(/^orders\/0/), problem: expect.stringContaining('checksum') },
  ]);
});

test.each([1, 2, 3])('a list that can be read only %i times causes no unreported loss', async (reads) => {
  const { backup, clock, storage, write, pass, holding, manual } = await open({ orders: {} }, { everyMs: DAY });
  await pass();
  await write('orders', 'key');
  await clock.run(manual('one'));
  const lists = holding(storage().topic('orders').id.replaceAll('-', ''));
  const files = new Map(backup.files);
  let left = reads;
  files.get = (name) =>
    lists.includes(name) && left-- <= 0
      ? Promise.reject(new StorageError('IO_ERROR', 'bad'))
      : Map.prototype.get.call(files, name);
  const outcome = await backup.restored({ files, findsDamage: true }).then(
    async (restored) => restored.unrestored[0]?.cause ?? (await keysOf(restored, 'orders')).join(),
    (error) => error.code,
  );
  expect(['damaged', 'IO_ERROR', 'key']).toContain(outcome);
});
