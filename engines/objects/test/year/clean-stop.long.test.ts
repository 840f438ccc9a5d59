import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { consume } from '../../../../core/test/storage/consume.ts';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { NO_FAULTS } from '../support/fault-profile.ts';
import { lakeWorld } from './lake-world.ts';
import { MINUTE } from './skipping-clock.ts';
import { withinWorld } from './within-world.ts';

/** The default of `node.drainTimeoutMs`. */
const DEADLINE_MS = 10_000;
const HANGING = { ...NO_FAULTS, lost: 1 };

test.each([1, 3])('a clean stop of %i nodes archives the last round, in one object for each', async (nodes) => {
  const { cluster, clock, write, objects } = await withinWorld({ shards: 6, nodes });
  await write(['a', 'b']);
  const since = clock.monotonic();
  await clock.run(Promise.all(cluster.running.map(({ storage }) => storage.drain())));
  expect(clock.monotonic() - since).toBeLessThan(1000);
  expect([await restored(cluster, 6), objects().length]).toEqual([Array(6).fill(['0:a', '1:b']), nodes]);
});

test.each(['commit', 'abort'])(
  'a clean stop archives around an open transaction, which can still %s',
  async (outcome) => {
    const world = await lakeWorld();
    await world.create('t', { archive: { to: 'lake', within: MINUTE } });
    const send = (key, options?) =>
      world.run(world.shard('t').append([encodeBatch([{ timestamp: 1, key, value: key }], options)]));
    const keysIn = async (one) => [...(await one.run(consume(one.shard('t')))).newest.keys()];
    await send(Buffer.from('plain'));
    await send(Buffer.from('open'), { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true });
    await world.run(world.storage().drain());
    expect(await keysIn(await world.restore())).toEqual(['plain']);
    await world.restart();
    await world.run(world.shard('t').endTransaction({ producerId: 1, producerEpoch: 0, outcome, transaction: 1 }));
    await world.skip(3 * MINUTE);
    const expected = outcome === 'commit' ? ['plain', 'open'] : ['plain'];
    expect([await keysIn(world), await keysIn(await world.restore())]).toEqual([expected, expected]);
  },
);

test('a clean stop during a round also archives the records after it', async () => {
  const { cluster, clock, storage, write, pass, untilRound } = await withinWorld();
  await write(['a']);
  await pass(untilRound() + 100);
  await write(['b']);
  await clock.run(storage.drain());
  expect(await restored(cluster)).toEqual([['0:a', '1:b']]);
});

test('a clean stop archives the last round while another store hangs', async () => {
  const { cluster, clock, storage, write, pass, round } = await withinWorld();
  await clock.run(storage.createTopic('other', { overrides: { archive: { to: 'cold', within: MINUTE } } }));
  await pass(2 * MINUTE);
  cluster.stores.get('cold').weather = HANGING;
  await write(['x'], 'other').then(round);
  await write(['a']);
  void storage.drain();
  await pass(DEADLINE_MS);
  expect(await restored(cluster)).toEqual([['0:a']]);
});

test('a clean stop ends in time if the archive hangs, and the next start archives the records', async () => {
  const { cluster, clock, storage, lake, write, pass, local } = await withinWorld();
  await write(['a']).then(() => pass(3 * MINUTE));
  await write(['b']);
  lake.weather = HANGING;
  const since = clock.monotonic();
  await clock.run(storage.drain().then(() => storage.close()));
  expect(clock.monotonic() - since).toBeLessThan(DEADLINE_MS);
  expect(await local()).toMatchObject([{ base: 1, end: 2 }]);
  cluster.running[0].process.kill();
  lake.weather = NO_FAULTS;
  await cluster.start(1);
  await pass(MINUTE);
  expect(await restored(cluster)).toEqual([['0:a', '1:b']]);
});

async function restored(cluster, shards = 1) {
  if (cluster.running[0].storage.topic('other') === undefined) cluster.stores.delete('cold');
  const copy = await cluster.restored(cluster.random);
  const reads = Array.from({ length: shards }, (_, index) => readAll(copy.shard('t', index).shard));
  return await copy.clock.run(Promise.all(reads));
}
