import { splitBatch } from '@robustmq/core/internal/batch';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, test, vi } from 'vitest';
import { at, committedOf, marker, mirrorOn } from '../../../../core/test/mirror/source-log.ts';
import { message } from './raw-records.ts';
import { copyOf, rawSource } from './raw-source.ts';
import { Side } from './sides.ts';

const MIB = 2 ** 20;
const contentOf = async ({ target }) => (await committedOf(target.shard('t'))).replace(/x+/g, 'x');
const stopsAt = ({ mirror }, text) =>
  mirror.reaches('t', { stop: { cause: 'invalid-batch', message: expect.stringMatching(text) } });

test('each oversized record is named and skipped by itself, and its neighbors are copied', async () => {
  const source = await rawSource();
  const large = 'x'.repeat(17 * MIB);
  source.add(at(0, 'a'), at(1, ['b', large, 'c', large], { txn: 1 }));
  source.stable = 1;
  const copy = await copyOf(source);
  await stopsAt(copy, /offset 2, partition 0 has a record of 178\d{5} bytes, but .* accept \d+/);
  expect(await contentOf(copy)).toBe('0:a');
  await copy.mirror.resume('t');
  await stopsAt(copy, 'offset 2,');
  await copy.restart();
  await copy.mirror.resume('t', { acceptGap: true });
  await stopsAt(copy, 'offset 4,');
  await copy.mirror.resume('t', { acceptGap: true });
  await copy.caughtUp();
  await copy.restart(() => {
    source.add(marker(5, 1, 'commit'), at(6, 'd'));
    source.stable = undefined;
  });
  await copy.caughtUp();
  expect(await contentOf(copy)).toBe('0:a 1:b 3:c 6:d');
  await copy.mirror.reaches('t', { skipped: [2, 4].map((from) => ({ shard: 0, from, to: from + 1 })) });
});

test.each([1, 16])(
  'a batch is split, and continued after a crash between its pieces with a limit of %i MiB',
  async (limit) => {
    const source = await rawSource();
    const copy = await copyOf(source);
    await copy.caughtUp();
    const batch = at(0, new Array(3).fill('x'.repeat(0.75 * MIB)));
    await copy.restart(async () => {
      source.add(batch);
      await copy.target.shard('t').copy((await splitBatch(batch, MIB, 0)).slice(0, 1), { from: 0 });
      vi.spyOn(servicesOf(copy.target.storage).mirrors, 'maxBatchBytes').mockReturnValue(limit * MIB);
    });
    await copy.caughtUp();
    await copy.restart(() => source.add(at(3, 'a')));
    await copy.caughtUp();
    expect(await contentOf(copy)).toBe('0:x 1:x 2:x 3:a');
  },
);

test.each([
  ['records', () => at(1, 'xy'), 65],
  ['last offset', () => at(1, 'xy'), 24],
  ['magic', () => at(1, 'xy'), 16],
  ['old message', () => message(1, { offset: 2, value: 'x' }), 20],
])('only the batch with the damaged %s is skipped', async (_, make, position) => {
  const source = await rawSource();
  source.add(at(0, 'a'), make(), at(3, 'b'));
  source.entries[1].bytes[position] ^= 0x10;
  const copy = await copyOf(source);
  await stopsAt(copy, 'offsets 1 to 2, partition 0');
  expect(await contentOf(copy)).toBe('0:a');
  await copy.mirror.resume('t', { acceptGap: true });
  await copy.caughtUp();
  expect(await contentOf(copy)).toBe('0:a 3:b');
});

test.each([
  ['commit', '0:a'],
  ['abort', ''],
])('a transaction whose damaged %s marker is skipped keeps its outcome', async (ending, visible) => {
  const source = await rawSource();
  source.add(at(0, 'a', { txn: 1 }), marker(1, 1, ending).fill(9, 30, 34));
  if (ending === 'abort') source.aborted = [{ producerId: 1, firstOffset: 0 }];
  const copy = await copyOf(source);
  await stopsAt(copy, 'offset 1,');
  await copy.mirror.resume('t', { acceptGap: true });
  await copy.caughtUp();
  await copy.restart(() => source.add(at(2, 'b', { txn: 1 }), marker(3, 1, 'commit')));
  await copy.caughtUp();
  expect(await contentOf(copy)).toBe(`${visible} 2:b`.trim());
});

test('a mirror remembers only its latest skips', async () => {
  const { storage, mirrors, topic } = await mirrorOn((await Side.open()).storage);
  for (let from = 0; from < 300; from++) {
    const skippable = { shard: 0, from, to: from + 1 };
    await mirrors.stop(topic, { cause: 'invalid-batch', message: '', skippable });
    await mirrors.skip(topic, skippable);
  }
  expect(storage.topic('t').mirror.skipped).toHaveLength(256);
  expect(storage.topic('t').mirror.skipped.at(-1).from).toBe(299);
});
