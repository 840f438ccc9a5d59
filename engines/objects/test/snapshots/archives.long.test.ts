import { encodeBatch, StorageError } from '@robustmq/core';
import { expect, test } from 'vitest';
import { linkParticipants } from '../../../../core/src/archive/links.ts';
import { getTopicHold, holdAnnotations } from '../../../../core/src/settings/hold.ts';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Backup } from './backup.ts';
import { ARCHIVED, keysOf, ON_BUCKET, open } from './world.ts';

const ERASING = { keepsDeleted: false };

/** Ends just after a snapshot that has left `first` to the archive. */
async function archivedWorld(overrides, name = 'orders', settings = {}) {
  const world = await open({ [name]: overrides }, settings);
  for (const key of ['first', 'second']) await world.write(name, key, 2000);
  await world.pass(3 * MINUTE + 2000);
  return { ...world, alter: (changes) => world.clock.run(world.storage().alterTopic(name, changes)) };
}

function begin({ cluster }, key, sequence = 0) {
  const options = { producer: { id: 1, epoch: 0, sequence }, transactional: true };
  const batch = encodeBatch([{ timestamp: 1, key: Buffer.from(key), value: Buffer.alloc(1) }], options);
  return cluster.clock.run(cluster.shard('orders', 0).shard.append([batch]));
}

function end({ cluster }, outcome, numbered: object = { transaction: 1 }) {
  return cluster.clock.run(
    cluster.shard('orders', 0).shard.endTransaction({ producerId: 1, producerEpoch: 0, outcome, ...numbered }),
  );
}

test.each([false, true])('archived records are stored twice only with copyArchives: %s', async (copiesArchives) => {
  const { cluster, backup, clock, write, pass, holding } = await open(
    { orders: ARCHIVED },
    { copiesArchives, ...ERASING },
  );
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

test('a dropped transaction does not return if the restored node is lost at once', async () => {
  const world = await archivedWorld({ engine: 'lake' });
  await begin(world, 'dropped');
  await end(world, 'commit');
  const { cluster, backup } = await world.backup.restored();
  for (const ms of [300, 2000, 10_000, MINUTE]) {
    await cluster.clock.advance(ms);
    expect(await keysOf(await backup.restored(), 'orders')).toEqual(['first', 'second']);
  }
  expect((await backup.row()).newest).toBeDefined();
});

test.each(['commit', 'abort'])('a later archive restore knows of a %s after the skipped offsets', async (outcome) => {
  const world = await open({ orders: { engine: 'lake', segment: { ms: MINUTE } } });
  await begin(world, 'open');
  await world.pass();
  const { cluster } = await world.backup.restored();
  await end({ cluster }, outcome);
  // the marker's segment is open, then sealed
  for (const ms of [20_000, 4 * MINUTE]) {
    await cluster.clock.advance(ms);
    const last = { cluster: await cluster.restored(cluster.random) };
    expect(await keysOf(last, 'orders')).toEqual(outcome === 'commit' ? ['open'] : []);
  }
});

test('a repartition topic has the records that were purged after the cut', async () => {
  const { cluster, backup, clock, pass } = await archivedWorld(ON_BUCKET, 'app-repartition');
  await clock.run(cluster.shard('app-repartition', 0).shard.trim(2));
  await pass(50_000);
  expect(await keysOf(await backup.restored(), 'app-repartition')).toEqual(['first', 'second']);
});

test.each([
  [ON_BUCKET, { engine: 'hot' }],
  [ARCHIVED, { archive: { to: 'none' } }],
])('records leave the archive only when a snapshot has them: %j', async (overrides, changes) => {
  const { cluster, backup, alter, pass } = await archivedWorld(overrides);
  await alter(changes);
  for (const ms of [50_000, 15_000, 2 * MINUTE]) {
    await pass(ms);
    expect(await keysOf(await backup.restored(), 'orders')).toEqual(['first', 'second']);
  }
  expect(await cluster.archived()).toEqual([]);
});

test('a retention that was raised after the cut stays', async () => {
  const { backup, alter } = await archivedWorld({ ...ARCHIVED, retention: { ms: 10 * MINUTE } });
  await alter({ retention: { ms: -1 } });
  const restored = await backup.restored();
  await restored.cluster.clock.advance(15 * MINUTE);
  expect(await keysOf(restored, 'orders')).toEqual(['first', 'second']);
});

test('ranges that may have been lost since are not called deleted', async () => {
  const { backup, clock, storage } = await archivedWorld(ARCHIVED);
  await clock.run(storage().deleteTopic('orders', { erase: true }));
  expect((await backup.restored({ takesOver: false })).unrestored).toMatchObject([{ base: 0, end: 2, cause: 'lost' }]);
});

/** The second record replaces the first once the topic is compacted, and nothing is kept for the snapshot. */
async function withReplacedKey(overrides) {
  const world = await open({ orders: { ...overrides, segment: { bytes: 1024 } } }, ERASING);
  for (const key of ['a', 'a', 'b', 'c']) await world.write('orders', key, 2000);
  await world.pass(3 * MINUTE + 2000);
  const drill = { until: world.clock.wall(), takesOver: false };
  const alter = () => world.clock.run(world.storage().alterTopic('orders', { cleanup: 'compact', minDirtyRatio: 0 }));
  const compact = async () => {
    for (let hour = 0; hour < 30; hour++) await world.skip(HOUR);
  };
  return { ...world, drill, alter, compact };
}

const COMPACTED = { records: 3, unrestored: [{ base: 0, cause: 'compacted' }] };

async function outcomeOf(restoring) {
  const { cluster, unrestored } = await restoring;
  return { records: (await cluster.clock.run(readAll(cluster.shard('orders', 0).shard))).length, unrestored };
}

test.each([
  ['bucket', ON_BUCKET],
  ['archived', ARCHIVED],
])('a drill reports a topic (%s) that is now compacted only once it lacks records', async (_, overrides) => {
  const world = await withReplacedKey(overrides);
  await world.alter();
  expect(await outcomeOf(world.backup.restored(world.drill))).toEqual({ records: 4, unrestored: [] });
  await world.compact();
  expect(await outcomeOf(world.backup.restored(world.drill))).toMatchObject(COMPACTED);
});

test('a drill reports what production compacts between its check and its copy', async () => {
  const world = await withReplacedKey(ARCHIVED);
  const attempt = async (restore, drill) => {
    const { objects } = drill.stores.get('lake').bucket;
    await world.alter();
    await world.compact();
    drill.openEngines = async (...given) => {
      delete drill.openEngines;
      const result = await drill.openEngines(...given);
      objects.clear();
      for (const [key, object] of world.cluster.stores.get('lake').bucket.objects) objects.set(key, object);
      return result;
    };
    await restore();
  };
  expect(await outcomeOf(world.backup.restored({ ...world.drill, attempt }))).toMatchObject(COMPACTED);
});

test.each(['commit', 'abort', 'open'])(
  "a broker's own transaction after the cut stays if committed: %s",
  async (outcome) => {
    const world = await archivedWorld(ON_BUCKET);
    await begin(world, 'own');
    if (outcome !== 'open') await end(world, outcome, {});
    await world.write('orders', 'last');
    expect((await keysOf(await world.backup.restored(), 'orders')).slice(2)).toEqual(
      outcome === 'commit' ? ['own', 'last'] : ['last'],
    );
  },
);

test('the archive stands in for a damaged chunk', async () => {
  const { backup, holding } = await archivedWorld({ engine: 'lake' });
  for (const name of holding('first')) backup.files.get(name)[70] ^= 1;
  await expect(backup.restored()).rejects.toMatchObject({ code: 'SNAPSHOT_DAMAGED' });
  const restored = await backup.restored({ findsDamage: true });
  expect([restored.unrestored, await keysOf(restored, 'orders')]).toEqual([[], ['first', 'second']]);
});

test('a stale shard keeps the archived transactions from before the cut', async () => {
  const world = await archivedWorld({ engine: 'lake' });
  await begin(world, 'begun');
  await world.pass();
  world.cluster.shard('orders', 0).shard.read = () => Promise.reject(new StorageError('CORRUPT', 'bad'));
  await begin(world, 'committed', 1);
  await end(world, 'commit');
  await world.pass();
  expect(await keysOf(await world.backup.restored(), 'orders')).toEqual(['first', 'second', 'begun', 'committed']);
});

test('records stay in the archive while the backup is failing', async () => {
  const { backup, alter, pass, cluster } = await archivedWorld(ON_BUCKET);
  backup.before = () => Promise.reject(new StorageError('STORE_UNAVAILABLE', 'down'));
  await alter({ engine: 'hot' });
  await pass(5 * MINUTE);
  const [oldest] = await cluster.clock.run(cluster.shard('orders', 0).shard.segments());
  expect(oldest.waitsFor).toEqual(['the next scheduled snapshot']);
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['first', 'second']);
});

test.each(['merged', 'trimmed', 'dropped'].flatMap((what) => ['check', 'copy'].map((step) => [what, step])))(
  'a drill follows a topic that production has %s before its %s',
  async (what, step) => {
    const { cluster, backup, clock, storage, write, pass } = await archivedWorld(ARCHIVED, 'orders', ERASING);
    const attempt = async (restore, drill) => {
      const { objects } = drill.stores.get('lake').bucket;
      const later = cluster.stores.get('lake').bucket.objects;
      const [segment] = [...objects.keys()].filter((key) => key.includes('/seg/'));
      if (what === 'trimmed') await clock.run(cluster.shard('orders', 0).shard.trim(2));
      if (what === 'dropped') await clock.run(storage().deleteTopic('orders'));
      for (; later.has(segment); await pass()) if (what !== 'dropped') await write('orders', 'later');
      const method = step === 'check' ? 'tiers' : 'openEngines';
      drill[method] = async (...given) => {
        delete drill[method];
        const result = await drill[method](...given);
        objects.delete(segment);
        for (const [key, object] of later) objects.set(key, object);
        return result;
      };
      await restore();
    };
    const restored = await backup.restored({ takesOver: false, findsDamage: step === 'check', attempt });
    expect(await keysOf(restored, 'orders')).toEqual(what === 'merged' ? ['first', 'second'] : []);
    const { logStart } = await restored.cluster.clock.run(restored.cluster.shard('orders', 0).shard.offsets());
    expect(logStart).toBe(what === 'merged' ? 0 : 2);
    const cause = what === 'trimmed' ? 'deleted' : 'lost';
    expect(restored.unrestored).toMatchObject(what === 'merged' ? [] : [{ base: 0, end: 2, cause }]);
  },
);

test.each(['key', 'other'])('a value is named if a dropped transaction may have replaced it: %s', async (key) => {
  const world = await open({ orders: { ...ON_BUCKET, cleanup: 'compact', minDirtyRatio: 0 } }, { everyMs: HOUR });
  await world.skip(HOUR + 2000);
  await world.write('orders', 'key');
  await begin(world, key);
  await end(world, 'commit');
  for (let minute = 0; minute < 6; minute++) await world.write('orders', 'filler', 900).then(() => world.pass());
  const restored = await world.backup.restored();
  expect((await keysOf(restored, 'orders')).includes('key')).toBe(key === 'other');
  expect(restored.unrestored).toMatchObject(key === 'other' ? [] : [{ base: 0, end: 1, cause: 'replaced' }]);
});

test('records stay in the archive while their shard is one of many stale ones', async () => {
  const { cluster, backup, clock, storage, append, alter, pass } = await archivedWorld(ON_BUCKET);
  const fail = (name, index) => {
    cluster.shard(name, index).shard.read = () => Promise.reject(new StorageError('CORRUPT', 'bad'));
  };
  await clock.run(storage().createTopic('many', { overrides: { shards: 20 } }));
  for (let index = 0; index < 20; index++)
    await clock.run(append('many', 'key', index)).then(() => fail('many', index));
  fail('orders', 0);
  await alter({ engine: 'hot' });
  await pass(5 * MINUTE);
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['first', 'second']);
});

test('a queue that was declared just before the disaster holds its records', async () => {
  const { backup, alter, write } = await archivedWorld({ engine: 'lake' });
  await alter({ annotations: holdAnnotations({ id: 'queue', name: 'queue orders', from: [2] }) });
  await write('orders', 'job');
  const { cluster } = await backup.restored();
  expect(getTopicHold(cluster.running[0].storage.topic('orders'))).toMatchObject({ id: 'queue', from: [2] });
});

test('a range is named if its tombstones may have expired since the cut', async () => {
  const quickly = { cleanup: 'compact', minDirtyRatio: 0, deleteRetentionMs: MINUTE };
  const { cluster, backup, clock, write, pass, skip } = await open(
    { orders: { ...ON_BUCKET, ...quickly } },
    { everyMs: HOUR },
  );
  await write('orders', 'key');
  await skip(HOUR + 2000);
  const tombstone = encodeBatch([{ timestamp: 1, key: Buffer.from('key'), value: null }]);
  await clock.run(cluster.shard('orders', 0).shard.append([tombstone]));
  for (let minute = 0; minute < 8; minute++) await write('orders', 'filler', 900).then(() => pass());
  const restored = await backup.restored();
  expect(await keysOf(restored, 'orders')).toEqual(['key', 'filler']);
  expect(restored.unrestored).toMatchObject([{ base: 1, cause: 'replaced' }]);
});
