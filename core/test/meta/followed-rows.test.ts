import { silentLogger } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { FollowedRows } from '../../src/meta/followed-rows.ts';

const codec = { encode: (row) => Buffer.from(row), decode: (bytes) => Buffer.from(bytes).toString() };

async function setUp() {
  const meta = new MemoryMeta();
  const world = { clock: new VirtualClock(), random: new SeededRandom(1), logger: silentLogger };
  const rows = await FollowedRows.open({ meta, prefix: 'p/', codec, ...world });
  onTestFinished(() => rows.close());
  const commit = async (mutation) => {
    const { revision } = await meta.commit({ id: world.random.uuid(), ...mutation });
    await expect.poll(() => rows.revision).toBe(revision);
    return revision;
  };
  return { rows, commit };
}

const put = (key) => ({ key: `p/${key}`, value: codec.encode(key) });

test('a late response to a write does not bring back a row whose deletion the watch has passed', async () => {
  const { rows, commit } = await setUp();
  const written = await commit({ puts: [put('a')] });
  await commit({ deletes: ['p/a'] });
  rows.take('a', 'a', written);
  expect(rows.get('a')).toBeUndefined();
});

test('the watch applies every row of one commit, and a newer row is taken ahead of it', async () => {
  const { rows, commit } = await setUp();
  const revision = await commit({ puts: [put('a'), put('b')] });
  rows.take('c', 'c', revision + 1);
  expect([...rows.entries()].map(([key]) => key)).toEqual(['a', 'b', 'c']);
});
