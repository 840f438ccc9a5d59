import { systemClock } from '@robustmq/core';
import { describe, expect, test } from 'vitest';
import { PieceCache } from '../src/read/piece-cache.ts';
import { joinViews } from '../src/read/run.ts';
import { codeOf } from './image-world.ts';
import { StoredObjects } from './stored-objects.ts';

const OBJECT = Buffer.from(Array.from({ length: 1050 }, (_, i) => i % 251));
const PLACE = { key: 'k', objectBytes: OBJECT.length };

function world(options: { cacheBytes?: number; mergePieces?: number } = {}) {
  const store = new StoredObjects();
  store.objects.set('k', OBJECT);
  const pieces = new PieceCache(store, { clock: systemClock, pieceBytes: 100, cacheBytes: 10_000, ...options });
  const range = async (at: number, bytes: number, signal?: AbortSignal) =>
    Buffer.from(joinViews(await pieces.range(PLACE, at, bytes, signal === undefined ? {} : { signal })));
  const asked = () => store.asked.splice(0).map(({ at, bytes }) => [at, bytes]);
  return { store, pieces, range, asked };
}

/** Blocks the store's reads until the returned function is called. */
function blockReads(store: StoredObjects): (failure?: Error) => void {
  let release = (_failure?: Error): void => {};
  const gate = new Promise<void>((resolve, reject) => {
    release = (failure) => (failure === undefined ? resolve() : reject(failure));
  });
  gate.catch(() => {});
  store.gate = () => gate;
  return release;
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('pieces of objects', () => {
  test('that were written are freed at their eviction, unless a reader or an upload may still hold them', async () => {
    const { pieces } = world();
    const [unread, read, shared] = [1, 2, 3].map((fill) => Buffer.allocUnsafeSlow(100).fill(fill));
    pieces.put({ key: 'unread' }, [unread], true);
    pieces.put({ key: 'read' }, [read], true);
    pieces.put({ key: 'shared' }, [shared]);
    const reading = pieces.range({ key: 'read', objectBytes: 100 }, 0, 100);
    pieces.put({ key: 'large' }, [Buffer.alloc(10_000)]);
    expect([unread, read, shared].map(({ length }) => length)).toEqual([0, 100, 100]);
    expect(Buffer.from(joinViews(await reading))).toEqual(Buffer.alloc(100, 2));
  });

  test('are smaller in a write-ahead object, and neighbors that are read together share a request', async () => {
    const { pieces, asked } = world();
    const object = { key: 'k', objectBytes: OBJECT.length, isLog: true };
    const starts = [16, 1, 8, 300];
    const views = await Promise.all(starts.map((at) => pieces.range(object, at, 3)));
    expect(views.map((each) => Buffer.from(joinViews(each)))).toEqual(starts.map((at) => OBJECT.subarray(at, at + 3)));
    expect(asked()).toEqual([
      [0, 21],
      [294, 14],
    ]);
  });

  test('are fetched whole, aligned to their size, and only once', async () => {
    const { range, asked, pieces } = world();
    expect(await range(150, 20)).toEqual(OBJECT.subarray(150, 170));
    expect(asked()).toEqual([[100, 100]]);
    expect(await range(199, 1)).toEqual(OBJECT.subarray(199, 200));
    expect(await range(0, 0)).toEqual(Buffer.alloc(0));
    expect(asked()).toEqual([]);
    // the last piece ends with the object
    expect(await range(1010, 40)).toEqual(OBJECT.subarray(1010, 1050));
    expect(asked()).toEqual([[1000, 50]]);
    expect(pieces.stats()).toEqual({ bytes: 150, hits: 1, misses: 2 });
  });

  test('that are missing and adjacent share a request up to a limit, skipping cached ones', async () => {
    const { range, asked } = world({ mergePieces: 3 });
    await range(450, 1);
    expect(asked()).toEqual([[400, 100]]);
    expect(await range(0, 1050)).toEqual(OBJECT);
    expect(asked()).toEqual([
      [0, 300],
      [300, 100],
      [500, 300],
      [800, 250],
    ]);
    expect(await range(0, 1050)).toEqual(OBJECT);
    expect(asked()).toEqual([]);
  });

  test('in flight are shared by all callers', async () => {
    const { store, range, asked } = world();
    const release = blockReads(store);
    const reads = [range(0, 150), range(120, 10), range(150, 100), range(0, 1)];
    await turn();
    expect(asked()).toEqual([
      [0, 200],
      [200, 100],
    ]);
    release();
    expect(await Promise.all(reads)).toEqual([
      OBJECT.subarray(0, 150),
      OBJECT.subarray(120, 130),
      OBJECT.subarray(150, 250),
      OBJECT.subarray(0, 1),
    ]);
  });

  test('that fail to load reject all waiters, and are fetched again by the next caller', async () => {
    const { store, range, asked } = world();
    const release = blockReads(store);
    const reads = [range(0, 10), range(5, 10)].map((read) => read.catch((error: Error) => error.message));
    await turn();
    release(new Error('cut'));
    expect(await Promise.all(reads)).toEqual(['cut', 'cut']);
    store.gate = async () => {};
    expect(await range(0, 10)).toEqual(OBJECT.subarray(0, 10));
    expect(asked()).toEqual([
      [0, 100],
      [0, 100],
    ]);
  });

  test('keep loading when one caller aborts, and are cancelled when all do', async () => {
    const { store, range, asked } = world();
    const release = blockReads(store);
    const [one, two] = [new AbortController(), new AbortController()];
    const first = codeOf(range(0, 10, one.signal));
    const second = range(0, 10, two.signal);
    await turn();
    one.abort();
    expect(await first).toBe('ABORTED');
    expect(store.asked[0]?.options?.signal?.aborted).toBe(false);
    release();
    expect(await second).toEqual(OBJECT.subarray(0, 10));
    // the request is cancelled once no caller is left
    const later = blockReads(store);
    const third = codeOf(range(100, 10, one.signal));
    expect(await third).toBe('ABORTED');
    const alone = codeOf(range(100, 10, two.signal));
    await turn();
    two.abort();
    expect(await alone).toBe('ABORTED');
    expect(store.asked.at(-1)?.options?.signal?.aborted).toBe(true);
    // the next caller starts a new request
    const next = range(100, 10);
    await turn();
    later();
    expect(await next).toEqual(OBJECT.subarray(100, 110));
    expect(asked()).toEqual([
      [0, 100],
      [100, 100],
      [100, 100],
    ]);
  });

  test('are evicted in LRU order, and views already returned stay valid', async () => {
    const { range, asked, pieces } = world({ cacheBytes: 300 });
    const views = await pieces.range(PLACE, 0, 100);
    await range(100, 1);
    await range(200, 1);
    await range(0, 1);
    await range(300, 1);
    asked();
    await range(0, 1);
    await range(200, 1);
    expect(asked()).toEqual([]);
    await range(100, 1);
    expect(asked()).toEqual([[100, 100]]);
    expect(pieces.stats().bytes).toBe(300);
    for (let at = 0; at < 1000; at += 100) await range(at, 1);
    expect(Buffer.from(joinViews(views))).toEqual(OBJECT.subarray(0, 100));
  });

  test('that exceed the cache size are returned but not cached', async () => {
    const { range, asked, pieces } = world({ cacheBytes: 250 });
    expect(await range(0, 400)).toEqual(OBJECT.subarray(0, 400));
    expect(pieces.stats().bytes).toBe(0);
    expect(await range(0, 1)).toEqual(OBJECT.subarray(0, 1));
    expect(asked()).toEqual([
      [0, 400],
      [0, 100],
    ]);
  });

  test('of a newly stored object are cached without copying', async () => {
    const { range, asked, pieces } = world();
    const chunks = [OBJECT.subarray(0, 30), OBJECT.subarray(30, 555), OBJECT.subarray(555)];
    pieces.put({ key: 'k' }, chunks);
    expect(await range(20, 600)).toEqual(OBJECT.subarray(20, 620));
    const [view] = await pieces.range(PLACE, 40, 200);
    expect(view?.bytes.buffer).toBe(OBJECT.buffer);
    expect(await range(0, 1050)).toEqual(OBJECT);
    expect(asked()).toEqual([]);
    expect(pieces.stats().bytes).toBe(1050);
    pieces.put({ key: 'k' }, chunks);
    expect(pieces.stats().bytes).toBe(1050);
    pieces.drop('k');
    expect(pieces.stats().bytes).toBe(0);
    await range(0, 1);
    expect(asked()).toEqual([[0, 100]]);
  });

  test('of an object dropped during the fetch are returned but not cached', async () => {
    const { store, range, pieces } = world();
    const release = blockReads(store);
    const read = range(0, 10);
    await turn();
    pieces.drop('k');
    release();
    expect(await read).toEqual(OBJECT.subarray(0, 10));
    expect(pieces.stats().bytes).toBe(0);
  });

  test('outside the object are refused', async () => {
    const { range, pieces } = world();
    for (const [at, bytes] of [
      [-1, 5],
      [1050, 1],
      [0, 1051],
      [0, Number.NaN],
    ] as const)
      expect(await codeOf(range(at, bytes))).toBe('INVALID_ARGUMENT');
    pieces.put({ key: 'k' }, [OBJECT]);
    expect(pieces.kept(PLACE, 1000, 100)).toBeUndefined();
    expect(pieces.kept(PLACE, 1000, 50)).toHaveLength(1);
  });
});
