import { randomBytes } from 'node:crypto';
import { MAX_STATE_BYTES, type StorageEngine } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import type { StoreLimits } from '../src/index.ts';
import { decodeRow, encodeRow } from '../src/rows.ts';
import { batchAt, CREATE, dataKeys, drive, type Link, openOn, SMALLEST_LIMITS } from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const text = (bytes: number): string => randomBytes(bytes / 2).toString('hex');

async function readAll(engine: StorageEngine, id: string, maxBytes = 150_000): Promise<Buffer> {
  const { end } = await engine.recover(id, { epoch: 9 });
  const reader = await engine.openReader(id);
  const found: Uint8Array[] = [];
  for (let from = 0; from < end;) {
    const { bytes, next } = await reader.read(from, { maxBytes });
    found.push(bytes);
    from = next;
  }
  return Buffer.concat(found);
}

describe.each([false, true])('shared: %s', (shared) => {
  const world = { clock: new VirtualClock(), random: new SeededRandom(1), shared };
  const open = async (store: MemoryStore, link: Link = (call) => call()) =>
    (await drive(world.clock, openOn(store, link, world))).engine;

  test.each<[StoreLimits, StoreLimits]>([
    [{ maxValueBytes: 100_000, maxBatchChanges: 100 }, {}],
    [{ maxBatchBytes: 50_000 }, SMALLEST_LIMITS],
    [{}, SMALLEST_LIMITS],
  ])('the largest record and state are written under %j, and read and deleted under %j', async (first, second) => {
    const store = new MemoryStore(first);
    const options = { ...CREATE, state: randomBytes(MAX_STATE_BYTES) };
    const batches = [10, 8 * 1024 * 1024, 99_900, 100_000, 10].map((bytes, base) => batchAt(base, text(bytes)));
    const before = await open(store);
    await (await before.create('appended', options)).append(batches, { base: 0 });
    async function* chunks(): AsyncGenerator<Uint8Array> {
      yield* batches;
    }
    await before.ingest('copied', { ...options, end: 5, uid: 'one' }, chunks());
    expect(store.entries.filter(([, value]) => value.length > 4 * 1024 * 1024)).toHaveLength(0);
    store.limits = second;
    const engine = await open(store);
    for (const id of ['appended', 'copied']) {
      for (const maxBytes of [1, 150_000, 16_000_000])
        expect((await readAll(engine, id, maxBytes)).equals(Buffer.concat(batches))).toBe(true);
      expect(options.state.equals(await (await engine.openReader(id)).state())).toBe(true);
      await engine.delete(id);
    }
    expect(dataKeys(store)).toEqual([]);
  });

  test('a store of format 2 is read, and gets format 3 with its next commit', async () => {
    const store = new MemoryStore();
    const first = await open(store);
    await (await first.create('a', CREATE)).append([batchAt(0)], { base: 0 });
    await first.close();
    const key = Buffer.from('m');
    const value = encodeRow(key, { ...decodeRow(key, await store.get(key)), format: 2 });
    await store.batch([{ type: 'put', key, value }]);
    const second = await open(store);
    expect(await second.recover('a', { epoch: 2 })).toMatchObject({ end: 1 });
    await second.create('b', CREATE);
    expect(decodeRow(key, await store.get(key)).format).toBe(3);
  });

  test('many segments with the longest ids stay within the smallest limits', async () => {
    const store = new MemoryStore(SMALLEST_LIMITS);
    const engine = await open(store);
    const use = async (id: string): Promise<void> => {
      await (await engine.create(id, CREATE)).append([batchAt(0)], { base: 0 });
      await engine.delete(id);
    };
    await Promise.all(Array.from({ length: 50 }, (_, at) => use(String(at).padEnd(128, 'x'))));
    expect(dataKeys(store)).toEqual([]);
  });

  test.each([1, 2, 3, 4])('a crash after %i batches of an append leaves none of its parts', async (count) => {
    const store = new MemoryStore(SMALLEST_LIMITS);
    let left = Number.POSITIVE_INFINITY;
    const link: Link = (call, method) => (method === 'batch' && left-- <= 0 ? Promise.reject(new Error()) : call());
    const writer = await (await open(store, link)).create('a', CREATE);
    await writer.append([batchAt(0)], { base: 0 });
    const keys = dataKeys(store);
    left = count;
    await expect(writer.append([batchAt(1), batchAt(2, text(39_000))], { base: 1 })).rejects.toThrow();
    expect(dataKeys(store)).not.toEqual(keys);
    expect(await drive(world.clock, readAll(await open(store), 'a'))).toEqual(Buffer.from(batchAt(0)));
    expect(dataKeys(store)).toEqual(keys);
  });

  test.each([0, 1, 2])('a missing part %i is reported as damage', async (part) => {
    const store = new MemoryStore(SMALLEST_LIMITS);
    const engine = await open(store);
    await (await engine.create('a', CREATE)).append([batchAt(0, text(20_000)), batchAt(1)], { base: 0 });
    store.entries.splice(part, 1);
    await expect(readAll(engine, 'a')).rejects.toMatchObject({ code: 'CORRUPT' });
  });

  test.each<object>([{ maxValueBytes: 7999 }, { maxBatchChanges: '100' }, { maxBatchBytes: Number.NaN }, { max: 1 }])(
    'the limits %j are refused by name',
    (limits) => expect(open(new MemoryStore(limits))).rejects.toThrow(`limits.${Object.keys(limits)[0]} is`),
  );
});
