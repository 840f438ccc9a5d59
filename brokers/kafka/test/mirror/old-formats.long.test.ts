import { crc32 } from 'node:zlib';
import { systemClock } from '@robustmq/core';
import { checkBatch } from '@robustmq/core/internal/batch';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { upkeep } from '../../../../core/src/shard/upkeep/upkeep.ts';
import { at, committedOf } from '../../../../core/test/mirror/source-log.ts';
import { batchesOfResponse } from '../../src/mirror/fetched-batches.ts';
import { exactRecords, message, OLD_CODECS, timedBatch, wrapper } from './raw-records.ts';
import { copyOf, rawSource } from './raw-source.ts';

const NANOSECONDS = 1_700_000_000_123_456_789n;
const timestamp = fc.oneof(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), fc.bigInt(-1n, 2n ** 42n));
const text = fc.option(fc.string({ maxLength: 200 }));
const records = fc.array(fc.record({ gap: fc.nat(3), timestamp, key: text, value: text }), { minLength: 1 });
const set = fc.record({ magic: fc.nat(1), codec: fc.constantFrom(...OLD_CODECS), time: fc.bigInt(0n, 2n), records });
const log = fc.array(set, { minLength: 1 }).map((sets) => {
  const [entries, expected] = [[], []];
  let offset = 2 ** 33;
  for (const { magic, codec, time, records: drawn } of sets) {
    const appendTime = magic === 1 && time > 0n ? time : undefined;
    const written = drawn.map(({ gap, ...rest }) => {
      offset += gap + 1;
      return { ...rest, offset };
    });
    const read = written.map((one) => ({ ...one, timestamp: magic === 0 ? -1n : (appendTime ?? one.timestamp) }));
    expected.push(...read);
    if (codec !== 'none') entries.push(wrapper(magic, codec, written, appendTime));
    else entries.push(...read.map((one) => message(magic, { ...one, attributes: appendTime ? 8 : 0 })));
  }
  return { entries, expected };
});

test('old messages keep their offsets, timestamps, keys and values, wherever a response ends', () =>
  fc.assert(
    fc.property(log, fc.nat(), async ({ entries, expected }, cut) => {
      const all = Buffer.concat(entries);
      const first = await batchesOfResponse(all.subarray(0, cut % all.length), 0);
      const batches = [...first.batches, ...(await batchesOfResponse(all, first.end)).batches];
      for (const batch of batches) checkBatch(batch);
      expect(exactRecords(batches)).toEqual(expected);
    }),
  ));

test('a damaged old message is reported, and never becomes an invalid batch even if its checksum is right', () =>
  fc.assert(
    fc.property(log, fc.nat(), fc.nat(7), async ({ entries }, position, bit) => {
      const damaged = Buffer.from(entries[0]);
      damaged[16 + (position % (damaged.length - 16))] ^= 1 << bit;
      expect(await batchesOfResponse(damaged, 0)).toMatchObject({ batches: [], damage: { from: 0 } });
      damaged.writeUInt32BE(crc32(damaged.subarray(16)), 12);
      const { batches, damage } = await batchesOfResponse(damaged, 0);
      expect(exactRecords(batches).length === 0).toBe(damage !== undefined);
    }),
    { numRuns: 300 },
  ));

test('any timestamps survive in a batch whose header has safe integers', () =>
  fc.assert(
    fc.property(fc.array(timestamp, { minLength: 1 }), fc.nat(4), async (timestamps, attributes) => {
      const { batches } = await batchesOfResponse(timedBatch(5, timestamps, { attributes }), 5);
      checkBatch(batches[0]);
      expect(exactRecords(batches).map((one) => one.timestamp)).toEqual(timestamps);
    }),
  ));

test.each([0, 1])('a log in format %i is followed from inside a wrapper, and across restarts', async (magic) => {
  const source = await rawSource();
  const record = (offset) => ({ offset, value: 'v' });
  source.add(wrapper(magic, 'lz4', [0, 1, 3].map(record)));
  source.start = 1;
  const copy = await copyOf(source);
  for (const next of [message(magic, record(4)), message(magic, record(5)), at(6, 'v'), message(magic, record(7))]) {
    await copy.caughtUp();
    await copy.restart(() => source.add(next));
  }
  await copy.caughtUp();
  expect(await committedOf(copy.target.shard('t'))).toBe('1:v 3:v 4:v 5:v 6:v 7:v');
  await copy.restart(() => {
    source.entries.at(-1).bytes = message(magic, { offset: 7, value: 'other' });
  });
  await copy.mirror.reaches('t', { stop: { cause: 'truncated' } });
});

test('compaction keeps timestamps in nanoseconds exact, and removes their tombstones in time', async () => {
  let days = 0;
  const later = (kind) => () => systemClock[kind]() + days * 86_400_000;
  const clock = { ...systemClock, wall: later('wall'), monotonic: later('monotonic') };
  const source = await rawSource('compact');
  source.add(timedBatch(0, [NANOSECONDS, 2n ** 63n - 1n]), timedBatch(2, [NANOSECONDS + 1n], { areTombstones: true }));
  const copy = await copyOf(source, { clock });
  await copy.caughtUp();
  const shard = copy.target.shard('t');
  const compacted = async () => {
    await shard.log.rollNow();
    source.add(at(source.end, ['filler'.repeat(100)], { key: 'z' }));
    await copy.caughtUp();
    days += 2;
    await upkeep(shard.log);
    const all = exactRecords((await shard.read(0, { maxBytes: 1e6 })).chunks);
    return all.filter(({ key }) => key !== 'z').map((one) => one.timestamp);
  };
  expect(await compacted()).toEqual([2n ** 63n - 1n, NANOSECONDS + 1n]);
  expect(await compacted()).toEqual([2n ** 63n - 1n]);
});
