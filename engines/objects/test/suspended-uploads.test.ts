import { encodeBatch, noopMetrics, silentLogger } from '@robustmq/core';
import { ENGINE_CONTEXT_DEFAULTS, SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, test, vi } from 'vitest';
import { advanceUntil } from '../../../core/test/advance-until.ts';
import { openObjects } from '../src/open.ts';
import { RetryingStore } from '../src/store/retrying.ts';
import { backendOf } from './support/backend.ts';
import { Bucket } from './support/bucket.ts';
import { MemoryStore } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

const MINUTE = 60_000;
const SEGMENT = { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) };

/** Each stores a segment whose id is also in its record. */
const UPLOADS = [
  ['an append', 'put', async (engine, id) => (await engine.create(id, SEGMENT)).append([batchOf(id)], { base: 0 })],
  ['a small copy', 'put', (engine, id) => ingest(engine, id, {})],
  ['a large copy', 'putStream', (engine, id) => ingest(engine, id, { sharing: { group: 'g' }, bytes: 2 ** 30 })],
];

describe.each(UPLOADS)('%s that a node has uploaded but not committed', (_, method, upload) => {
  test('is erased while the node is down, and fails if the node returns', async () => {
    const { clock, away, other, run, maintain, isStored } = await start();
    await run(upload(away, 'committed-before'));
    const [stored, released] = [Promise.withResolvers(), Promise.withResolvers()];
    const original = RetryingStore.prototype[method];
    const spy = vi.spyOn(RetryingStore.prototype, method).mockImplementation(async function (...args) {
      spy.mockRestore();
      const result = await original.apply(this, args);
      stored.resolve();
      await released.promise;
      return result;
    });
    const unfinished = upload(away, 'never-committed').catch((error) => error);
    await run(stored.promise);
    await maintain(other);
    expect(isStored('never-committed')).toBe(true);

    await clock.advance(30 * MINUTE);
    await maintain(other);
    await clock.advance(MINUTE);
    await maintain(other);
    expect(['committed-before', 'never-committed'].map(isStored)).toEqual([true, false]);

    await maintain(away);
    released.resolve();
    expect(await run(unfinished)).toMatchObject({ code: 'FENCED' });
    await run(upload(away, 'committed-after'));
    await run(Promise.all([away.close(), other.close()]));
  });
});

test('deletions that arrive after the node has returned do not hit its new uploads', async () => {
  const { clock, away, other, run, maintain, isStored } = await start();
  const [[, , append]] = UPLOADS;
  await run(append(away, 'committed-before'));
  await maintain(other);
  await clock.advance(30 * MINUTE);
  await maintain(other);
  await clock.advance(MINUTE);
  const spy = vi.spyOn(RetryingStore.prototype, 'delete').mockImplementation(async function (...args) {
    spy.mockRestore();
    await away.maintain({ requestBudget: 1000, signal: new AbortController().signal });
    await append(away, 'committed-after');
    await this.delete(...args);
  });
  await maintain(other);
  expect(['committed-before', 'committed-after'].map(isStored)).toEqual([true, true]);
  await run(Promise.all([away.close(), other.close()]));
});

test.each([
  ['creates', (engine, id) => engine.create(`${id}-new`, SEGMENT).then(() => 1)],
  ['recovers', (engine, id) => engine.recover(id, { epoch: 2 }).then(({ end }) => end)],
])('a node that has returned %s segments at once, before its next maintenance', async (_, open) => {
  const { clock, away, other, run, maintain } = await start();
  const [[, , append]] = UPLOADS;
  const ids = ['a', 'b', 'c'];
  for (const id of ids) await run(append(other, id));
  await maintain(other);
  await clock.advance(30 * MINUTE);
  await maintain(other);
  expect(await run(Promise.all(ids.map((id) => open(away, id))))).toEqual([1, 1, 1]);
  await run(append(away, 'committed-after'));
  await run(Promise.all([away.close(), other.close()]));
});

/** Two nodes on one bucket. The cluster takes the first one to be down. */
async function start() {
  const [clock, random, meta] = [new VirtualClock(), new SeededRandom(1), new MemoryMeta()];
  const bucket = new Bucket({ clock, random });
  const { signal } = new AbortController();
  const run = (work) => advanceUntil(clock, work, 100);
  const ctx = {
    ...ENGINE_CONTEXT_DEFAULTS,
    instance: 'cold',
    config: settingsOf({}),
    clock,
    random,
    meta,
    signal,
    logger: silentLogger,
    metrics: noopMetrics,
    health: () => {},
    usage: () => {},
    registeredNodes: async () => [{ id: 1, isUp: false }],
  };
  const open = (node) => run(openObjects({ ...ctx, node }, backendOf(new MemoryStore({ bucket, clock, random }))));
  return {
    clock,
    run,
    away: await open(1),
    other: await open(2),
    maintain: (engine) => run(engine.maintain({ requestBudget: 1000, signal })),
    isStored: (text) => [...bucket.objects.values()].some(({ bytes }) => Buffer.from(bytes).includes(text)),
  };
}

function ingest(engine, id, options) {
  async function* batches() {
    yield batchOf(id);
  }
  return engine.ingest(id, { ...SEGMENT, end: 1, uid: id, ...options }, batches());
}

function batchOf(text) {
  return encodeBatch([{ key: null, value: Buffer.from(text), timestamp: 0 }]);
}
