import { expect, test } from 'vitest';
import { at, committedOf, marker } from '../../../../core/test/mirror/source-log.ts';
import { copyOf, rawSource } from './raw-source.ts';

test.each(['delete', 'compact'])(
  'holes before transactions add no segments and delay nothing (%s)',
  async (cleanup) => {
    const source = await rawSource(cleanup);
    const copy = await copyOf(source);
    await copy.caughtUp();
    for (const offset of [1, 4, 7]) {
      source.add(at(offset, 'a', { txn: 1 }), marker(offset + 1, 1, offset === 4 ? 'abort' : 'commit'));
      await copy.caughtUp();
    }
    source.stable = 9;
    source.add(at(10, 'b', { txn: 1 }), at(12, 'x', { txn: 2 }), at(13, 'c'));
    await copy.caughtUp();
    expect(copy.target.shard('t').log.rows.filter(({ state }) => state === 'SEALED')).toEqual([]);
    expect(await committedOf(copy.target.shard('t'))).toBe('1:a 7:a');
    await copy.restart(() => {
      source.add(marker(14, 2, 'abort'), marker(15, 1, 'commit'));
      source.stable = undefined;
    });
    await copy.caughtUp();
    expect(await committedOf(copy.target.shard('t'))).toBe('1:a 7:a 10:b 13:c');
  },
);

test('an abort that compaction has removed during an outage is not taken for the next commit', async () => {
  const source = await rawSource('compact');
  source.stable = 0;
  source.add(at(0, 'x', { txn: 1 }));
  const copy = await copyOf(source);
  await copy.caughtUp();
  Object.assign(source, { entries: [], stable: undefined });
  source.add(at(2, 'a', { txn: 1 }), marker(3, 1, 'commit'));
  await expect.poll(() => committedOf(copy.target.shard('t'))).toBe('2:a');
});

test('a log without transactions gets no markers', async () => {
  const source = await rawSource();
  source.add(at(0, 'a'), at(2, 'b'));
  const { target } = await copyOf(source);
  await expect.poll(() => target.records('t')).toEqual([['0:a', '2:b']]);
});
