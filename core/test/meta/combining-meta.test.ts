import { StorageError } from '@robustmq/core';
import { combiningMeta, META_LIMITS } from '@robustmq/core/internal/meta';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { seed } from '../../../test/support/seeds.ts';

/** `around` gets each commit that reaches Meta, as a function. */
function setUp(around = (commit) => commit()) {
  const inner = new MemoryMeta();
  const sent = [];
  const commit = (mutation) => {
    sent.push(mutation);
    return around(() => inner.commit(mutation));
  };
  return { inner, sent, meta: combiningMeta({ commit }, new SeededRandom(seed)) };
}

let ids = 0;
const change = (key, revision = 0, value = Buffer.from(key)) => ({
  id: `m${ids++}`,
  guards: [{ key, revision }],
  puts: [{ key, value }],
});
const lostReply = () => new StorageError('META_UNAVAILABLE', 'the reply was lost', { outcome: 'unknown' });

test('the mutations of one turn share commits within the limits, and each learns the revision of its row', async () => {
  const { inner, meta, sent } = setUp();
  const keys = Array.from({ length: 640 }, (_, at) => `row/${at}`);
  const results = await Promise.all(keys.map((key) => meta.commit(change(key))));
  expect(sent).toHaveLength((2 * keys.length) / META_LIMITS.operations);
  for (const [at, key] of keys.entries())
    expect(results[at]).toEqual({ ok: true, revision: (await inner.get(key)).revision });
});

test('a failed guard fails only its own mutation', async () => {
  const { inner, meta } = setUp();
  const results = await Promise.all([change('a'), change('b', 7), change('c')].map((one) => meta.commit(one)));
  expect(results).toMatchObject([{ ok: true }, { ok: false, key: 'b', revision: 0 }, { ok: true }]);
  expect((await inner.list({ prefix: '' })).entries.map(({ key }) => key)).toEqual(['a', 'c']);
});

test('a mutation that is too large fails alone', async () => {
  const { meta } = setUp();
  const large = change('b', 0, Buffer.alloc(META_LIMITS.bytes));
  const results = await Promise.allSettled([change('a'), large, change('c')].map((one) => meta.commit(one)));
  expect(results.map(({ value, reason }) => value?.ok ?? reason.code)).toEqual([true, 'META_LIMIT', true]);
});

test('after a lost reply, a retry learns that its mutation was applied, also without the others', async () => {
  let calls = 0;
  const { inner, meta } = setUp((commit) =>
    ++calls > 2 ? commit() : commit().then(() => Promise.reject(lostReply())),
  );
  const [a, b] = [change('a'), change('b')];
  await expect(Promise.any([meta.commit(a), meta.commit(b)])).rejects.toThrow();
  await expect(meta.commit(b)).rejects.toMatchObject({ outcome: 'unknown' });
  const applied = { ok: true, revision: (await inner.get('a')).revision };
  expect([await meta.commit(b), await meta.commit(a), calls]).toEqual([applied, applied, 3]);
});

test('rival writers that guard what they read lose no update, whichever requests and replies are lost', async () => {
  const random = new SeededRandom(seed);
  const { inner, meta, sent } = setUp(async (commit) => {
    if (random.next() < 0.1) throw lostReply();
    const result = await commit();
    if (random.next() < 0.1) throw lostReply();
    return result;
  });
  const commit = (mutation) => meta.commit(mutation).catch(() => commit(mutation));
  const read = async (key) => {
    const found = await inner.get(key);
    return { key, revision: found?.revision ?? 0, count: Number(Buffer.from(found?.value ?? '0')) };
  };
  const keys = Array.from({ length: 12 }, (_, at) => `counter/${at}`);
  const anyKey = () => keys[Math.floor(random.next() * keys.length)];
  const expected = new Map(keys.map((key) => [key, 0]));
  for (let round = 0; round < 300; round++) {
    const plans = await Promise.all(Array.from({ length: 6 }, () => Promise.all([read(anyKey()), read(anyKey())])));
    const increment = async ([own, other]) => {
      const mutation = change(own.key, own.revision, Buffer.from(`${own.count + 1}`));
      mutation.guards.push({ key: other.key, revision: other.revision });
      return (await commit(mutation)).ok ? [[own.key, other.key]] : [];
    };
    const applied = (await Promise.all(plans.map(increment))).flat();
    for (const [own] of applied) expected.set(own, expected.get(own) + 1);
    // two mutations that each change what the other has read cannot both apply
    const skewed = applied.filter(([a, b]) => a !== b && applied.some(([c, d]) => c === b && d === a));
    expect(skewed).toEqual([]);
  }
  expect(await Promise.all(keys.map(async (key) => [key, (await read(key)).count]))).toEqual([...expected]);
  expect(sent.filter(({ puts }) => puts.length > 1).length).toBeGreaterThan(100);
});
