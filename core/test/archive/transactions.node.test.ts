import { decodeRecords, encodeBatch, forEachBatch, systemClock, systemRandom } from '@robustmq/core';
import { restoreArchive } from '@robustmq/core/internal/archive';
import { abortedInArchive } from '@robustmq/core/internal/batch';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { afterEach, expect, it } from 'vitest';
import { consume } from '../storage/consume.ts';
import { SHELF_ENGINES, ShelfWorld } from './shelf-world.ts';

let world: ShelfWorld;
afterEach(() => world.remove());

async function send(id: number, value: string): Promise<void> {
  const records = [{ timestamp: 1, key: Buffer.from(value), value: Buffer.from(value) }];
  const producer = { id, epoch: 0, sequence: 0 };
  await (await world.shard()).append([encodeBatch(records, { producer, transactional: true })]);
}

async function end(producerId: number, outcome: 'commit' | 'abort'): Promise<void> {
  await (await world.shard()).endTransaction({ producerId, producerEpoch: 0, outcome, transaction: 1 });
}

it('an archive that ends before the transaction markers exposes only committed records and blocks no reader', async () => {
  world = await ShelfWorld.open();
  await send(1, 'committed');
  await send(2, 'aborted');
  await (await world.shard()).log.rollNow();
  await send(3, 'keeps the markers out of the archive');
  await end(1, 'commit');
  await end(2, 'abort');
  await expect.poll(async () => (await world.listed()).at(-1), { timeout: 30_000 }).toMatch(/-2$/);
  await world.loseAllButArchive();
  const manifest = await world.manifest();
  const segments = manifest.topics[0]?.shards[0]?.segments ?? [];

  const options = { clock: systemClock, random: systemRandom, engines: SHELF_ENGINES, defaultEngine: 'hot' };
  await restoreArchive({ ...options, meta: world.meta, reader: await world.archive(), manifest, instance: 'cold' });
  await world.start();
  // a producer of the lost cluster keeps its id
  await send(2, 'after');
  await end(2, 'commit');
  const shard = await world.shard();
  expect([...(await consume(shard)).newest.values()]).toEqual(['committed', 'after']);

  const { chunks, aborted } = await shard.read(0, { maxBytes: 5000, isolation: 'stable' });
  const bytes = Buffer.concat(chunks);
  const values: string[] = [];
  forEachBatch(bytes, (header, at) => {
    if (isVisibleToReaders(header, { aborted }))
      values.push(String(Buffer.from(decodeRecords(bytes.subarray(at, at + header.bytes))[0].value)));
  });
  expect(values).toEqual(['committed']);
  expect(abortedInArchive(segments)).toEqual(aborted);
});
