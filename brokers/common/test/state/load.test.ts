import { encodeBatch } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it } from 'vitest';
import { load } from '../../src/state/load.ts';
import { FakeStorage } from '../fake-storage.ts';
import { counters, dump } from './counters.ts';

async function shardWith(...batches) {
  const storage = new FakeStorage();
  const shard = storage.shard(await storage.internalTopic('__groups'), 0);
  for (const records of batches)
    await shard.append([
      encodeBatch(
        records.map(([key, value]) => ({ timestamp: 1, key: Buffer.from(key), value: value && Buffer.from(value) })),
      ),
    ]);
  return shard;
}

const options = (clock) => ({ clock, signal: new AbortController().signal, counted: () => {} });

it('a key stays deleted when compaction removes its tombstone before a slow load reaches it', async () => {
  const clock = new VirtualClock();
  const shard = await shardWith([['a', '1'.padEnd(1_048_576)]], [['a', null]], [['b', '2']]);
  shard.segments = async () =>
    shard.batches.map((_, i) => ({ id: `of ${shard.batches.length}, ${i}`, state: 'SEALED' }));
  shard.readGate = async () => {
    if (shard.reads !== 2) return;
    await clock.advance(shard.topic.settings.deleteRetentionMs);
    shard.batches.splice(0, 2);
  };
  expect(dump(await load(shard, counters, options(clock)))).toEqual({ b: '2' });
});

it('a load yields to the event loop after each time slice', async () => {
  const records = Array.from({ length: 5000 }, (_, i) => [`k${i}`, 'v']);
  const shard = await shardWith(records);
  let now = 0;
  let turns = 0;
  const count = () => {
    turns++;
    turning = setImmediate(count);
  };
  let turning = setImmediate(count);
  const state = await load(shard, counters, options({ monotonic: () => (now += 20) }));
  clearImmediate(turning);
  expect(state.values.size).toBe(records.length);
  expect(turns).toBeGreaterThan(10);
});
