/** Runs core and the object engine in virtual time, and compares what the stores count with the forecast. */
import { type EngineDefinition, encodeBatch, noopMetrics, openInstance, silentLogger } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { openObjects } from '@robustmq/engine-objects';
import s3Engine from '@robustmq/engine-s3';
import { expect, test } from 'vitest';
import { DEFAULTS, openNode } from '../../../../core/test/storage/harness.ts';
import { backendOf } from '../../../../engines/objects/test/support/backend.ts';
import { Bucket } from '../../../../engines/objects/test/support/bucket.ts';
import { MemoryStore } from '../../../../engines/objects/test/support/memory-store.ts';
import { settingsOf } from '../../../../engines/objects/test/support/settings.ts';
import { forecasterOf, forecastPolicy } from '../../../src/features/cost/policy.ts';

const [KIB, MINUTE_MS, HOUR_MS] = [1024, 60_000, 3_600_000];
const STEP_MS = 60_000;
const MEASURED_HOURS = 1;

/** Opens a node with the instances `memory`, `warm` and `cold`. */
async function start(config, defaults) {
  const [clock, random, meta] = [new VirtualClock(), new SeededRandom(1), new MemoryMeta()];
  const settle = async <T>(promise: Promise<T>): Promise<T> => {
    let isSettled = false;
    const settled = promise.finally(() => {
      isSettled = true;
    });
    settled.catch(() => {});
    for (let step = 0; !isSettled; step++) {
      if (step === 1000) throw new Error('an operation did not finish');
      await clock.advance(10);
    }
    return await settled;
  };
  const stores = ['warm', 'cold'].map((name) => {
    const bucket = new Bucket({ clock, random });
    const store = new MemoryStore({ bucket, clock, random });
    const definition = { ...s3Engine, open: (context) => openObjects(context, backendOf(store)) } as EngineDefinition;
    return { name, use: 's3', definition, config, bucket, counts: store.counts };
  });
  const configured = [
    { name: 'memory', use: 'memory', definition: memoryEngine, config: { limitBytes: 2 ** 30 } },
    ...stores,
  ];
  const engines = new Map();
  const world = { clock, random, meta, logger: silentLogger, metrics: noopMetrics };
  for (const { name, definition, config } of configured) {
    const context = { ...world, instance: name, dir: '/nowhere', config, signal: new AbortController().signal };
    engines.set(name, await settle(openInstance(definition, context)));
  }
  const node = await settle(openNode({ ...world, engines, defaults }));
  return { clock, settle, stores, configured, node };
}

test.each([
  ['of several pieces', { recordBytes: 700 * KIB, coldAfterMs: 133 * MINUTE_MS, retentionMs: 217 * MINUTE_MS }],
  ['that are merged', { recordBytes: 20 * KIB, coldAfterMs: 4 * HOUR_MS, retentionMs: 387 * MINUTE_MS }],
  [
    'of five shards, sealed by size',
    {
      recordBytes: 400 * KIB,
      segmentBytes: 2000 * KIB,
      shards: 5,
      coldAfterMs: 27 * MINUTE_MS,
      retentionMs: 51 * MINUTE_MS,
    },
  ],
  ['of ten shards', { recordBytes: 120 * KIB, shards: 10, coldAfterMs: 33 * MINUTE_MS, retentionMs: 64 * MINUTE_MS }],
])(
  'the forecast of three tiers is within 10 % of the counted requests and bytes, for segments %s',
  async (_, { recordBytes, coldAfterMs, retentionMs, shards = 1, segmentBytes = 2 ** 27 }) => {
    // scaled down with the segments: a real cache holds a piece, but not for as long as a segment stays on a tier
    const config = settingsOf({ pieceBytes: 1024 * KIB, cacheBytes: Math.max(30 * recordBytes, 1280 * KIB) });
    const defaults = {
      ...DEFAULTS,
      retention: { ms: retentionMs, bytes: -1 },
      segment: { bytes: segmentBytes, ms: HOUR_MS },
      archive: {
        to: 'warm',
        after: 10 * MINUTE_MS,
        keepLocal: 20 * MINUTE_MS,
        tiers: [{ to: 'cold', after: coldAfterMs }],
      },
    };
    const { clock, settle, stores, configured, node } = await start(config, defaults);
    const topic = await settle(node.storage.createTopic('t', { overrides: { shards } }));
    const append = (shard) =>
      shard.append([encodeBatch([{ timestamp: 1, key: null, value: Buffer.alloc(recordBytes) }])]);
    let steps = 0;
    const write = async (ms: number, afterStep = () => {}): Promise<void> => {
      for (const end = clock.monotonic() + ms; clock.monotonic() < end; afterStep()) {
        // one more shard starts in each step, so that the shards do not all seal their segments at once
        await settle(Promise.all(node.storage.shards(topic).slice(0, ++steps).map(append)));
        await clock.advance(STEP_MS);
      }
    };

    await write(retentionMs + HOUR_MS / 2);
    const counted = stores.map(({ counts }) => ({ before: { ...counts }, byteSteps: 0 }));
    await write(MEASURED_HOURS * HOUR_MS, () => {
      for (const [at, { bucket }] of stores.entries()) counted[at].byteSteps += bucket.bytes;
    });
    const { tiers } = await forecastPolicy(forecasterOf(configured, clock), defaults, {
      nodes: 1,
      topics: shards,
      bytesPerSecond: (shards * recordBytes * 1000) / STEP_MS,
      recordBytes,
      segmentBytes: defaults.segment.bytes,
      retentionMs,
      manifestIntervalMs: MINUTE_MS,
    });
    const ratios = stores.map(({ counts }, at) => {
      const { before, byteSteps } = counted[at];
      const { putsPerHour, getsPerHour, storedBytes } = tiers[at + 1].forecast;
      const perHour = (...kinds) => kinds.reduce((sum, kind) => sum + counts[kind] - before[kind], 0) / MEASURED_HOURS;
      return {
        puts: perHour('PUT', 'POST', 'LIST') / putsPerHour,
        gets: perHour('GET', 'HEAD') / getsPerHour,
        bytes: (byteSteps * STEP_MS) / (MEASURED_HOURS * HOUR_MS) / storedBytes,
      };
    });
    await settle(node.close());
    for (const ratio of ratios.flatMap(Object.values))
      expect(Math.abs(ratio - 1), JSON.stringify(ratios)).toBeLessThan(0.1);
  },
  180_000,
);

test.each([
  ['share objects', { shards: 10, recordBytes: KIB, segmentBytes: 2 ** 27 }],
  ['are verified one by one', { shards: 20, recordBytes: 40 * KIB, segmentBytes: 2 ** 27 }],
  ['are merged into objects of their own', { shards: 2, recordBytes: 600 * KIB, segmentBytes: 2 ** 25 }],
  ['are too large to merge', { shards: 2, recordBytes: 100 * KIB, segmentBytes: 500 * KIB }],
])(
  'the forecast for archive.within is within a tenth of the counted requests, for segments that %s',
  async (_, { shards, recordBytes, segmentBytes }) => {
    // The count must cover the longest merge window, which is an eighth of the retention time.
    const [stepMs, rounds, retentionMs] = [MINUTE_MS / 4, 16, 64 * MINUTE_MS];
    const defaults = {
      ...DEFAULTS,
      retention: { ms: retentionMs, bytes: -1 },
      segment: { bytes: segmentBytes, ms: HOUR_MS },
      archive: { to: 'warm', after: 10 * MINUTE_MS, within: MINUTE_MS, keepLocal: 2 * MINUTE_MS },
    };
    const { clock, settle, stores, configured, node } = await start(settingsOf({}), defaults);
    await clock.advance(retentionMs / 8 - (clock.wall() % (retentionMs / 8)));
    const topic = await settle(node.storage.createTopic('t', { overrides: { shards } }));
    const batch = () => encodeBatch([{ timestamp: 1, key: null, value: Buffer.alloc(recordBytes) }]);
    const countsAfter = async (count: number) => {
      for (let step = 0; step < 2 * count; step++) {
        await clock.advance(stepMs - ((clock.wall() + stepMs / 2) % stepMs));
        await settle(Promise.all(node.storage.shards(topic).map((shard) => shard.append([batch()]))));
      }
      const { PUT, POST, LIST, GET, HEAD } = stores[0].counts;
      return { putsPerHour: PUT + POST + LIST, getsPerHour: GET + HEAD };
    };
    const [before, after] = [await countsAfter(4), await countsAfter(rounds)];
    const bytesPerSecond = (shards * recordBytes * 1000) / stepMs;
    const load = {
      nodes: 1,
      topics: shards,
      bytesPerSecond,
      recordBytes,
      segmentBytes,
      retentionMs,
      manifestIntervalMs: MINUTE_MS,
    };
    const { tiers } = await forecastPolicy(forecasterOf(configured, clock), defaults, load);
    await settle(node.close());
    const hours = (2 * rounds * stepMs) / HOUR_MS;
    for (const kind of ['putsPerHour', 'getsPerHour']) {
      const [counted, forecast] = [(after[kind] - before[kind]) / hours, tiers[1].forecast[kind]];
      expect(Math.abs(counted / forecast - 1), `${kind}: ${counted}, forecast ${forecast}`).toBeLessThan(0.1);
    }
  },
  180_000,
);
