import { type EngineDefinition, encodeBatch, noopMetrics, openInstance, silentLogger } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { durableMemoryEngine } from '../../../core/test/storage/durable-memory-engine.ts';
import { openNode } from '../../../core/test/storage/harness.ts';
import { openObjects } from '../src/open.ts';
import type { ObjectSettings } from '../src/settings.ts';
import { backendOf } from './support/backend.ts';
import { Bucket } from './support/bucket.ts';
import { NO_FAULTS } from './support/fault-profile.ts';
import { MemoryStore, type MemoryStoreOptions } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

const MiB = 1024 * 1024;
const MINUTE = 60_000;
/** The load and the default sizes are divided by this. The number and timing of requests stay the same. */
const SCALE = 64;
const SHARDS = 12;
const APPEND_EVERY_MS = 100;

interface Load {
  readonly bytesPerSecond: number;
  readonly segmentBytes: number;
  readonly minutes: number;
  readonly shardCount?: number;
  readonly segmentMs?: number;
  readonly settings?: Partial<ObjectSettings>;
  readonly interfere?: MemoryStoreOptions['interfere'];
}

/** Writes through the real core, with the default intervals, to a store whose requests take 80 ms on average. */
async function run(load: Load) {
  const { bytesPerSecond, segmentBytes, minutes, settings, interfere } = load;
  const { shardCount = SHARDS, segmentMs = 60 * MINUTE } = load;
  const clock = new VirtualClock();
  const random = new SeededRandom(1);
  const meta = new MemoryMeta();
  const bucket = new Bucket({ clock, random, minPartBytes: 0 });
  const weather = { ...NO_FAULTS, delayMs: 80 };
  const store = new MemoryStore({ bucket, clock, random, weather, ...(interfere && { interfere }) });
  const downloads = { bytes: 0 };
  const getRange = store.getRange.bind(store);
  store.getRange = (key, at, bytes, options) => {
    if (key.includes('/log/')) downloads.bytes += bytes;
    return getRange(key, at, bytes, options);
  };
  const definition: EngineDefinition = {
    ...durableMemoryEngine({ durability: 'object-store', placement: 'cluster' }),
    open: (ctx) => openObjects(ctx as never, backendOf(store)), // the settings are given below
  };
  const world = { clock, random, meta, logger: silentLogger, metrics: noopMetrics };
  const opening = openInstance(definition, {
    ...world,
    instance: 'lake',
    dir: '/nowhere',
    config: settingsOf(settings),
    fs: undefined as never, // the engine uses no files
    signal: new AbortController().signal,
  });
  for (let i = 0; i < 100; i++) await clock.advance(100);
  const lake = await opening;
  const node = await openNode({
    ...world,
    engines: new Map([['lake', lake]]),
    tuning: { maintenanceIntervalMs: 30_000 },
    defaults: {
      engine: 'lake',
      shards: shardCount,
      segment: { bytes: segmentBytes, ms: segmentMs },
      retention: { ms: MINUTE, bytes: -1 },
    },
  });
  const shards = node.storage.shards(await node.storage.createTopic('t'));
  const value = Buffer.alloc(Math.floor((bytesPerSecond * APPEND_EVERY_MS) / 1000 / shardCount));
  const result = { oldestLogMs: 0, oldestImageMs: 0, maxPending: 0, failures: [] as unknown[] };
  let pending = 0;
  for (let now = 0; now < minutes * MINUTE; now += APPEND_EVERY_MS) {
    for (const shard of shards) {
      pending++;
      shard.append([encodeBatch([{ timestamp: 1, key: null, value }])]).then(
        () => pending--,
        (error: unknown) => result.failures.push(error),
      );
    }
    await clock.advance(APPEND_EVERY_MS);
    result.maxPending = Math.max(result.maxPending, pending);
    if (now % 1000 !== 0) continue;
    for (const [key, { putAt }] of bucket.objects) {
      if (key.includes('/log/')) result.oldestLogMs = Math.max(result.oldestLogMs, clock.wall() - putAt);
      if (key.includes('/seg/')) result.oldestImageMs = Math.max(result.oldestImageMs, clock.wall() - putAt);
    }
  }
  const outcome = { ...result, downloads, failures: [...result.failures], warnings: node.storage.status().warnings };
  const closed = node.close().then(() => lake.close());
  for (let i = 0; i < 100; i++) await clock.advance(100);
  await closed;
  return outcome;
}

function scaledSizes(): Partial<ObjectSettings> {
  const defaults = settingsOf();
  const names = ['flushBytes', 'cacheBytes', 'pieceBytes', 'blockBytes', 'partBytes'] as const;
  return Object.fromEntries(names.map((name) => [name, defaults[name] / SCALE]));
}

test('at 60 MB/s, no write-ahead object is older than two minutes', async () => {
  const load = { bytesPerSecond: 60e6 / SCALE, segmentBytes: (128 * MiB) / SCALE, settings: scaledSizes() };
  const { oldestLogMs, oldestImageMs, maxPending, failures, warnings } = await run({ ...load, minutes: 5 });
  expect([failures, warnings]).toEqual([[], []]);
  // the writers were not slowed down
  expect(maxPending).toBeLessThan((SHARDS * 2000) / APPEND_EVERY_MS);
  expect(oldestLogMs).toBeGreaterThan(0);
  expect(oldestLogMs).toBeLessThan(2 * MINUTE);
  // the retention, the grace period for readers, and then two minutes
  expect(oldestImageMs).toBeLessThan(4 * MINUTE);
});

test('rewriting the segments of 100 shards downloads their write-ahead objects about once', async () => {
  const [bytesPerSecond, minutes] = [20e6 / SCALE, 2.5];
  const load = { bytesPerSecond, minutes, shardCount: 100, segmentBytes: 1e9, segmentMs: 20_000 };
  const { oldestLogMs, downloads, failures } = await run({ ...load, settings: scaledSizes() });
  expect(failures).toEqual([]);
  expect(downloads.bytes).toBeGreaterThan(0);
  expect(downloads.bytes).toBeLessThan(2 * bytesPerSecond * minutes * 60);
  expect(oldestLogMs).toBeLessThan(2 * MINUTE);
});

test('many small segments do not use up the requests for deletions', async () => {
  const { oldestLogMs, failures } = await run({ bytesPerSecond: 500_000, segmentBytes: 100_000, minutes: 4 });
  expect(failures).toEqual([]);
  expect(oldestLogMs).toBeLessThan(2 * MINUTE);
});

test('a store that refuses deletions causes a warning, and segments are still rewritten', async () => {
  let images = 0;
  const interfere: Load['interfere'] = (request, key) => {
    if (request === 'PUT' && key.includes('/seg/')) images++;
    return request === 'DELETE' ? { kind: 'answered', trouble: 'denied', applied: false } : undefined;
  };
  const { warnings } = await run({ bytesPerSecond: 60_000, segmentBytes: 200_000, minutes: 13, interfere });
  expect(warnings).toContainEqual(expect.objectContaining({ code: 'MAINTENANCE_BEHIND', where: 'lake' }));
  expect(images).toBeGreaterThan(10);
});
