import { StorageError } from '@robustmq/core';
import { mirrorsOf } from '@robustmq/core/internal';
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
    vi.spyOn(mirrorsOf(target.storage), 'abort').mockRejectedValueOnce(new StorageError('DISK_FULL', 'full'));
    await expectCopy(source, target, /^0:a \d+:b$/);
  },
);

test('a mirror of a mirror aborts the same transactions, and no others', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  const { shard, mirrors } = await mirrorOn(source.storage);
  await shard.copy([at(0, 'x', { txn: 1 }), at(1, 'a', { txn: 2 })], { from: 0 });
  await mirrors.endOrphans(shard, { lastStable: 1, committed: 2 });
  await shard.copy([at(2, 'b', { txn: 1 }), marker(3, 1, 'commit'), marker(4, 2, 'commit')], { from: 2 });
  await expectCopy(source, target, /^1:a 2:b$/);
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
