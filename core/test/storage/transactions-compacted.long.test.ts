import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, expect, it } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';
import { ArchiveWorld } from './archive-world.ts';
import { consume } from './consume.ts';

let world = null;
afterEach(() => world.close());

it.each(Array.from({ length: cases(8) }, (_, i) => i + 1))(
  'compaction keeps the newest committed record of each key and eventually drops all other transaction data: seed %i',
  async (seed) => {
    const random = new SeededRandom(seed);
    const pick = (count) => Math.floor(random.next() * count);
    world = await ArchiveWorld.open({
      cleanup: 'compact',
      minDirtyRatio: 0,
      deleteRetentionMs: 0,
      segment: { bytes: 1024, ms: 86_400_000 },
    });
    const producers = [0, 1, 2].map((id) => ({ id, epoch: 0, sequence: 0, number: 1, open: [] }));
    const log = [];
    const send = async (key, producer) => {
      const entry = { key, value: `${log.length}`, outcome: producer ? undefined : 'commit' };
      const records = [{ timestamp: 1, key: Buffer.from(key), value: Buffer.from(entry.value) }];
      await (await world.shard()).append([encodeBatch(records, producer && { producer, transactional: true })]);
      log.push(entry);
      if (producer) producer.sequence++;
      producer?.open.push(entry);
    };
    const end = async (producer, outcome) => {
      await (await world.shard()).endTransaction({
        producerId: producer.id,
        producerEpoch: 0,
        outcome,
        transaction: producer.number++,
      });
      for (const entry of producer.open.splice(0)) entry.outcome = outcome;
    };
    const compact = async () => {
      world.clock.shift += 11 * 60_000;
      await world.rounds(2);
    };
    const check = async () => {
      const open = log.findIndex(({ outcome }) => outcome === undefined);
      const committed = log.slice(0, open < 0 ? undefined : open).filter(({ outcome }) => outcome === 'commit');
      const found = await consume(await world.shard());
      expect(found.newest).toEqual(new Map(committed.map(({ key, value }) => [key, value])));
      return found;
    };
    for (let step = 0; step < 250; step++) {
      const chance = pick(100);
      if (chance < 55) await send(`k${pick(6)}`, producers[pick(4)]);
      else if (chance < 90) await end(producers[pick(3)], pick(2) ? 'commit' : 'abort');
      else if (chance < 98) await compact();
      else await world.restart();
      await check();
    }
    for (const producer of producers) await end(producer, 'abort');
    for (let pass = 0; pass < 3; pass++) {
      for (let i = 0; i < 32; i++) await send('filler');
      await compact();
    }
    const { batches, listed } = await check();
    expect(listed).toBe(0);
    // at most one record and one marker for each key, plus the batches in the open segment
    expect(batches).toBeLessThanOrEqual(2 * 7 + 15);
  },
);

it('a transaction stays committed after a restart if compaction ran while the open segment was empty', async () => {
  world = await ArchiveWorld.open({ cleanup: 'compact', minDirtyRatio: 0, segment: { bytes: 1024, ms: 86_400_000 } });
  const shard = await world.shard();
  const send = (id, transactional) => {
    const record = { timestamp: 1, key: Buffer.from('k'), value: Buffer.alloc(600) };
    return shard.append([encodeBatch([record], { producer: { id, epoch: 0, sequence: 0 }, transactional })]);
  };
  const end = { producerId: 0, producerEpoch: 0, outcome: 'commit', transaction: 1 };
  // too many producers for the state to fit in a chain row
  for (let id = 1; id <= 60; id++) await send(id, false);
  await send(0, true);
  await shard.log.rollNow();
  await shard.endTransaction(end);
  await send(61, false);
  await shard.log.rollNow();
  // opens a segment but writes nothing
  await shard.endTransaction(end);
  await world.rounds(2);
  await world.restart();
  await (await world.shard()).own();
  expect(await (await world.shard()).offsets()).toMatchObject({ committed: 63, lastStable: 63 });
});
