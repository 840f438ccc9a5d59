import {
  encodeBatch,
  type ForecastLoad,
  isStorageError,
  noopMetrics,
  type SegmentUsage,
  type SegmentWriter,
  type StorageEngine,
  silentLogger,
} from '@robustmq/core';
import { ENGINE_CONTEXT_DEFAULTS, SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, it } from 'vitest';
import { withBaseOffset } from '../../../conformance/src/batches.ts';
import { readBack } from '../../../core/src/shard/upkeep/read-back.ts';
import { forecast } from '../src/forecast.ts';
import { openObjects } from '../src/open.ts';
import type { ObjectSettings } from '../src/settings.ts';
import { backendOf } from './support/backend.ts';
import { Bucket } from './support/bucket.ts';
import { NO_FAULTS } from './support/fault-profile.ts';
import { MemoryStore } from './support/memory-store.ts';
import { settingsOf } from './support/settings.ts';

const HOUR_MS = 3_600_000;
/** How often core calls `maintain`. */
const MAINTENANCE_INTERVAL_MS = 30_000;
const SEGMENT_BYTES = 128 * 1024 * 1024;
/** The round-trip time of a request. */
const DELAY_MS = 40;

interface Load {
  readonly shards: number;
  readonly recordBytes: number;
  /** The interval between records, across all shards. */
  readonly everyMs: number;
  readonly forMs: number;
}

/** The real engine, in virtual time, on a store that counts requests. */
class CostSimulation {
  readonly clock = new VirtualClock();
  readonly store: MemoryStore;
  readonly #bucket: Bucket;
  readonly usage = { puts: 0, gets: 0, lists: 0 };
  readonly #settings: ObjectSettings;
  engine: StorageEngine | undefined;

  constructor(settings: Partial<ObjectSettings>) {
    const random = new SeededRandom(1);
    this.#settings = settingsOf(settings);
    this.#bucket = new Bucket({ clock: this.clock, random });
    this.store = new MemoryStore({
      bucket: this.#bucket,
      clock: this.clock,
      random,
      weather: { ...NO_FAULTS, delayMs: DELAY_MS },
    });
  }

  async open(): Promise<StorageEngine> {
    const opening = openObjects(
      {
        ...ENGINE_CONTEXT_DEFAULTS,
        instance: 'bill',
        node: 1,
        dir: '/nowhere',
        config: this.#settings,
        // the engine uses no files
        fs: undefined as never,
        lock: () => Promise.reject(new Error('it locks nothing')),
        clock: this.clock,
        random: new SeededRandom(2),
        logger: silentLogger,
        metrics: noopMetrics,
        meta: new MemoryMeta(),
        health: () => {},
        usage: ({ puts, gets, lists }: SegmentUsage) => {
          this.usage.puts += puts;
          this.usage.gets += gets;
          this.usage.lists += lists;
        },
        signal: new AbortController().signal,
      },
      backendOf(this.store),
    );
    let engine: StorageEngine | undefined;
    opening.then(
      (opened) => {
        engine = opened;
      },
      () => {},
    );
    for (let waited = 0; engine === undefined && waited < 60_000; waited += 50) await this.clock.advance(50);
    this.engine = await opening;
    return this.engine;
  }

  get puts(): number {
    return this.store.counts.PUT + this.store.counts.POST + this.store.counts.LIST;
  }

  get gets(): number {
    return this.store.counts.GET + this.store.counts.HEAD;
  }

  /** Archives one segment per shard, as core does: two at a time, each read back before the chain points to it. */
  async archive(round: number, shards: number, bytes: number): Promise<void> {
    const engine = this.engine ?? (await this.open());
    const body = Buffer.alloc(ARCHIVED_BATCH_BYTES);
    const count = Math.max(1, Math.round(bytes / ARCHIVED_BATCH_BYTES));
    const todo = Array.from({ length: shards }, (_, i) => `a${i}-${round}`).values();
    const mover = async (): Promise<void> => {
      for (const id of todo) {
        const options = { base: 0, end: count, epoch: 1, state: new Uint8Array(8), uid: `u-${id}`, bytes };
        await readBack(engine, id, { ...options, ...(await engine.ingest(id, options, batches(count, body))) });
      }
    };
    let moving = true;
    const moved = Promise.all([mover(), mover()]).finally(() => {
      moving = false;
    });
    while (moving) await this.clock.advance(10);
    await moved;
  }

  /** Writes a load, rolling segments as core does and running maintenance. */
  async write(load: Load): Promise<{ readonly written: number; readonly waited: number }> {
    const engine = this.engine ?? (await this.open());
    const shards = Array.from({ length: load.shards }, (_, i) => new Shard(engine, `s${i}`));
    let [written, waited] = [0, 0];
    const busy = new Set<Promise<void>>();
    const failures: unknown[] = [];
    let maintained = 0;
    for (let now = 0, turn = 0; now < load.forMs; now += load.everyMs, turn++) {
      const shard = shards[turn % shards.length] as Shard; // the index is in range
      const append = shard
        .append(load.recordBytes)
        .then(
          (wasAccepted) => {
            if (wasAccepted) written++;
            else waited++;
          },
          (error: unknown) => void failures.push(error),
        )
        .finally(() => void busy.delete(append));
      busy.add(append);
      await this.clock.advance(load.everyMs);
      if (now - maintained < MAINTENANCE_INTERVAL_MS) continue;
      maintained = now;
      engine.maintain?.({ requestBudget: 200, signal: new AbortController().signal }).catch(() => {});
    }
    for (let more = 0; busy.size > 0 && more < 600; more++) await this.clock.advance(100);
    expect(failures).toEqual([]);
    return { written, waited };
  }
}

async function* batches(count: number, body: Buffer): AsyncGenerator<Uint8Array> {
  const one = encodeBatch([{ timestamp: 1, key: null, value: body }]);
  for (let base = 0; base < count; base++) yield withBaseOffset(base, one);
}

/** A sequence of writers, opened as core opens them. */
class Shard {
  readonly #engine: StorageEngine;
  readonly #name: string;
  #writer: Promise<SegmentWriter> | undefined;
  #segments = 0;
  #bytes = 0;
  #queue: Promise<unknown> = Promise.resolve();
  /** The base offset of the next append. */
  #next = 0;

  constructor(engine: StorageEngine, name: string) {
    this.#engine = engine;
    this.#name = name;
  }

  /** @returns false if there was no credit, so a producer would have had to wait */
  append(bytes: number): Promise<boolean> {
    const dispatched = this.#queue.then(() => this.#dispatch(bytes));
    this.#queue = dispatched.catch(() => {});
    return dispatched.then((sent) => sent?.settled ?? false);
  }

  async #dispatch(bytes: number): Promise<{ readonly settled: Promise<boolean> } | undefined> {
    this.#writer ??= this.#open();
    let writer = await this.#writer;
    if (this.#bytes >= SEGMENT_BYTES) writer = await this.#roll(writer);
    if (writer.ready(bytes) !== undefined) return undefined;
    const batch = withBaseOffset(this.#next, encodeBatch([{ timestamp: 1, key: null, value: Buffer.alloc(bytes) }]));
    try {
      const appended = writer.append([batch], { base: this.#next });
      // refusals are immediate
      await Promise.race([appended, Promise.resolve().then(() => Promise.resolve())]);
      this.#next++;
      this.#bytes += batch.length;
      return { settled: appended.then(() => true) };
    } catch (error) {
      if (!isStorageError(error, 'SEGMENT_MUST_ROLL')) throw error;
      await this.#roll(writer);
      return await this.#dispatch(bytes);
    }
  }

  async #roll(writer: SegmentWriter): Promise<SegmentWriter> {
    await writer.seal();
    this.#writer = this.#open();
    return await this.#writer;
  }

  #open(): Promise<SegmentWriter> {
    this.#bytes = 0;
    const id = `${this.#name}-${this.#segments++}`;
    return this.#engine.create(id, { base: this.#next, epoch: 1, config: {}, state: new Uint8Array(8) });
  }
}

function loadOf({ shards, recordBytes, everyMs }: Load): ForecastLoad {
  return {
    nodes: 1,
    topics: shards,
    bytesPerSecond: (recordBytes * 1000) / everyMs,
    recordBytes,
    segmentBytes: SEGMENT_BYTES,
    segmentMs: 86_400_000,
    retentionMs: 86_400_000,
    archived: false,
    manifestIntervalMs: 60_000,
  };
}

const LOW_THROUGHPUT: Load = { shards: 1, recordBytes: 1000, everyMs: 1000, forMs: HOUR_MS };
const MANY_SHARDS: Load = { shards: 1000, recordBytes: 1000, everyMs: 100, forMs: HOUR_MS / 4 };
/** Runs for 90 seconds and extrapolates to an hour, because a longer run would give the same result. */
const HIGH_THROUGHPUT: Load = { shards: 4, recordBytes: 1000 * 1024, everyMs: 98, forMs: HOUR_MS / 40 };

/** The default of `archive.after`. */
const ARCHIVE_AFTER_MS = 600_000;
const ARCHIVED_ROUNDS = 3;
const ARCHIVED_BATCH_BYTES = 60 * 1024;

describe('The request count', () => {
  it('of an idle shard is zero', async () => {
    const simulation = new CostSimulation({});
    await simulation.write({ ...LOW_THROUGHPUT, forMs: 10_000 });
    const { engine } = simulation;
    for (let minutes = 0; minutes < 15; minutes++) {
      await engine?.maintain?.({ requestBudget: 200, signal: new AbortController().signal });
      await simulation.clock.advance(60_000);
    }
    const { requests } = simulation.store;
    for (let minutes = 0; minutes < 60; minutes++) {
      engine?.maintain?.({ requestBudget: 200, signal: new AbortController().signal }).catch(() => {});
      await simulation.clock.advance(60_000);
    }
    expect(simulation.store.requests).toBe(requests);
  });

  it.each([
    ['a trickle', LOW_THROUGHPUT],
    ['a thousand shards', MANY_SHARDS],
    ['10 MiB/s', HIGH_THROUGHPUT],
  ])(
    'of %s is within 10 % of the forecast',
    async (_, load) => {
      const simulation = new CostSimulation({});
      await simulation.open();
      const before = simulation.puts;
      const { waited } = await simulation.write(load);
      expect(waited).toBe(0);
      const counted = ((simulation.puts - before) * HOUR_MS) / load.forMs;
      const { putsPerHour } = forecast(settingsOf(), loadOf(load));
      expect(counted / putsPerHour).toBeGreaterThan(0.9);
      expect(counted / putsPerHour).toBeLessThan(1.1);
      expect(simulation.usage.puts + simulation.usage.lists).toBeCloseTo(simulation.puts, 3);
    },
    60_000,
  );

  it.each([
    ['segments of 24 MiB', 'within 10 %', { shards: 4, segmentBytes: 24 * 1024 * 1024, atLeast: 0.9, atMost: 1.1 }],
    // Segments archived at the same time share an object, and how many do is unpredictable.
    ['segments of 240 KiB', 'or less', { shards: 40, segmentBytes: 240 * 1024, atLeast: 0.5, atMost: 1 }],
  ])(
    'of archiving %s matches the forecast, %s; GETs are within 10 %',
    async (_, __, { shards, segmentBytes, atLeast, atMost }) => {
      const simulation = new CostSimulation({});
      await simulation.open();
      const before = { puts: simulation.puts, gets: simulation.gets };
      for (let round = 0; round < ARCHIVED_ROUNDS; round++) {
        await simulation.archive(round, shards, segmentBytes);
        await simulation.clock.advance(ARCHIVE_AFTER_MS);
      }
      const load = {
        ...loadOf({ shards, recordBytes: 1000, everyMs: 1, forMs: HOUR_MS }),
        bytesPerSecond: (shards * segmentBytes * 1000) / ARCHIVE_AFTER_MS,
        segmentMs: ARCHIVE_AFTER_MS,
        archived: true,
        // manifests are written by core
        manifestIntervalMs: Number.POSITIVE_INFINITY,
      };
      const { putsPerHour, getsPerHour } = forecast(settingsOf(), load);
      const hours = (ARCHIVED_ROUNDS * ARCHIVE_AFTER_MS) / HOUR_MS;
      const puts = (simulation.puts - before.puts) / hours;
      const ratios = {
        puts: puts / putsPerHour,
        // an object that segments share is also read back only once
        gets: (simulation.gets - before.gets) / hours / (getsPerHour - (putsPerHour - puts)),
      };
      expect(ratios.puts).toBeGreaterThanOrEqual(atLeast);
      expect(ratios.puts).toBeLessThanOrEqual(atMost);
      expect(ratios.gets).toBeGreaterThan(0.9);
      expect(ratios.gets).toBeLessThan(1.1);
    },
    60_000,
  );

  it.each([
    ['a trickle', LOW_THROUGHPUT, 600],
    ['a thousand shards', MANY_SHARDS, 1200],
    ['10 MiB/s', HIGH_THROUGHPUT, 1200],
  ])(
    'of %s stays within the budget, by delaying flushes first',
    async (_, load, putsPerHour) => {
      const simulation = new CostSimulation({ requestBudget: { putsPerHour } });
      const { written, waited } = await simulation.write(load);
      // The limit is the burst plus the budget's share for the elapsed part of the hour.
      expect(simulation.puts).toBeLessThanOrEqual(putsPerHour * (0.1 + (0.9 * (load.forMs + 60_000)) / HOUR_MS) + 1);
      expect(written).toBeGreaterThan(0);
      // producers wait only if the buffer cannot hold the data that the budget delays
      if (load !== HIGH_THROUGHPUT) expect(waited).toBe(0);
    },
    60_000,
  );
});
