import { readHeader, StorageError } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { sweepCopies } from '../../src/shard/upkeep/rewrite.ts';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { Nodes } from '../cluster/nodes.ts';
import { at, committedOf, marker, mirrorOn } from './source-log.ts';
import { failsWith, openWorld } from './world.ts';

const times = (length, make) => Array.from({ length }, (_, index) => make(index));

test('interleaved transactions go into one segment, without checks of their sequences', async () => {
  const { shard, mirrors } = await openWorld();
  const log = [
    at(0, 'a', { txn: 1 }),
    at(1, 'b', { txn: 2 }),
    marker(2, 1, 'abort'),
    at(3, 'c', { txn: 2 }),
    marker(4, 2, 'commit'),
    at(5, 'd', { txn: 1, sequence: 40, epoch: 9 }),
    at(6, 'e', { epoch: -1 }),
  ];
  await Promise.all(log.map((batch, from) => shard.copy([batch], { from })));
  expect(await committedOf(shard)).toBe('1:b 3:c');
  expect(await shard.segments()).toHaveLength(1);
  expect(await mirrors.position(shard)).toMatchObject({ end: 7, sourceEpoch: 9 });
  const { chunks, offsets } = await shard.read(0, { maxBytes: 1 });
  expect(readHeader(chunks[0]).leaderEpoch).toBe(offsets.epoch);
});

test('copies with holes that are in flight together make one segment', async () => {
  const { shard } = await openWorld();
  await Promise.all(times(50, (n) => shard.copy([at(10 * n + 5, 'a', { span: 5 })], { from: 10 * n })));
  expect(await shard.segments()).toMatchObject([{ base: 0, end: 500, state: 'SEALED' }]);
  expect(await committedOf(shard)).toBe(times(50, (n) => `${10 * n + 5}:a`).join(' '));
});

test('a crash at any commit leaves a prefix, from which copying continues', async () => {
  const copyAll = async ({ shard, mirrors }) => {
    await mirrors.skipTo(shard, 501);
    await shard.copy([at(500, 'ab'), at(502, 'c', { txn: 1 })], { from: 501 });
    await shard.copy([at(503, 'd', { txn: 2 })], { from: 503 });
    await shard.copy([marker(600, 1, 'abort')], { from: 504, end: 5e9 });
    await shard.copy([marker(5e9, 2, 'commit'), at(5e9 + 1, 'e', { epoch: 8 })], { from: 5e9 });
  };
  for (let count = 1, isReached = true; isReached; count++) {
    const world = await openWorld();
    isReached = await world.crashAtCommit(count, () => copyAll(world));
    const { end, sourceEpoch } = await world.mirrors.position(world.shard);
    expect(sourceEpoch).toBe(end <= 501 ? -1 : end > 5e9 ? 8 : 7);
    await copyAll(world);
    expect(await committedOf(world.shard)).toBe('501:b 503:d 5000000001:e');
    expect(world.shard.log.store.head.reserved).toBeGreaterThan(5e9);
  }
});

test.each([1, 2])('the records of a failed append are not taken for a hole (next batch spans %i)', async (span) => {
  const { shard, mirrors } = await openWorld();
  await shard.copy([at(0, 'a')], { from: 0 });
  vi.spyOn(shard.log.open.writer, 'append').mockRejectedValueOnce(new StorageError('DISK_FULL', 'full'));
  await Promise.all([
    failsWith('DISK_FULL', shard.copy([at(1, ['b'.repeat(100_000)])], { from: 1 })),
    failsWith('OFFSET_MISMATCH', shard.copy([at(2, 'c', { span })], { from: 2 })),
  ]);
  expect((await mirrors.position(shard)).end).toBe(1);
  await shard.copy([at(1, 'b')], { from: 1 });
  expect(await committedOf(shard)).toBe('0:a 1:b');
});

test('the position is reported after a copy has timed out in the queue', async () => {
  const { shard, mirrors } = await openWorld();
  await shard.copy([at(0, 'a')], { from: 0 });
  const ready = vi.spyOn(shard.log.open.writer, 'ready').mockReturnValue(new Promise(() => {}));
  const failed = failsWith('TIMEOUT', shard.copy([at(1, 'b')], { from: 1 }));
  const position = mirrors.position(shard);
  await expect.poll(() => ready).toHaveBeenCalled();
  shard.log.environment.tuning.recoverTimeoutMs = -1;
  shard.log.timeOutOverdue();
  await failed;
  expect((await position).end).toBe(1);
});

test('a failed ingest fails the copies that were gathered with it', async () => {
  const { shard, engine } = await openWorld();
  vi.spyOn(engine, 'ingest').mockRejectedValueOnce(new StorageError('DISK_FULL', 'full'));
  await Promise.all([
    failsWith('DISK_FULL', shard.copy([at(1, 'a', { txn: 1 })], { from: 0 })),
    failsWith('OFFSET_MISMATCH', shard.copy([at(2, 'b')], { from: 2 })),
  ]);
  expect(shard.producers()).toEqual([]);
});

test('maintenance does not sweep a segment that is being added', async () => {
  const { shard, engine } = await openWorld();
  const ingest = engine.ingest.bind(engine);
  engine.ingest = (...args) => ingest(...args).finally(() => sweepCopies(shard.log));
  await shard.copy([at(1, 'a')], { from: 0 });
  expect(await committedOf(shard)).toBe('1:a');
});

test("only the engine's size limit applies, and damaged, old or overlapping batches are refused", async () => {
  const { shard, storage, topic } = await openWorld({ maxMessageBytes: 1 });
  await shard.copy([at(0, 'ab')], { from: 0 });
  for (const batches of [
    [at(2, 'c').fill(9, 62)],
    [at(2, 'c').fill(1, 16, 17)],
    [at(1, 'bc')],
    [at(3, 'd'), at(2, 'c')],
  ])
    await failsWith('BATCH_INVALID', shard.copy(batches, { from: 2 }));
  await failsWith(
    'BATCH_TOO_LARGE',
    shard.copy([at(2, [Buffer.alloc(storage.placement.maxBatchBytes(topic))])], { from: 2 }),
  );
  expect(await committedOf(shard)).toBe('0:a 1:b');
});

test.each([2, 3])('many aborted transactions are spread over segments (%i offsets each)', async (step) => {
  const { shard } = await openWorld();
  const log = times(2500, (n) => [at(step * n, 'a', { txn: 1 }), marker(step * n + 1, 1, 'abort')]);
  await shard.copy(log.flat(), { from: 0 });
  await shard.log.rollNow();
  expect(shard.log.rows.map(({ aborted }) => aborted.length)).toEqual([1000, 1000, 500]);
});

test.each([1, 8])('an accepted gap aborts open transactions, and may end in a batch from %i', async (base) => {
  const world = await openWorld();
  await world.shard.copy([at(0, 'a', { txn: 1 })], { from: 0 });
  await world.mirrors.skipTo(world.shard, base + 1);
  await world.crash();
  await world.shard.copy([at(base, 'bc', { txn: 1 }), marker(base + 2, 1, 'commit')], { from: base + 1 });
  expect(await committedOf(world.shard)).toBe(`${base}:b ${base + 1}:c`);
  expect((await world.shard.offsets()).gaps).toEqual(base === 1 ? undefined : [{ base: 1, end: 8 }]);
});

test("an orphaned transaction is aborted, and does not hide its producer's later ones", async () => {
  const world = await openWorld();
  await world.shard.copy([at(0, 'a', { txn: 1 }), at(5, 'b'), at(6, 'c', { txn: 2 })], { from: 0 });
  await world.mirrors.abort(world.shard, new Set([3]));
  expect(await committedOf(world.shard)).toBe('');
  await world.mirrors.abort(world.shard, new Set([1]));
  await world.crash();
  expect(await committedOf(world.shard)).toBe('5:b');
  const later = [marker(7, 2, 'commit'), at(8, 'd', { txn: 1 }), marker(9, 1, 'commit'), at(10, 'e')];
  for (const [index, batch] of later.entries()) {
    await world.shard.copy([batch], { from: 7 + index });
    await world.shard.log.rollNow();
  }
  await upkeep(world.shard.log);
  expect(await committedOf(world.shard)).toBe('5:b 6:c 8:d 10:e');
});

test('a mirror that has lost its open segment stops for good, and can still be promoted', async () => {
  const world = await openWorld();
  await world.shard.copy([at(0, 'a')], { from: 0 });
  await world.replaceDisk();
  await world.crash();
  await world.storage.acceptLosses('t');
  await world.crash();
  await failsWith('SEGMENT_LOST', world.shard.copy([at(1, 'b')], { from: 1 }));
  await failsWith('SEGMENT_LOST', world.mirrors.position(world.shard));
  expect(world.shard.topic.mirror).toMatchObject({ state: 'stopped', stop: { cause: 'lost' } });
  await failsWith('SEGMENT_LOST', world.mirrors.resume(world.topic));
  expect(await world.promote()).toBe(true);
});

test('only the owner copies, and its successor continues at the same position', async () => {
  const nodes = new Nodes();
  onTestFinished(() => nodes.close());
  const one = await mirrorOn((await nodes.start(1)).storage);
  await expect.poll(() => one.storage.ownerOf(one.topic, 0).node).toBe(1);
  const two = await mirrorOn((await nodes.start(2)).storage);
  await one.shard.copy([at(3, 'a', { txn: 1 })], { from: 0 });
  await one.shard.copy([at(4, 'b')], { from: 4 });
  await failsWith('NOT_OWNER', two.shard.copy([at(5, 'x')], { from: 5 }));
  await failsWith('TOPIC_MIRRORED', two.shard.append([at(0, 'x')]));
  await nodes.kill(1);
  await expect.poll(() => two.shard.owner).toBe(2);
  expect(await two.mirrors.position(two.shard)).toMatchObject({ end: 5, sourceEpoch: 7 });
  await two.shard.copy([marker(5, 1, 'commit')], { from: 5 });
  expect(await committedOf(two.shard)).toBe('3:a 4:b');
});
