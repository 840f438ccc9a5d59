import { type EngineDefinition, type EngineHealth, StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { afterEach, describe, expect, it } from 'vitest';
import { Backoffs } from '../../src/shard/backoffs.ts';
import type { LogShard } from '../../src/shard/shard.ts';
import { batch, type Node, openInstanceOf, openMemoryInstance, openNode, shardOf } from './harness.ts';

const TRANSIENT_ERROR = new StorageError('STORE_UNAVAILABLE', 'the store is away');
const PERMANENT_ERROR = new StorageError('IO_ERROR', 'the disk is broken');

describe('Backoff after a failure', () => {
  it.each([
    ['is transient', TRANSIENT_ERROR, [1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]],
    ['is permanent', PERMANENT_ERROR, [10_000, 20_000, 40_000, 80_000, 160_000, 320_000, 600_000, 600_000]],
  ] as const)('doubles each time for an error that %s', (_, error, delays) => {
    const backoffs = new Backoffs();
    for (const ms of delays) {
      backoffs.add('k', 7, error);
      expect(backoffs.until('k')).toBe(7 + ms);
    }
  });

  it('can be cut short only once, until the key is forgotten', () => {
    const backoffs = new Backoffs();
    expect(backoffs.wake('k')).toBe(false);
    backoffs.add('k', 0, TRANSIENT_ERROR);
    expect([backoffs.wake('k'), backoffs.has('k', 0)]).toEqual([true, false]);
    backoffs.add('k', 0, TRANSIENT_ERROR);
    expect([backoffs.wake('k'), backoffs.until('k')]).toEqual([false, 2000]);
    backoffs.keepOnly(new Set());
    backoffs.add('k', 0, TRANSIENT_ERROR);
    expect([backoffs.until('k'), backoffs.wake('k')]).toEqual([1000, true]);
  });
});

const nodes: Node[] = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

/**
 * Sets up one sealed segment that is due for archiving. The test controls the archive engine's failures and health
 * reports.
 */
async function setUpFailingArchive() {
  const clock = new VirtualClock();
  const meta = new MemoryMeta();
  const store: { error: StorageError | undefined; tries: number; takesMs: number; tell(health: EngineHealth): void } = {
    error: TRANSIENT_ERROR,
    tries: 0,
    takesMs: 0,
    tell: () => {},
  };
  const definition: EngineDefinition = {
    ...(memoryEngine as EngineDefinition),
    // an archive must be durable
    capabilities: { ...memoryEngine.capabilities, durability: 'fsync' },
    open: async (ctx) => {
      store.tell = ctx.health;
      const engine = await (memoryEngine as EngineDefinition).open(ctx);
      const ingest = engine.ingest.bind(engine);
      engine.ingest = async (...args) => {
        store.tries++;
        await new Promise<void>((resolve) => void clock.timer(store.takesMs, resolve));
        if (store.error !== undefined) throw store.error;
        return await ingest(...args);
      };
      return engine;
    },
  };
  const engines = new Map([
    ['hot', await openMemoryInstance('hot', meta)],
    ['cold', await openInstanceOf(definition, 'cold', meta)],
  ]);
  const tuning = { maintenanceIntervalMs: 100, deleteGraceMs: 0 };
  const archive = { to: 'cold', after: 1, keepLocal: 0 };
  const node = await openNode({ meta, engines, clock, tuning, defaults: { engine: 'hot', archive } });
  nodes.push(node);
  const shard = (await shardOf(node.storage, 't')) as LogShard; // created by this adapter
  const appended = shard.append([batch(['a'])]);
  await clock.advance(1);
  await appended;
  await shard.log.rollNow();
  const isArchived = (): boolean => shard.log.rows.every(({ instance }) => instance === 'cold');
  return { clock, store, shard, isArchived, storage: node.storage };
}

describe('A move that failed because the store was unavailable', () => {
  it('is retried as soon as the engine reports healthy, however long the outage', async () => {
    const { clock, store, isArchived, storage } = await setUpFailingArchive();
    store.tell({ status: 'failed', detail: 'away' });
    await clock.advance(600_000);
    expect(store.tries).toBeGreaterThan(15);
    expect(store.tries).toBeLessThan(30);
    const { tries } = store;
    // advance to a point in the middle of a backoff
    while (store.tries === tries) await clock.advance(100);
    await clock.advance(1000);
    const [{ failed } = {}] = (await storage.archiveStatus()).shards;
    expect(failed?.retryInMs).toBeGreaterThan(25_000);
    store.error = undefined;
    store.tell({ status: 'ok', detail: '' });
    for (let ms = 0; ms < 50; ms++) await clock.advance(1);
    expect(isArchived()).toBe(true);
  });

  it('is retried after a second if there is no health report', async () => {
    const { clock, store, isArchived } = await setUpFailingArchive();
    while (store.tries === 0) await clock.advance(10);
    store.error = undefined;
    await clock.advance(900);
    expect([store.tries, isArchived()]).toEqual([1, false]);
    await clock.advance(300);
    expect([store.tries, isArchived()]).toEqual([2, true]);
  });

  it('backs off from the time of the failure, not the start of the attempt', async () => {
    const { clock, store } = await setUpFailingArchive();
    store.takesMs = 30_000;
    while (store.tries === 0) await clock.advance(10);
    await clock.advance(30_000 + 900);
    expect(store.tries).toBe(1);
    await clock.advance(300);
    expect(store.tries).toBe(2);
    await clock.advance(30_000);
  });

  it('is not retried more often if the engine keeps reporting healthy but still fails', async () => {
    const { clock, store } = await setUpFailingArchive();
    for (let i = 0; i < 120; i++) {
      store.tell({ status: 'failed', detail: 'away' });
      await clock.advance(500);
      store.tell({ status: 'ok', detail: '' });
      await clock.advance(500);
    }
    expect(store.tries).toBeGreaterThan(5);
    expect(store.tries).toBeLessThan(10);
  });
});
