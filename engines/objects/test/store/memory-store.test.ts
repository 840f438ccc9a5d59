import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { Bucket, type BucketOptions } from '../support/bucket.ts';
import { HEAVY_FAULTS, NO_FAULTS } from '../support/fault-profile.ts';
import { MemoryStore, type MemoryStoreOptions } from '../support/memory-store.ts';
import { errorKindOf } from './contract.ts';

function world(seed: number, store: Partial<MemoryStoreOptions> = {}, bucket: Partial<BucketOptions> = {}) {
  const clock = new VirtualClock();
  const random = new SeededRandom(seed);
  const opened = new Bucket({ clock, random, ...bucket });
  const connect = (overrides: Partial<MemoryStoreOptions> = {}) =>
    new MemoryStore({ bucket: opened, clock, random, ...store, ...overrides });
  return { clock, random, bucket: opened, store: connect(), connect };
}

const BODY = [Buffer.from('x')];

/** Returns the trace of many requests under injected faults. */
async function trace(seed: number): Promise<string[]> {
  const { clock, bucket, store } = world(seed, { weather: HEAVY_FAULTS });
  const events: string[] = [];
  for (let i = 0; i < 200; i++) {
    const key = `k${i % 7}`;
    const send = [
      () => store.put(key, [Buffer.from(`${i}`)], { uid: `u${i}`, ifAbsent: i % 2 === 0 }),
      () => store.getRange(key, 0, 1),
      () => store.head(key),
      () => store.delete(key),
      () => store.list({ prefix: 'k', limit: 3 }),
    ][i % 5];
    const note = (what: string) => events.push(`${Math.round(clock.monotonic())} ${i} ${what}`);
    send?.().then(
      (value) => note(JSON.stringify(value) ?? 'done'),
      (error: { trouble: string }) => note(error.trouble),
    );
    await clock.advance(30);
  }
  await clock.advance(3_600_000);
  return [...events, ...[...bucket.objects].map(([key, { uid }]) => `${key} ${uid}`)];
}

test('the seed determines the faults', async () => {
  const first = await trace(7);
  expect(first.length).toBeGreaterThan(200);
  expect(await trace(7)).toEqual(first);
  expect(await trace(8)).not.toEqual(first);
});

test('the HEAVY_FAULTS profile produces every kind of fault', async () => {
  const seen = new Set((await Promise.all([1, 2, 3].map(trace))).flat().map((event) => event.split(' ')[2]));
  for (const trouble of ['unreachable', 'timeout', 'slow-down', 'server', 'truncated', 'exists', 'done'])
    expect(seen, trouble).toContain(trouble);
});

describe('a request', () => {
  test('that is delayed still arrives after it has timed out, later calls have completed and its connection has closed', async () => {
    const { clock, bucket, store, connect } = world(1, { requestTimeoutMs: 1000 });
    const zombie = connect({ interfere: () => ({ kind: 'late', byMs: 60_000 }) });
    const putting = errorKindOf(zombie.put('a', BODY, { uid: 'zombie' }));
    await clock.advance(1000);
    expect(await putting).toBe('timeout');
    zombie.close();
    await store.put('a', BODY, { uid: 'second' });
    await store.delete('a');
    await clock.advance(60_000);
    expect(bucket.get('a').uid).toBe('zombie');
  });

  test('that was sent is still applied after its caller aborts', async () => {
    const { clock, bucket, store } = world(1, { weather: { ...NO_FAULTS, delayMs: 100 } });
    const abort = new AbortController();
    const putting = errorKindOf(store.put('a', BODY, { uid: 'u', signal: abort.signal }));
    abort.abort();
    expect(await putting).toBe('aborted');
    expect(bucket.objects.size).toBe(0);
    await clock.advance(300);
    expect(bucket.objects.size).toBe(1);
  });

  test('may overtake another', async () => {
    const orders = new Set<string>();
    for (let seed = 0; seed < 20; seed++) {
      const { clock, bucket, store } = world(seed, { weather: { ...NO_FAULTS, delayMs: 100 } });
      const puts = [store.put('a', BODY, { uid: 'first' }), store.put('a', BODY, { uid: 'second' })];
      await clock.advance(300);
      await Promise.all(puts);
      orders.add(bucket.get('a').uid);
    }
    expect([...orders].sort()).toEqual(['first', 'second']);
  });

  test('fails if its body is modified before it settles', async () => {
    const { clock, store } = world(1, { weather: { ...NO_FAULTS, delayMs: 100 } });
    const body = Buffer.from('before');
    const putting = store.put('a', [body], { uid: 'u' });
    const outcome = expect(putting).rejects.toThrow('the body was changed');
    body.fill(0);
    await clock.advance(300);
    await outcome;
  });
});

describe('a bucket', () => {
  test('records when a key is overwritten by another uid', async () => {
    const { bucket, store } = world(1);
    for (const uid of ['a', 'a', 'b']) await store.put('k', BODY, { uid });
    expect(bucket.overwritten).toEqual([{ key: 'k', was: 'a', is: 'b' }]);
  });

  test('with a stale LIST temporarily omits new objects and shows deleted ones', async () => {
    const { clock, store } = world(3, {}, { staleListMs: 60_000 });
    const keys = async () => (await store.list({ prefix: '', limit: 100 })).objects.map(({ key }) => key);
    const all = Array.from({ length: 20 }, (_, i) => `k${10 + i}`);
    for (const key of all) await store.put(key, BODY, { uid: 'u' });
    expect((await keys()).length).toBeLessThan(20);
    await clock.advance(60_000);
    expect(await keys()).toEqual(all);
    for (const key of all) await store.delete(key);
    expect((await keys()).length).toBeGreaterThan(0);
    expect(await store.head('k10')).toBeUndefined();
    await clock.advance(60_000);
    expect(await keys()).toEqual([]);
  });

  test('refuses parts that are too small, out of order or unknown', async () => {
    const { store } = world(1, {}, { minPartBytes: 10 });
    const begin = () => store.beginUpload('a', { uid: 'u' });
    const small = await begin();
    const parts = [await store.putPart('a', small, 1, BODY), await store.putPart('a', small, 2, BODY)];
    expect(await errorKindOf(store.completeUpload('a', small, parts))).toBe('refused');
    expect(await errorKindOf(store.completeUpload('a', small, [...parts].reverse()))).toBe('refused');
    expect(await errorKindOf(store.completeUpload('a', small, []))).toBe('refused');
    expect(await errorKindOf(store.putPart('a', small, 0, BODY))).toBe('refused');
    expect(await errorKindOf(store.putPart('b', small, 1, BODY))).toBe('no-upload');
    await store.completeUpload('a', small, parts.slice(0, 1));
    expect(await errorKindOf(store.completeUpload('a', small, parts.slice(0, 1)))).toBe('no-upload');
  });

  test('that is full, counting parts, refuses writes until something is deleted', async () => {
    const { bucket, store } = world(1);
    bucket.limitBytes = 2;
    await store.put('a', BODY, { uid: 'u' });
    const upload = await store.beginUpload('b', { uid: 'u' });
    await store.putPart('b', upload, 1, BODY);
    expect(await errorKindOf(store.put('c', BODY, { uid: 'u' }))).toBe('full');
    await store.delete('a');
    await store.put('c', BODY, { uid: 'u' });
  });
});
