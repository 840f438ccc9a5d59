import { encodeBatch, StorageError, sleep } from '@robustmq/core';
import { pruneSnapshots, takeSnapshot, verifySnapshot } from '@robustmq/core/snapshot';
import { SeededRandom } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { linkParticipants } from '../../../../core/src/transactions/links.ts';
import { consume } from '../../../../core/test/storage/consume.ts';
import { YearCluster } from '../year/cluster.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';

const ARCHIVED = { archive: { to: 'lake', within: 10_000 } };

async function open(topics, { size = 1, ...settings } = {}) {
  const cluster = new YearCluster(
    new SeededRandom(1),
    Object.values(topics).includes(ARCHIVED) ? { lake: 'objects' } : {},
  );
  const backup = new Backup(cluster, settings);
  const { clock } = cluster;
  await (size > 1 ? cluster.found(size) : cluster.start(1));
  const storage = () => cluster.running[0].storage;
  for (const [name, overrides] of Object.entries(topics)) await clock.run(storage().createTopic(name, { overrides }));
  const append = (name, key, index = 0) =>
    cluster
      .shard(name, index)
      .shard.append([encodeBatch([{ timestamp: 1, key: Buffer.from(key), value: Buffer.alloc(100) }])]);
  return {
    cluster,
    backup,
    clock,
    storage,
    append,
    write: (name, key) => clock.run(append(name, key)),
    pass: (ms = MINUTE + 5000) => clock.run(sleep(cluster, ms)),
    skip: (ms = MINUTE + 1000) => clock.skipTo(clock.monotonic() + ms),
    holding: (text) => [...backup.files].filter(([, bytes]) => Buffer.from(bytes).includes(text)).map(([name]) => name),
    manual: (name, store = backup.store()) =>
      takeSnapshot({
        ...cluster,
        name,
        store,
        storage: storage(),
        cluster: backup.id,
        server: 'test',
        signal: new AbortController().signal,
        ask: async (request) => [storage().pauseForSnapshot(request)],
      }),
  };
}

async function keysOf({ cluster }, name) {
  const { shard } = cluster.shard(name, 0);
  return [...(await cluster.clock.run(shard.offsets().then(({ logStart }) => consume(shard, logStart)))).newest.keys()];
}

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

test.each(['flipped', 'deleted', 'wiped', 'pruned'])('a %s copy is stored again, without new traffic', async (how) => {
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
  for (const name of holding('precious'))
    if (how === 'deleted') backup.files.delete(name);
    else backup.files.get(name)[70] ^= 1;
  for (let minute = 0; minute < 20; minute++) await skip();
  expect((await backup.row()).damagedFiles > 0).toBe(how === 'flipped' || how === 'deleted');
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['precious']);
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

test.each([false, true])('archived records are stored twice only with copyArchives: %s', async (copiesArchives) => {
  const { cluster, backup, clock, write, pass, holding } = await open({ orders: ARCHIVED }, { copiesArchives });
  for (const key of ['deleted', 'remains']) await write('orders', key);
  await pass(3 * MINUTE);
  expect(holding('remains').length > 0).toBe(copiesArchives);
  const until = clock.wall() - 1;
  await clock.run(cluster.shard('orders', 0).shard.trim(1));
  await pass(3 * MINUTE);
  const restored = await backup.restored({ until, takesOver: false });
  expect(restored.unrestored).toEqual(
    copiesArchives ? [] : [{ topic: 'orders', shard: 0, base: 0, end: 1, cause: 'deleted' }],
  );
  expect(await keysOf(restored, 'orders')).toEqual(copiesArchives ? ['deleted', 'remains'] : ['remains']);
  const { objects } = restored.cluster.stores.get('lake').bucket;
  for (const [key, object] of cluster.stores.get('lake').bucket.objects) expect(objects.get(key)).toBe(object);
});

test('a takeover can be repeated after it failed at any commit', async () => {
  const { backup, write, pass } = await open({ orders: ARCHIVED });
  await write('orders', 'before');
  await pass(2 * MINUTE + 5000);
  await write('orders', 'after');
  await pass(20_000);
  for (let failing = 1, hasFailed = true; hasFailed; failing++) {
    const attempt = async (restore, { meta }) => {
      const commit = meta.commit.bind(meta);
      let left = failing;
      meta.commit = (change) => (--left <= 0 ? Promise.reject(new Error('interrupted')) : commit(change));
      hasFailed = await restore().then(
        () => false,
        () => true,
      );
      meta.commit = commit;
      if (hasFailed) await restore();
    };
    const restored = await backup.restored({ attempt });
    await restored.cluster.clock.skipTo(DAY);
    expect(await keysOf(restored, 'orders')).toEqual(['before', 'after']);
  }
});

test.each([false, true])(
  'a transaction that an archive restore has hidden stays hidden (copied: %s)',
  async (copiesArchives) => {
    const { cluster, clock, storage, write, pass } = await open({
      fast: ARCHIVED,
      slow: { archive: { to: 'lake', after: DAY } },
    });
    await pass();
    const topics = ['fast', 'slow'].map((name) => storage().topic(name));
    const producer = { id: 1, epoch: 0, sequence: 0 };
    const half = { timestamp: 1, key: Buffer.from('half'), value: Buffer.alloc(1) };
    for (const topic of topics)
      await clock.run(
        storage()
          .shard(topic, 0)
          .append([encodeBatch([half], { producer, transactional: true })]),
      );
    const linksOf = await clock.run(
      linkParticipants(storage(), clock, Object.fromEntries(topics.map(({ id }) => [id, [0]])), 1),
    );
    const end = { producerId: 1, producerEpoch: 0, outcome: 'commit', transaction: 1 };
    for (const topic of topics)
      await clock.run(
        storage()
          .shard(topic, 0)
          .endTransaction({ ...end, links: linksOf(topic.id, 0) }),
      );
    await write('fast', 'plain');
    await pass();
    const next = await cluster.restored(cluster.random);
    next.running[0].process.kill();
    const backup = new Backup(next, { copiesArchives });
    await next.start(1);
    await next.clock.advance(2 * MINUTE);
    expect(await keysOf({ cluster: next }, 'fast')).toEqual(['plain']);
    expect(await keysOf(await backup.restored({ takesOver: false }), 'fast')).toEqual(['plain']);
  },
);
