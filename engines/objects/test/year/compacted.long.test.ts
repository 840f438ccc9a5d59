/** Compacted topics with an archive. Consumers and restores are compared with what producers were told. */
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { linkParticipants } from '../../../../core/src/archive/links.ts';
import { consume } from '../../../../core/test/storage/consume.ts';
import { YearCluster } from './cluster.ts';
import { DAY, HOUR, MINUTE } from './skipping-clock.ts';

const WITHIN = { to: 'lake', within: MINUTE };

test.each([
  ['after', { to: 'lake', after: MINUTE }, 5 * MINUTE],
  ['within', WITHIN, MINUTE],
])('a quiet topic is restored with %s, also a change below minDirtyRatio', async (_, archive, ms) => {
  const world = await openWorld({ archive });
  await world.put({ a: 'old', b: 'x'.repeat(1000) });
  await world.clock.advance(ms);
  expect((await world.restored()).a).toBe('old');
  await world.skip(2 * HOUR);
  await world.put({ a: 'new' });
  await world.clock.advance(ms);
  expect(await world.restored()).toEqual({ a: 'new', b: 'x'.repeat(1000) });
});

test('a key that changes all the time is compacted on the disk, and restored on time', async () => {
  const world = await openWorld({ archive: { to: 'lake', after: 8 * HOUR }, segment: { bytes: 1024, ms: HOUR } });
  for (let hour = 0; hour < 30; hour++) {
    await world.put({ hot: `${hour}`, [`other${hour % 2}`]: 'x'.repeat(600) });
    await world.skip(HOUR, 3);
    expect((await world.clock.run(consume(world.shard()))).batches).toBeLessThan(10);
    if (hour >= 10) expect(Number((await world.restored()).hot)).toBeGreaterThanOrEqual(hour - 10);
  }
});

test('a tombstone outlives the archived value, and then both leave the log and the bucket', async () => {
  const archive = { to: 'lake', after: 8 * HOUR, keepLocal: 30 * DAY };
  const world = await openWorld({ archive, segment: { ms: HOUR }, deleteRetentionMs: 0, minDirtyRatio: 0 });
  await world.put({ 'erase-me': 'value' });
  await world.skip(12 * HOUR, 12);
  expect(world.isStored('erase-me')).toBe(true);
  await world.put({ 'erase-me': null });
  for (let hour = 0; hour < 36; hour++) await world.put({ hot: `${hour}` }).then(() => world.skip(HOUR, 2));
  expect([await world.table(), world.isStored('erase-me')]).toEqual([{ hot: '35' }, false]);
});

test('maxCompactionLagMs holds with a longer archive.after, also in a shard that is idle after a restart', async () => {
  const world = await openWorld({ archive: { to: 'lake', after: 2 * DAY }, maxCompactionLagMs: 8 * HOUR });
  await world.put({ a: 'erase-me', b: 'x'.repeat(1000) });
  await world.skip(3 * DAY);
  expect(world.isStored('erase-me')).toBe(true);
  await world.put({ a: 'new' });
  await world.skip(4 * HOUR, 16);
  world.cluster.running[0].process.kill();
  await world.cluster.start(1);
  await world.skip(4 * HOUR, 16);
  expect([(await world.restored()).a, world.isStored('erase-me')]).toEqual(['new', false]);
});

test('rounds of a compacted topic cost about as many uploads as those of another, and do not pile up', async () => {
  const uploads = [];
  for (const cleanup of ['delete', 'compact']) {
    const world = await openWorld({ cleanup, archive: { to: 'lake', within: 4 * MINUTE }, shards: 4 });
    for (let round = 0; round < 45; round++) {
      for (let index = 0; index < 4; index++) await world.put({ a: `${round}` }, index);
      await world.skip(2 * MINUTE, 2);
    }
    uploads.push(world.lake.byMethod.PUT);
    expect((await world.cluster.archived()).length).toBeLessThan(4 * 16);
    if (cleanup === 'compact') expect((await world.clock.run(consume(world.shard()))).batches).toBeLessThan(30);
  }
  expect(uploads[1]).toBeLessThan(1.2 * uploads[0]);
});

test.each([
  ['within', WITHIN, 0],
  ['the default after', { to: 'lake' }, 6],
])('a changelog is restored in step with an output topic that has %s', async (_, archive, mayMiss) => {
  const world = await openWorld({ archive: WITHIN, segment: { ms: MINUTE } });
  const { clock, storage } = world;
  await clock.run(storage.createTopic('payments', { overrides: { archive } }));
  const ids = { t: storage.topic('t').id, payments: storage.topic('payments').id };
  const pay = async (transaction) => {
    const options = { producer: { id: 7, epoch: 0, sequence: transaction - 1 }, transactional: true };
    await world.shard().append([batchOf({ count: `${transaction}` }, options)], { transaction });
    await world.shard('payments').append([batchOf({ [transaction]: 'paid' }, options)], { transaction });
    const linksOf = await linkParticipants(storage, clock, { [ids.t]: [0], [ids.payments]: [0] });
    const end = { producerId: 7, producerEpoch: 0, outcome: 'commit', transaction };
    for (const [name, id] of Object.entries(ids))
      await world.shard(name).endTransaction({ ...end, links: linksOf(id, 0) });
  };
  for (let paid = 1; paid <= 20; paid++) {
    await world.skip(4 * MINUTE, 2);
    await clock.run(pay(paid));
    await clock.advance(MINUTE);
    if (paid % 5 !== 0) continue;
    const payments = Object.keys(await world.restored('payments')).length;
    expect(payments).toBeGreaterThanOrEqual(paid - mayMiss);
    expect(Number((await world.restored()).count ?? 0)).toBe(payments);
  }
  expect((await clock.run(consume(world.shard()))).batches).toBeLessThan(30);
});

async function openWorld(overrides) {
  const cluster = new YearCluster(new SeededRandom(1), { lake: 'objects' });
  const { clock } = cluster;
  const { storage } = await cluster.start(1);
  await clock.run(storage.createTopic('t', { overrides: { cleanup: 'compact', ...overrides } }));
  const lake = cluster.stores.get('lake');
  const shard = (name = 't', index = 0) => cluster.shard(name, index).shard;
  const table = async (from = cluster, name = 't') =>
    Object.fromEntries((await from.clock.run(consume(from.shard(name, 0).shard))).newest);
  return {
    cluster,
    clock,
    storage,
    lake,
    shard,
    table,
    put: (values, index = 0) => clock.run(shard('t', index).append([batchOf(values)])),
    restored: async (name = 't') => table(await cluster.restored(new SeededRandom(2)), name),
    isStored: (text) => [...lake.bucket.objects.values()].some(({ bytes }) => Buffer.from(bytes).includes(text)),
    async skip(ms, steps = 8) {
      for (let step = 0; step < steps; step++) await clock.skipTo(clock.monotonic() + ms / steps);
    },
  };
}

function batchOf(values, options = {}) {
  const recordOf = ([key, value]) => ({ timestamp: 1, key: Buffer.from(key), value: value && Buffer.from(value) });
  return encodeBatch(Object.entries(values).map(recordOf), options);
}
