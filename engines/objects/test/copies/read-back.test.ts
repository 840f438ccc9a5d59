/** A store acknowledges a copy, and keeps one wrong byte of it. */
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test } from 'vitest';
import { YearCluster } from '../year/cluster.ts';
import { DAY, HOUR, MINUTE } from '../year/skipping-clock.ts';

const VALUE = Buffer.alloc(200_000, 'precious');

/** @param spared how many segments are stored correctly before the first wrong one */
async function withFaultyStore(overrides, { kind = 'objects', spared = 0, faults = 1 } = {}) {
  const site = new YearCluster(new SeededRandom(1), { warm: kind, cold: kind });
  const { clock, stores } = site;
  onTestFinished(() => site.running[0].process.kill());
  await site.start(1);
  const damaged = [];
  const { objects } = stores.get('cold').bucket;
  objects.set = (key, object) => {
    const bytes = Buffer.from(object.bytes);
    if (key.includes('/seg/') && spared-- <= 0 && damaged.length < faults) {
      bytes[bytes.lastIndexOf('precious')] ^= 1;
      damaged.push(key);
    }
    return Map.prototype.set.call(objects, key, { ...object, bytes });
  };
  await clock.run(site.running[0].storage.createTopic('t', { overrides }));
  const shard = () => site.shard('t', 0).shard;
  return {
    site,
    damaged,
    objects,
    shard,
    append: (key: string) =>
      clock.run(shard().append([encodeBatch([{ timestamp: clock.wall(), key: Buffer.from(key), value: VALUE }])])),
    async pass(ms: number) {
      for (let step = 0; step < 30; step++) await clock.skipTo(clock.monotonic() + ms / 30);
    },
    /** After a restart, so that no cache answers. */
    async readAt(offset: number) {
      site.running[0].process.kill();
      await site.start(1);
      return Buffer.concat((await clock.run(shard().read(offset, { maxBytes: 1 }))).chunks);
    },
  };
}

const archive = { to: 'cold', after: 10 * MINUTE, keepLocal: 0 };
const segment = { ms: 10 * MINUTE };

test.each([
  ['a move to another engine', {}, { engine: 'cold' }],
  ['archiving with keepLocal 0', { archive }],
  ['archiving in rounds', { archive: { to: 'cold', within: MINUTE, keepLocal: 0 } }],
  ['a move to a colder tier', { archive: { ...archive, to: 'warm', tiers: [{ to: 'cold', after: HOUR }] } }],
  ["the engine's own rewrite of its log", { engine: 'cold', segment }],
])('%s loses nothing', async (_, overrides, changes = undefined) => {
  for (const kind of ['objects', 'files']) {
    const { site, append, pass, readAt, damaged, objects } = await withFaultyStore(overrides, { kind });
    await append('a');
    if (changes) await site.clock.run(site.running[0].storage.alterTopic('t', changes));
    await pass(6 * HOUR);
    expect(damaged).toHaveLength(1);
    expect((await readAt(0)).includes(VALUE)).toBe(true);
    expect((await site.segments()).map(({ instance }) => instance)).not.toContain('hot');
    expect(objects.has(damaged[0])).toBe(false);
  }
});

test.each([
  ['a merge', { archive }, 8],
  ['compaction', { archive, cleanup: 'compact' }, 2],
])('%s within the store loses nothing', async (_, overrides, count) => {
  const { append, pass, readAt, damaged } = await withFaultyStore(overrides, { spared: count });
  for (let index = 0; index < count; index++) {
    await append(overrides.cleanup ? 'same' : `key ${index}`);
    await pass(HOUR);
  }
  await pass(2 * DAY);
  expect(damaged).toHaveLength(1);
  expect((await readAt(count - 1)).includes(VALUE)).toBe(true);
});

test('the erasure of trimmed records loses no other', async () => {
  const { site, shard, append, pass, readAt, damaged } = await withFaultyStore({ archive }, { spared: 1 });
  await append('trimmed');
  await append('kept');
  await pass(HOUR);
  await site.clock.run(shard().trim(1));
  await pass(2 * DAY);
  expect(damaged).toHaveLength(1);
  expect((await readAt(1)).includes(VALUE)).toBe(true);
});

test('the original stays for as long as every copy is wrong', async () => {
  const { site, append, pass, readAt, damaged } = await withFaultyStore({ archive }, { faults: Infinity });
  await append('a');
  await pass(6 * HOUR);
  expect(damaged.length).toBeGreaterThan(1);
  expect(await site.archived()).toEqual([]);
  expect((await readAt(0)).includes(VALUE)).toBe(true);
});
