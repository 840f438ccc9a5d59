import { type Codec, encodeBatch, patchOffsetAndEpoch } from '@robustmq/core';
import { describe, expect, it } from 'vitest';
import { Pace } from '../src/runtime/async/pace.ts';
import { compact } from '../src/shard/compaction/compact.ts';
import { mapKeys } from '../src/shard/compaction/map-keys.ts';
import { turnsDuring } from './turns.ts';

const BATCHES = 20;

/** Yields one chunk in which each batch has a record that the next batch supersedes. */
async function* chunkOf(codec: Codec): AsyncGenerator<Uint8Array> {
  const batches = Array.from({ length: BATCHES }, (_, i) => {
    const records = ['a', `${i}`].map((key) => ({ timestamp: 1, key: Buffer.from(key), value: Buffer.from('v') }));
    const batch = encodeBatch(records, { codec });
    patchOffsetAndEpoch(batch, 2 * i, 1);
    return batch;
  });
  yield Buffer.concat(batches);
}

async function runCompactionPass(codec: Codec, pace?: Pace): Promise<void> {
  const paced = pace === undefined ? {} : { pace };
  const keys = await mapKeys(chunkOf(codec), { from: 0, maxKeys: 1000, ...paced });
  const { batches, stats } = compact(chunkOf(codec), { keys, nowMs: 1, deleteRetentionMs: 1, ...paced });
  for await (const chunk of batches) expect(chunk.length).toBeGreaterThan(0);
  expect(stats.recordsDropped).toBe(BATCHES - 1);
}

it('a compaction pass yields to the event loop between batches when its time slice ends', async () => {
  let now = 0;
  const tick = { monotonic: () => (now += 20) };
  expect(await turnsDuring(() => runCompactionPass('none', new Pace(tick)))).toBeGreaterThanOrEqual(2 * BATCHES - 2);
  expect(await turnsDuring(() => runCompactionPass('none', new Pace({ monotonic: () => 0 })))).toBeLessThan(5);
});

it.each(['gzip', 'zstd'] as const)('%s is decompressed and compressed off the event loop', async (codec) => {
  expect(await turnsDuring(() => runCompactionPass(codec))).toBeGreaterThan(BATCHES);
});

describe('Many small tasks run through Pace', () => {
  const tick = () => {
    let now = 0;
    return new Pace({ monotonic: () => (now += 20) });
  };

  it('keep their order, respect the concurrency limit, and yield to the event loop', async () => {
    let running = 0;
    let maxRunning = 0;
    const work = async (item: number): Promise<number> => {
      maxRunning = Math.max(maxRunning, ++running);
      await new Promise((resolve) => setImmediate(resolve));
      running--;
      return 2 * item;
    };
    const items = Array.from({ length: 1000 }, (_, i) => i);
    expect(await tick().map(items, work, 8)).toEqual(items.map((item) => 2 * item));
    expect(maxRunning).toBe(8);
    // the clock is checked every 32 steps
    expect(await turnsDuring(() => tick().map(items, (item) => item))).toBeGreaterThanOrEqual(30);
  });

  it('alternate between jobs, with one task per event loop iteration', async () => {
    const order: string[] = [];
    const job = async (name: string, pace: Pace): Promise<void> => {
      for (let i = 0; i < 3; i++) {
        await pace.turn();
        order.push(name);
      }
    };
    const turns = await turnsDuring(() => Promise.all([job('a', tick()), job('b', tick())]));
    expect(order).toEqual(['a', 'b', 'a', 'b', 'a', 'b']);
    expect(turns).toBeGreaterThanOrEqual(6);
  });

  it('get longer time slices, up to a limit, when other work keeps the event loop busy', async () => {
    let now = 0;
    const pace = new Pace({ monotonic: () => now }, 1, 4);
    const sliceDurations: number[] = [];
    for (const othersMs of [0, 16, 80, 0, 0]) {
      const since = now;
      while (pace.turn() === undefined) now++;
      sliceDurations.push(now - since);
      const turn = pace.turn();
      now += othersMs;
      await turn;
    }
    expect(sliceDurations).toEqual([1, 1, 2, 4, 1]);
  });
});
