import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { pruneSnapshots, restoreSnapshot, verifySnapshot } from '@robustmq/core/internal/snapshot';
import { expect, test } from 'vitest';
import { ProducerIds } from '../../../../core/src/topics/producer-ids.ts';
import { consume } from '../../../../core/test/storage/consume.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { keysOf, open } from './world.ts';

async function expectAllIntact(backup) {
  for (const { folder, manifest } of await backup.snapshots())
    expect(await verifySnapshot(folder, manifest)).toEqual([]);
}

test('trickling shards cost a few requests a minute, and idle ones fewer', async () => {
  const { backup, clock, append, skip } = await open({ many: { shards: 50 } }, { keepMs: 10 * MINUTE });
  const perMinute = async (shards) => {
    const before = backup.requests;
    for (let minute = 0; minute < 32; minute++) {
      await clock.run(
        Promise.all(Array.from({ length: shards }, (_, index) => append('many', `${clock.wall()}`, index))),
      );
      await skip();
    }
    return (backup.requests - before) / 32;
  };
  await perMinute(50);
  expect(await perMinute(50)).toBeLessThan(12);
  await perMinute(0);
  expect(await perMinute(0)).toBeLessThan(5);
  expect(await keysOf(await backup.restored(), 'many')).toHaveLength(64);
});

test('weeks of snapshots thin out, spare manual ones, and erase a deleted topic', async () => {
  const { backup, clock, storage, write, skip, holding, manual } = await open({
    kept: { retention: { ms: -1 } },
    gone: {},
  });
  await clock.run(manual('auto-20200101-000000-000'));
  await write('gone', 'secret');
  const counts = [];
  for (let hour = 1; hour <= 28 * 24; hour++) {
    await write('kept', `${hour}`);
    await skip(HOUR);
    if (hour === 72) await clock.run(storage().deleteTopic('gone'));
    if (hour === 72 + 9 * 24) expect(holding('secret')).toEqual([]);
    if (hour % (7 * 24) === 0) counts.push(backup.files.size);
  }
  expect(counts[3]).toBeLessThan(counts[1] * 1.2);
  for (let minute = 0; minute < 70; minute++) await skip();
  const ages = (await backup.snapshots()).map(({ manifest }) => clock.wall() - manifest.takenAt);
  const between = (from, to) => ages.filter((age) => age >= from && age < to).length;
  expect([between(0, HOUR), between(HOUR, DAY), between(DAY, 7 * DAY), between(7 * DAY, Infinity)]).toEqual([
    59, 23, 6, 1,
  ]);
  await expectAllIntact(backup);
  expect(await keysOf(await backup.restored(), 'kept')).toHaveLength(28 * 24);
});

test.each(['kill', 'pause'])('no file is lost, wherever a %s stops the node', async (onLastCall) => {
  const { cluster, backup, write, pass } = await open({ orders: {} }, { size: 3, everyMs: 10_000, keepMs: 25_000 });
  for (let request = 1; request <= 14; request++) {
    await write('orders', `${request}`);
    const { id, process } = cluster.nodes.get((await backup.row()).node);
    let left = request;
    backup.before = () => --left === 0 && (process[onLastCall]() ?? process.pass());
    while (left > 0) await pass(5000);
    await pass(50_000);
    expect(await keysOf(await backup.restored(), 'orders')).toHaveLength(request);
    await (onLastCall === 'kill' ? cluster.start(id) : process.resume());
    await pass(25_000);
    await expectAllIntact(backup);
  }
});

test.each(['fails', 'hangs'])('while the store %s, retention and compaction continue', async (how) => {
  const small = { segment: { bytes: 1024 }, minDirtyRatio: 0 };
  const topics = { orders: {}, short: { retention: { ms: MINUTE } }, table: { ...small, cleanup: 'compact' } };
  const { cluster, backup, clock, write, pass } = await open(topics);
  const back = Promise.withResolvers();
  backup.before = () =>
    how === 'hangs' ? back.promise : Promise.reject(new StorageError('STORE_UNAVAILABLE', 'down'));
  await write('orders', 'first');
  await pass();
  for (let count = 0; count < 30; count++) for (const name of ['short', 'table']) await write(name, 'key');
  await pass(5 * MINUTE);
  expect(await keysOf({ cluster }, 'short')).toEqual([]);
  expect((await clock.run(consume(cluster.shard('table', 0).shard))).batches).toBeLessThan(10);
  expect((await backup.row()).error).toBe(how === 'fails' ? 'down' : undefined);
  await write('orders', 'second');
  backup.before = () => {};
  back.resolve();
  await pass(20_000);
  expect((await backup.row()).error).toBeUndefined();
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['first', 'second']);
});

test.each(['fails', 'hangs'])('a topic whose read %s is reported, and the others are saved', async (how) => {
  const { cluster, backup, write, pass } = await open({ bad: {}, good: {} });
  await write('bad', 'first');
  await pass();
  const { shard } = cluster.shard('bad', 0);
  shard.read = () => (how === 'hangs' ? new Promise(() => {}) : Promise.reject(new StorageError('CORRUPT', 'bad')));
  for (const name of ['bad', 'good']) await write(name, 'second');
  await pass(80_000);
  expect((await backup.row()).newest.stale).toMatchObject([{ topic: 'bad', shard: 0 }]);
  const restored = await backup.restored();
  expect(restored.unrestored).toEqual([{ topic: 'bad', shard: 0, base: 1, cause: 'unread' }]);
  expect([await keysOf(restored, 'bad'), await keysOf(restored, 'good')]).toEqual([['first'], ['second']]);
  delete shard.read;
  await pass();
  expect(await keysOf(await backup.restored(), 'bad')).toEqual(['first', 'second']);
});

test.each(['flipped', 'deleted', 'frozen', 'wiped', 'pruned'])(
  'a %s copy is stored again, without new traffic',
  async (how) => {
    const { cluster, backup, clock, write, skip, holding } = await open({ orders: {} });
    await write('orders', 'precious');
    for (let minute = 0; minute < 20; minute++) await skip();
    const all = await backup.snapshots();
    if (how === 'pruned')
      await clock.run(
        pruneSnapshots(
          all[0].folder,
          all.map(({ name }) => name),
          cluster,
        ),
      );
    if (how === 'pruned') expect([...backup.files.keys()]).toEqual([]);
    if (how === 'wiped') backup.files.clear();
    const frozen = how === 'frozen' ? holding('precious') : [];
    backup.before = (method, name) =>
      method === 'get' && frozen.includes(name) && Promise.reject(new StorageError('IO_ERROR', 'frozen'));
    for (const name of holding('precious'))
      if (how === 'deleted') backup.files.delete(name);
      else backup.files.get(name)[70] ^= 1;
    for (let minute = 0; minute < 20; minute++) await skip();
    cluster.running[0].process.kill();
    await cluster.start(1);
    await clock.advance(MINUTE + 5000);
    expect((await backup.row()).damagedFiles > 0).toBe(how !== 'wiped' && how !== 'pruned');
    expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
  },
);

test('a file that an expiry rule has deleted is stored again within an hour, before its turn to be read', async () => {
  const { backup, write, skip, holding } = await open({ orders: {} }, { everyMs: HOUR / 2 });
  await write('orders', 'precious');
  for (let round = 0; round < 18; round++) await write('orders', `${round}`).then(() => skip(HOUR / 2 + 1000));
  const before = new Map(backup.files);
  for (const name of holding('precious')) backup.files.delete(name);
  // in a large backup, days pass until a file is read
  backup.files.get = (name) => Map.prototype.get.call(backup.files, name) ?? before.get(name);
  for (let round = 0; round < 2; round++) await skip(HOUR / 2 + 1000);
  await skip();
  expect(await keysOf(await backup.restored(), 'orders')).toContain('precious');
});

test('a slow manual snapshot and the schedule do not wait for each other', async () => {
  const { backup, clock, write, pass, manual } = await open({ orders: {} });
  const back = Promise.withResolvers();
  backup.before = (method, name) => method === 'put' && name.includes('/data/') && back.promise;
  const taking = manual('slow');
  await pass();
  await write('orders', 'later');
  await pass();
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['later']);
  back.resolve();
  expect(await clock.run(taking)).toMatchObject({ name: 'slow' });
});

test('a full store recovers when its snapshots expire', async () => {
  const { backup, write, skip } = await open(
    { short: { retention: { ms: 3 * MINUTE }, segment: { bytes: 1024 } } },
    { keepMs: 30 * MINUTE },
  );
  const isFull = () => Buffer.concat([...backup.files.values()]).length > 1_000_000;
  backup.before = (method) => method === 'put' && isFull() && Promise.reject(new StorageError('DISK_FULL', 'full'));
  for (let minute = 0; minute < 15; minute++) await write('short', 'key', 80_000).then(() => skip());
  expect((await backup.row()).error).toBe('full');
  for (let minute = 0; minute < 40; minute++) await skip();
  expect((await backup.row()).error).toBeUndefined();
});

test.each(['delete', 'compact'])('the records before an unreadable one are uploaded once (%s)', async (cleanup) => {
  const { cluster, backup, write, pass } = await open({ orders: { cleanup, segment: { bytes: 1024 } } });
  await pass();
  for (const key of 'abc') await write('orders', key, 100_000);
  const { shard } = cluster.shard('orders', 0);
  const read = shard.read.bind(shard);
  shard.read = (at, options) => (at < 2 ? read(at, options) : Promise.reject(new StorageError('CORRUPT', 'bad')));
  await pass(8 * MINUTE);
  // one merge
  expect(backup.bytesPut).toBeLessThan(500_000);
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(cleanup === 'delete' ? ['a', 'b'] : []);
  delete shard.read;
  await pass();
  expect(await keysOf(await backup.restored(), 'orders')).toEqual([...'abc']);
});

test('a damaged chunk fails a restore, or costs only its own records if the loss is accepted', async () => {
  const { backup, write, pass, holding } = await open({ orders: {} });
  for (const key of ['before', 'damaged', 'later']) await write('orders', key).then(() => pass());
  for (const name of holding('damaged')) backup.files.get(name)[70] ^= 1;
  await expect(backup.restored()).rejects.toMatchObject({ code: 'SNAPSHOT_DAMAGED' });
  const restored = await backup.restored({ findsDamage: true });
  expect(restored.unrestored).toEqual([{ topic: 'orders', shard: 0, base: 1, end: 2, cause: 'damaged' }]);
  expect(await keysOf(restored, 'orders')).toEqual(['before', 'later']);
});

test('the first snapshot after Meta has gone back is the latest', async () => {
  const { cluster, backup, write, pass } = await open({ orders: {} });
  await pass();
  const puts = await cluster.rows('cluster/snapshots');
  await pass(3 * MINUTE);
  await write('orders', 'last');
  cluster.running[0].process.kill();
  await cluster.meta.commit({ id: 'back', puts });
  await cluster.start(1);
  await pass(5000);
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['last']);
});

test('a store that one unfinished snapshot has filled recovers when its topic is deleted', async () => {
  const { backup, clock, storage, write, pass, skip } = await open({ burst: {} });
  await pass();
  const isFull = () => Buffer.concat([...backup.files.values()]).length > 100_000;
  backup.before = (method) => method === 'put' && isFull() && Promise.reject(new StorageError('DISK_FULL', 'full'));
  await write('burst', 'key', 200_000);
  await pass(2 * MINUTE);
  expect((await backup.row()).error).toBe('full');
  await clock.run(storage().deleteTopic('burst'));
  await skip(HOUR);
  await clock.advance(11 * MINUTE);
  expect((await backup.row()).error).toBeUndefined();
});

test('a failing schedule prunes nothing once its newest snapshot is gone', async () => {
  const { backup, write, pass } = await open({ orders: {} }, { keepMs: 5 * MINUTE });
  await write('orders', 'precious');
  await pass(3 * MINUTE + 5000);
  backup.before = (method) => method === 'put' && Promise.reject(new StorageError('STORE_DENIED', 'denied'));
  backup.files.delete(`${backup.id}/manifests/${(await backup.row()).newest.name}`);
  await pass(10 * MINUTE);
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
});

test('a damaged list of segments costs only its topic if the loss is accepted', async () => {
  const { backup, storage, write, pass, holding } = await open({ bad: {}, good: {} });
  for (const name of ['bad', 'good']) await write(name, 'key');
  await pass();
  const id = storage().topic('bad').id.replaceAll('-', '');
  for (const bytes of holding(id).map((name) => backup.files.get(name))) bytes[bytes.indexOf(id)] ^= 1;
  const restored = await backup.restored({ findsDamage: true });
  expect(restored.unrestored).toEqual([{ topic: 'bad', shard: 0, base: 0, end: 1, cause: 'damaged' }]);
  expect(await keysOf(restored, 'good')).toEqual(['key']);
});

test('a damaged list of segments does not get the files of other topics pruned', async () => {
  const { cluster, backup, clock, storage, write, pass, skip, holding } = await open({ bad: {}, good: {} });
  await write('bad', 'key');
  await skip(HOUR);
  await write('good', 'precious');
  await skip(HOUR);
  const until = clock.wall();
  const id = storage().topic('bad').id.replaceAll('-', '');
  for (const name of ['bad', 'good']) await clock.run(storage().deleteTopic(name));
  await skip(2 * HOUR);
  for (const bytes of holding(id).map((name) => backup.files.get(name))) bytes[bytes.indexOf(id)] ^= 1;
  cluster.running[0].process.kill();
  await cluster.start(1);
  await pass();
  expect(await keysOf(await backup.restored({ until, findsDamage: true }), 'good')).toEqual(['precious']);
});

test('a store that denies all reads is reported, and nothing is uploaded again', async () => {
  const { backup, write, pass } = await open({ orders: {} });
  await write('orders', 'key', 200_000);
  await pass();
  backup.before = (method) => method === 'get' && Promise.reject(new StorageError('STORE_DENIED', 'denied'));
  await pass(6 * MINUTE);
  expect(backup.bytesPut).toBeLessThan(300_000);
  expect((await backup.row()).error).toContain('denied');
});

test.each(['ends', 'is killed'])('a slow drill keeps its snapshot until it %s', async (how) => {
  const { cluster, backup, clock, write, skip } = await open({ orders: {} }, { keepMs: 5 * MINUTE });
  await write('orders', 'precious');
  await skip();
  const { folder, manifest, name } = (await backup.snapshots()).at(-1);
  const wait = async (minutes) => {
    for (let left = minutes; left > 0; left -= 5) await skip(5 * MINUTE);
  };
  const engines = Promise.withResolvers();
  const target = await cluster.withCopiedStores(cluster.random);
  const drill = restoreSnapshot({ ...target, clock, folder, manifest, openEngines: () => engines.promise });
  await wait(100);
  const [oldest] = await backup.snapshots();
  expect([oldest.name, await verifySnapshot(oldest.folder, manifest)]).toEqual([name, []]);
  if (how === 'is killed') folder.store.delete = async () => {};
  engines.reject(new Error('stopped'));
  await expect(drill).rejects.toThrow('stopped');
  await wait(how === 'ends' ? 5 : 65);
  expect([...backup.files.keys()].filter((file) => file.includes(name))).toEqual([]);
});

test('a second takeover continues above a regretted one, and prunes its snapshots', async () => {
  const { backup, clock, write, skip } = await open({ orders: {} });
  await write('orders', 'key');
  await skip(HOUR);
  const until = clock.wall();
  await skip(HOUR);
  const numbersOf = async ({ cluster }) => {
    const { committed, epoch } = await cluster.clock.run(cluster.shard('orders', 0).shard.offsets());
    return [committed, epoch, await cluster.clock.run(new ProducerIds(cluster.meta, cluster.random).next())];
  };
  const regretted = await backup.restored({ until });
  await regretted.cluster.clock.advance(2 * MINUTE);
  const before = await numbersOf(regretted);
  const last = await regretted.backup.restored({ from: backup.id });
  for (const [at, number] of (await numbersOf(last)).entries()) expect(number).toBeGreaterThan(before[at] + 1000);
  for (let day = 1; day <= 9; day++) await last.cluster.clock.skipTo(day * DAY);
  expect([...last.backup.files.keys()].filter((name) => !name.startsWith(last.backup.id))).toEqual([]);
});

test.each([100, 6000])('a purge never overtakes a copy unreported (%i ms for each read)', async (ms) => {
  const name = 'app-repartition';
  const { cluster, backup, clock, append, pass } = await open({ [name]: {} });
  const { shard } = cluster.shard(name, 0);
  const cuts = [];
  const read = shard.read.bind(shard);
  const segments = shard.segments.bind(shard);
  shard.read = (...given) => sleep(cluster, ms).then(() => read(...given));
  await pass(5000);
  let unprocessed = await clock.run(append(name, '0'));
  // the copy begins with this call, just after the cut
  shard.segments = async () => {
    cuts.push(`${unprocessed.base}`);
    void shard.trim(unprocessed.next);
    unprocessed = await append(name, `${unprocessed.next}`);
    return sleep(cluster, ms).then(segments);
  };
  await pass(100_000);
  const restored = await backup.restored();
  expect(await keysOf(restored, name)).toEqual(ms === 100 ? cuts.slice(-1) : []);
  expect(restored.unrestored).toMatchObject(ms === 100 ? [] : [{ topic: name, cause: 'unread' }]);
});

test('retention that falls into the pause of a snapshot does not wait for the next round', async () => {
  const { cluster, storage, write, pass, skip } = await open(
    { short: { retention: { ms: MINUTE } } },
    { everyMs: DAY },
  );
  await write('short', 'key');
  await pass(10_000);
  const request = { holder: 'schedule', briefMs: 2 * HOUR };
  storage().pauseForSnapshot({ ...request, type: 'pause', compaction: true });
  await skip(HOUR);
  expect(await keysOf({ cluster }, 'short')).toEqual(['key']);
  storage().pauseForSnapshot({ ...request, type: 'resume' });
  await pass(500);
  expect(await keysOf({ cluster }, 'short')).toEqual([]);
});
