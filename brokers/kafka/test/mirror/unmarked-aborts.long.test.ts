import { StorageError } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, test, vi } from 'vitest';
import { at, committedOf, marker, mirrorOn } from '../../../../core/test/mirror/source-log.ts';
import { Side, startMirror, transactional } from './sides.ts';

const commit = (side, producerId) =>
  side.shard('t').endTransaction({ producerId, producerEpoch: 0, outcome: 'commit' });

async function expectCopy(source, target, visible) {
  const mirror = startMirror(source, target);
  await mirror.caughtUp('t');
  const [{ difference }] = await mirror.verify('t');
  expect(difference).toBeUndefined();
  await mirror.close();
  await target.stop();
  await target.start();
  for (const side of [source, target]) expect(await committedOf(side.shard('t'))).toMatch(visible);
}

test.each([true, false])(
  'a later commit does not reveal records whose marker is lost (copied before: %s)',
  async (isCopied) => {
    const [source, target] = [await Side.open(), await Side.open()];
    await source.write('t', ['a']);
    await source.shard('t').append([transactional(1, 'lost')]);
    if (isCopied) await expectCopy(source, target, /^0:a$/);
    await source.storage.alterTopic('t', { engine: 'memory' }, { allowWeakerDurability: true });
    await commit(source, 1);
    await source.stop();
    await source.start();
    await source.shard('t').append([at(0, 'b', { txn: 1, sequence: 1 })]);
    await commit(source, 1);
    vi.spyOn(servicesOf(target.storage).mirrors, 'abort').mockRejectedValueOnce(new StorageError('DISK_FULL', 'full'));
    await expectCopy(source, target, /^0:a \d+:b$/);
  },
);

/** The source has lost offsets 2 to 99. After them, producer 1 commits another transaction. */
async function withGap(copied) {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard, mirrors } = await mirrorOn(source.storage);
  await shard.copy([at(0, 'a'), at(1, 'x', { txn: 1 })], { from: 0 });
  if (copied !== undefined) {
    await expectCopy(source, target, /^0:a$/);
    await target.storage.alterTopic('t', { retention: { ms: -1 } });
    await target.shard('t').copy(copied, { from: 2 });
  }
  await mirrors.skipTo(shard, 100);
  await shard.copy([at(100, 'b', { txn: 1 }), marker(101, 1, 'commit')], { from: 100 });
  return { source, target, mirrors };
}

test('a source that does not report the abort at a gap, like an older release, is asked for it', async () => {
  const { source, target } = await withGap(undefined);
  const { log } = source.shard('t');
  await log.change(() => ({ puts: [{ ...log.rows[0], reset: undefined }] }));
  await expectCopy(source, target, /^0:a 100:b$/);
});

test('an open transaction is aborted if the copy ends inside the gap', async () => {
  const { source, target } = await withGap([at(2, 'y', { txn: 1, epoch: -1 })]);
  await startMirror(source, target).caughtUp('t');
  expect(await committedOf(target.shard('t'))).toBe('0:a 100:b');
});

test('an open transaction is aborted if the segment before the gap is gone', async () => {
  const { source, target, mirrors } = await withGap([]);
  await mirrors.followLogStart(source.shard('t'), 2);
  await expect.poll(() => source.shard('t').log.rows[0].base).toBe(2);
  await expectCopy(source, target, /^(0:a )?100:b$/);
});

test('copying waits at a hole until the source has decided, and a committed transaction survives it', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard } = await mirrorOn(source.storage);
  const aborted = [at(0, 'x', { txn: 1 }), marker(1, 1, 'abort')];
  await shard.copy([...aborted, at(2, 'y', { txn: 2 }), at(3, 'a', { txn: 1 }), at(5, 'b', { txn: 1 })], { from: 0 });
  const mirror = startMirror(source, target);
  await mirror.reaches('t', { state: 'following', error: expect.stringContaining('open transaction') });
  await mirror.close();
  await shard.copy([at(7, 'z', { txn: 2 }), marker(8, 2, 'abort'), marker(10, 1, 'commit')], { from: 6 });
  await expectCopy(source, target, /^3:a 5:b$/);
  // the commit marker exists, so none is added
  expect(await target.records('t')).toEqual(await source.records('t'));
});

test('a mirror of a mirror aborts the same transactions, and no others', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard, mirrors } = await mirrorOn(source.storage);
  await shard.copy([at(0, 'x', { txn: 1 }), at(1, 'a', { txn: 2 })], { from: 0 });
  await mirrors.abort(shard, new Set([1]));
  await shard.copy([at(2, 'b', { txn: 1 }), marker(3, 1, 'commit'), marker(4, 2, 'commit')], { from: 2 });
  await expectCopy(source, target, /^1:a 2:b$/);
});

test('a transaction that the source aborts at its end no longer holds back readers', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard, mirrors } = await mirrorOn(source.storage);
  await shard.copy([at(0, 'x', { txn: 1 }), at(1, 'a'), at(2, 'b', { txn: 2 })], { from: 0 });
  await startMirror(source, target).caughtUp('t');
  await mirrors.abort(shard, new Set([1]));
  await expect.poll(() => committedOf(target.shard('t'))).toBe('1:a');
  await shard.copy([marker(3, 2, 'commit')], { from: 3 });
  await expect.poll(() => committedOf(target.shard('t'))).toBe('1:a 2:b');
});

test('transactions that a restore has hidden stay hidden, despite their commit markers', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard, mirrors } = await mirrorOn(source.storage);
  const log = [...'axyzb'].flatMap((value, index) => {
    const txn = value === 'b' ? 2 : 1;
    return [at(2 * index, value, { txn }), marker(2 * index + 1, txn, value === 'y' ? 'abort' : 'commit')];
  });
  await shard.copy(log, { from: 0 });
  await mirrors.skipTo(shard, 100);
  // the row as `hideProducers` leaves it
  const hidden = { aborted: [{ producerId: 1, first: 2, last: 5 }], uncommitted: [{ producerId: 1, first: 6 }] };
  await shard.log.change(() => ({ puts: [{ ...shard.log.rows[0], ...hidden }] }));
  await expectCopy(source, target, /^0:a 8:b$/);
});

/** Like a restored archive that ends before a commit marker: producer 1 has committed `a`, and a gap follows. */
async function withLostCommit() {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard, mirrors } = await mirrorOn(source.storage);
  await shard.copy([at(0, 'a', { txn: 1 }), at(1, 'x', { txn: 2 })], { from: 0 });
  await mirrors.skipTo(shard, 100);
  const row = { reset: undefined, aborted: undefined, uncommitted: [{ producerId: 2, first: 1 }] };
  await shard.log.change(() => ({ puts: [{ ...shard.log.rows[0], ...row }] }));
  return { source, target, shard, mirrors };
}

test.each([
  ['nothing', [], /^0:a$/],
  ['an abort', [at(100, 'y', { txn: 1 }), marker(101, 1, 'abort')], /^0:a$/],
  ['an open transaction', [at(100, 'b'), at(101, 'y', { txn: 1 })], /^0:a 100:b$/],
])('a committed transaction whose marker is lost stays visible if %s follows', async (_, later, visible) => {
  const { source, target, shard } = await withLostCommit();
  await shard.copy(later, { from: 100 });
  await expectCopy(source, target, visible);
  await expectCopy(target, await Side.open(), visible);
});

test('a transaction that a second gap has aborted does not pass for part of a committed one', async () => {
  const { source, target, shard, mirrors } = await withLostCommit();
  await shard.copy([at(100, 'y', { txn: 1 })], { from: 100 });
  await mirrors.skipTo(shard, 200);
  const row = { reset: undefined, aborted: undefined, uncommitted: [{ producerId: 1, first: 100 }] };
  await shard.log.change(() => ({ puts: [{ ...shard.log.rows.find(({ base }) => base === 100), ...row }] }));
  await shard.copy([at(200, 'b', { txn: 1 }), marker(201, 1, 'commit')], { from: 200 });
  await expectCopy(source, target, /^0:a 200:b$/);
});
