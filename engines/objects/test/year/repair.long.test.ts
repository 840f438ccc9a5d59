/** Objects are lost or damaged. Consumers and restores are compared with what producers were told. */
import { encodeBatch, StorageError } from '@robustmq/core';
import { expect, test } from 'vitest';
import { consume } from '../../../../core/test/storage/consume.ts';
import { lakeWorld } from './lake-world.ts';
import { HOUR, MINUTE } from './skipping-clock.ts';

const ARCHIVED = { archive: { to: 'lake', after: 1000, keepLocal: HOUR } };

async function archivedWorld(kind = 'objects') {
  const world = await lakeWorld(kind);
  await world.create('t', ARCHIVED);
  const told = await world.write('t', ['first', 'second']);
  await world.skip(5 * MINUTE);
  return { ...world, told };
}

test.each([
  ['objects', 'lose'],
  ['objects', 'flip'],
  ['files', 'flip'],
])('a segment in a store of %s is uploaded again before its local copy is dropped (%s)', async (kind, harm) => {
  const world = await archivedWorld(kind);
  world[harm]('second');
  await world.skip(3 * HOUR);
  expect((await world.cluster.segments()).filter(({ kept }) => kept)).toEqual([]);
  expect([await world.read('t'), await (await world.restore()).read('t')]).toEqual([world.told, world.told]);
});

test('topic recover uploads a lost object again, also if the producer state is only in the segment', async () => {
  const world = await lakeWorld();
  await world.create('t', ARCHIVED);
  const told = await world.write('t', Array(200).fill('order'));
  await world.skip(5 * MINUTE);
  world.lose('order');
  await world.restart();
  expect(await world.recover('t')).toEqual([]);
  await world.skip(5 * MINUTE);
  expect([await world.read('t'), await (await world.restore()).read('t')]).toEqual([told, told]);
});

test('a damaged local copy and a damaged object complete each other', async () => {
  const world = await lakeWorld();
  await world.create('t', ARCHIVED);
  const told = await world.write(
    't',
    ['first', 'second'].map((value) => value.padEnd(200_000)),
  );
  await world.skip(5 * MINUTE);
  world.flip('second');
  const { openReader } = world.cluster.hot;
  world.cluster.hot.openReader = async (id) => {
    const reader = await openReader(id);
    const read = reader.read.bind(reader);
    reader.read = (from, options) => (from > 0 ? read(from, options) : Promise.reject(new StorageError('CORRUPT', id)));
    return reader;
  };
  await world.restart();
  expect(await world.recover('t')).toEqual([]);
  expect(await world.read('t')).toEqual(told);
});

test('a local copy is kept while the store cannot take it again', async () => {
  const world = await archivedWorld();
  world.lose('second');
  world.bucket.trouble = 'denied';
  await world.skip(3 * HOUR);
  world.bucket.trouble = undefined;
  await world.skip(HOUR);
  expect(await (await world.restore()).read('t')).toEqual(world.told);
});

test.each([
  ['sealed', ARCHIVED, 3 * HOUR],
  ['open', { engine: 'lake' }, 0],
])('readiness returns with the object of a segment that is %s', async (_, settings, ageMs) => {
  const world = await lakeWorld();
  await world.create('t', settings);
  const told = await world.write('t', ['order']);
  await world.skip(ageMs);
  const putBack = world.lose('order');
  await world.restart();
  await expect(world.read('t')).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
  await world.skip(2 * MINUTE);
  expect(world.storage().status().ready).toBe(false);
  putBack();
  await world.skip(2 * MINUTE);
  expect([world.storage().status().ready, await world.read('t')]).toEqual([true, told]);
});

test.each([
  ['sealed', [0]],
  ['sealed', [12, 31]],
  ['sealed', [47]],
  ['open', [12, 45]],
])('in a %s segment, flipped bits in the records %j cost a block each', async (state, flipped) => {
  const world = await lakeWorld();
  await world.create('t', state === 'open' ? { engine: 'lake' } : { archive: { to: 'lake', after: MINUTE } });
  const committed = [];
  // three interleaved producers, which commit and abort in turn, with two records in each transaction
  for (let at = 0; at < 48; at++) {
    const [id, sequence] = [at % 3, Math.floor(at / 3)];
    const outcome = (id + (sequence >> 1)) % 2 ? 'abort' : 'commit';
    const record = { timestamp: 1, key: Buffer.from(`<record ${at}>`), value: Buffer.alloc(50_000) };
    const sent = [encodeBatch([record], { producer: { id, epoch: 0, sequence }, transactional: true })];
    const [{ base }] = await world.run(
      Promise.all([
        world.shard('t').append(sent),
        sequence % 2 &&
          world.shard('t').endTransaction({ producerId: id, producerEpoch: 0, outcome, transaction: sequence }),
      ]),
    );
    if (outcome === 'commit') committed.push({ at, key: `${record.key}`, offset: base });
  }
  if (state === 'sealed') await world.skip(3 * HOUR);
  for (const at of flipped) world.flip(`<record ${at}>`);
  await world.restart();
  const lost = await world.recover('t');
  expect(lost.map(({ base, end }) => end - base <= 10)).toEqual(flipped.map(() => true));
  const expected = committed
    .filter(({ offset }) => !lost.some(({ base, end }) => base <= offset && offset < end))
    // its transaction is open at the damage, and after the last checkpoint nothing proves that it was not aborted there
    .filter(({ at }) => state === 'sealed' || at !== 43)
    .map(({ key }) => key);
  expect([world.storage().status().ready, await world.recover('t')]).toEqual([true, []]);
  await world.skip(5 * MINUTE);
  await world.restart();
  for (const { run, shard } of [world, await world.restore()]) {
    const { logStart } = await run(shard('t').offsets());
    expect([...(await run(consume(shard('t'), logStart))).newest.keys()]).toEqual(expected);
  }
});

test.each(['lose', 'flip'])(
  'an unreadable write-ahead object is reported, and stops no manifest (%s)',
  async (harm) => {
    const world = await lakeWorld();
    await world.create('t', { engine: 'lake' });
    const told = await world.write('t', ['intact']);
    await world.write('t', ['harmed']);
    await world.skip(2 * MINUTE);
    await world.run(world.shard('t').log.drain());
    world[harm]('harmed');
    await world.restart();
    await world.create('other', ARCHIVED);
    const others = await world.write('other', ['archived']);
    await world.skip(5 * MINUTE);
    let missing = [];
    const restored = await world.restore({ missing: (ranges) => (missing = ranges) });
    expect([await restored.read('t'), await restored.read('other')]).toEqual([told, others]);
    expect(missing).toMatchObject([{ topic: 't', base: 1 }]);
    expect(world.storage().status().warnings).toMatchObject([{ detail: expect.stringContaining('records of t ') }]);
    await world.recover('t');
    await world.skip(5 * MINUTE);
    expect(world.storage().status().warnings).toEqual([]);
  },
);

test('a merge that finds an object missing starts its repair', async () => {
  const world = await lakeWorld();
  await world.create('t', { archive: { to: 'lake', within: MINUTE, keepLocal: 10 * HOUR } });
  const told = await world.write('t', ['harmed']);
  await world.skip(2 * MINUTE);
  world.lose('harmed');
  await world.restart();
  for (let round = 0; round < 40; round++) {
    told.push(...(await world.write('t', ['later'])));
    await world.skip(2 * MINUTE);
  }
  expect(await (await world.restore()).read('t')).toEqual(told);
});

test('the archive status has a loss that a reader has found', async () => {
  const world = await archivedWorld();
  await world.skip(3 * HOUR);
  world.lose('second');
  await world.restart();
  await expect(world.read('t')).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
  expect((await world.run(world.storage().archiveStatus('t'))).shards).toMatchObject([
    { failed: { code: 'SEGMENT_LOST' } },
  ]);
});
