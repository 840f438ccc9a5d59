import {
  type EngineDefinition,
  isStorageError,
  type Meta,
  type SegmentWriter,
  type Shard,
  StorageError,
} from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { describe, expect, it } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';
import { batch, openInstanceOf, openNode, readAll } from './harness.ts';

const SEEDS = Number(process.env.CHAOS_SEEDS ?? cases(12));
const FIRST_SEED = Number(process.env.CHAOS_SEED ?? 1);
const PRODUCERS = 3;
const BATCHES = 40;
const WINDOW = 4;

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** A single seeded source of faults for a shard's engines and Meta. Setting `calm` stops the faults. */
class FaultSource {
  readonly random: SeededRandom;
  calm = false;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  chance(probability: number): boolean {
    return !this.calm && this.random.next() < probability;
  }
}

/** Commits take up to 3 ms, and one response in ten is lost. */
function faultyMeta(inner: Meta, faults: FaultSource): Meta {
  return {
    get: (key) => inner.get(key),
    list: (options) => inner.list(options),
    watch: (options) => inner.watch(options),
    commitEach: (mutations) => inner.commitEach(mutations),
    commit: async (mutation) => {
      await pause(faults.random.next() * 3);
      const result = await inner.commit(mutation);
      if (faults.chance(0.1)) throw new StorageError('META_UNAVAILABLE', 'the reply was lost');
      return result;
    },
  };
}

/** Appends fail, lose their response after being applied, are refused with DISK_FULL, or demand a new segment. */
function faultyWriter(writer: SegmentWriter, faults: FaultSource): SegmentWriter {
  let failed = false;
  const failure = () => new StorageError('WRITER_FAILED', 'the connection broke');
  return {
    offsets: () => writer.offsets(),
    state: () => writer.state(),
    read: (from, options) => writer.read(from, options),
    offsetForTimestamp: (timestamp) => writer.offsetForTimestamp(timestamp),
    close: () => writer.close(),
    ready: (bytes) => (failed ? Promise.reject(failure()) : writer.ready(bytes)),
    flush: () => writer.flush(),
    seal: () => (failed ? Promise.reject(failure()) : writer.seal()),
    append: async (batches, options) => {
      if (failed) throw failure();
      if (faults.chance(0.05)) {
        failed = true;
        throw failure();
      }
      if (faults.chance(0.05)) throw new StorageError('SEGMENT_MUST_ROLL', 'another segment, please');
      if (faults.chance(0.05)) throw new StorageError('DISK_FULL', 'no room');
      const replyIsLost = faults.chance(0.05);
      if (replyIsLost) failed = true;
      const result = await writer.append(batches, options);
      if (faults.chance(0.5)) await pause(faults.random.next() * 3);
      if (replyIsLost) throw failure();
      return result;
    },
  };
}

function faultyEngine(faults: FaultSource): EngineDefinition {
  const inner = memoryEngine as EngineDefinition;
  return {
    ...inner,
    open: async (ctx) => {
      const engine = await inner.open(ctx);
      return {
        incarnation: engine.incarnation,
        create: async (id, options) => faultyWriter(await engine.create(id, options), faults),
        recover: (id, options) => engine.recover(id, options),
        ingest: (id, options, batches) => engine.ingest(id, options, batches),
        openReader: (id) => engine.openReader(id),
        delete: (id) => engine.delete(id),
        list: (options) => engine.list(options),
        close: () => engine.close(),
      };
    },
  };
}

/** Sends batches in order, a few at a time, and retries each until it is acknowledged. */
async function produce(
  shard: Shard,
  id: number,
  faults: FaultSource,
  acknowledged: Map<string, number>,
): Promise<void> {
  const send = async (sequence: number): Promise<void> => {
    for (;;)
      try {
        const { base } = await shard.append([batch([`${id}-${sequence}`], { id, sequence })]);
        acknowledged.set(`${id}-${sequence}`, base);
        return;
      } catch (error) {
        if (!isStorageError(error)) throw error;
        await pause(2);
      }
  };
  const window: Promise<void>[] = [];
  for (let sequence = 0; sequence < BATCHES; sequence++) {
    window.push(send(sequence));
    if (window.length >= WINDOW) await window.shift();
    if (faults.random.next() < 0.2) await pause(1);
  }
  await Promise.all(window);
}

describe('Shard under random faults', () => {
  it('stores each acknowledged record once at its offset despite writer failures, full disks, lost Meta replies and engine changes', async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const faults = new FaultSource(seed);
      faults.calm = true;
      const meta = faultyMeta(new MemoryMeta(), faults);
      const engines = new Map([
        ['memory', await openInstanceOf(faultyEngine(faults), 'memory', meta)],
        ['second', await openInstanceOf(faultyEngine(faults), 'second', meta)],
      ]);
      const tuning = { maintenanceIntervalMs: 5, deleteGraceMs: 5 };
      const defaults = { segment: { bytes: 3000, ms: 3_600_000 } };
      const { storage } = await openNode({ meta, engines, tuning, defaults });
      const shard = storage.shard(await storage.createTopic('t'), 0);
      faults.calm = false;
      const acknowledged = new Map<string, number>();
      const changing = (async () => {
        for (const engine of ['second', 'memory', 'second', 'memory']) {
          await pause(10);
          // the caller is responsible for retrying after a lost reply
          await storage.alterTopic('t', { engine }).catch(() => {});
        }
      })();
      await Promise.all(Array.from({ length: PRODUCERS }, (_, i) => produce(shard, i + 1, faults, acknowledged)));
      await changing;
      faults.calm = true;
      const found = new Map<string, number>();
      for (const line of await readAll(shard)) {
        const [offset = '', value = ''] = line.split(':');
        expect(found.has(value), `seed ${seed}: ${value} is stored twice`).toBe(false);
        found.set(value, Number(offset));
      }
      expect(found, `seed ${seed}`).toEqual(acknowledged);
      await storage.close();
    }
  }, 120_000);
});
