import { encodeBatch, systemClock } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, expect, it } from 'vitest';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { openNode } from './harness.ts';

const SEGMENT_BYTES = 8 * 1024;
const ROUND_MS = 5000;
/** A tombstone is kept for a minute from the round that finds it, and is dropped by the next round. */
const TOMBSTONE_LIFETIME_MS = 60_000 + 2 * ROUND_MS;
const VALUE = Buffer.alloc(50);
/** The size of a batch with a single record. Compaction may leave each live record in a batch of its own. */
const RECORD_BYTES = encodeBatch([{ timestamp: 1, key: Buffer.from('k1000'), value: VALUE }]).length;
const TOMBSTONE_BYTES = RECORD_BYTES - VALUE.length;

const nodes = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

async function smallInternalShard(clock) {
  const node = await openNode({ clock, tuning: { maintenanceIntervalMs: 3_600_000, deleteGraceMs: 0 } });
  nodes.push(node);
  await node.storage.internalTopic('__sessions');
  const topic = await node.storage.alterTopic('__sessions', { segment: { bytes: SEGMENT_BYTES } });
  return node.storage.shard(topic, 0);
}

it('replaying an internal topic reads at most twice the live data, plus two segments and the records they supersede', async () => {
  const clock = { shift: 0, ...systemClock, wall: () => systemClock.wall() + clock.shift };
  const shard = await smallInternalShard(clock);
  /** Maps each key to the time and offset of its tombstone, or to undefined if the key is live. */
  const keys = new Map();

  /** The number of bytes by which a replay exceeds the bound. */
  const excessNow = async () => {
    const segments = (await shard.segments()).filter(({ state }) => state !== 'DELETING');
    const replayed = segments.reduce((sum, { bytes }) => sum + bytes, 0);
    const newest = segments.at(-2)?.base ?? 0;
    let live = 0;
    for (const deleted of keys.values()) {
      if (deleted === undefined || deleted.offset >= newest) live += RECORD_BYTES;
      if (deleted?.at > clock.wall() - TOMBSTONE_LIFETIME_MS) live += TOMBSTONE_BYTES;
    }
    return replayed - 2 * live - 2 * SEGMENT_BYTES;
  };

  /**
   * Runs maintenance rounds, each after a batch of changes, and returns the most bytes by which a replay exceeded the
   * bound. `next` returns a key and whether to delete it.
   */
  const maxExcessOver = async (rounds, next) => {
    let maxExcess = Number.NEGATIVE_INFINITY;
    for (let round = 0; round < rounds; round++) {
      const changes = next === undefined ? [] : Array.from({ length: 40 }, (_, i) => next(round * 40 + i));
      const records = changes.map(([key, isDeleted = false]) => ({
        timestamp: 1,
        key: Buffer.from(key),
        value: isDeleted ? null : VALUE,
      }));
      if (records.length > 0) {
        const { base } = await shard.append([encodeBatch(records)]);
        for (const [i, [key, isDeleted]] of changes.entries())
          keys.set(key, isDeleted ? { at: clock.wall(), offset: base + i } : undefined);
      }
      await upkeep(shard.log);
      clock.shift += ROUND_MS;
      maxExcess = Math.max(maxExcess, await excessNow());
    }
    return maxExcess;
  };

  const random = new SeededRandom(1);
  const excess = {
    'keys are added': await maxExcessOver(50, (i) => [`k${i}`]),
    'all keys are updated': await maxExcessOver(100, () => [`k${Math.floor(random.next() * 2000)}`]),
    'one key is updated': await maxExcessOver(100, () => ['k1']),
    'keys are deleted': await maxExcessOver(50, (i) => [`k${i}`, true]),
    'the topic is idle': await maxExcessOver(20),
    'keys are added and deleted': await maxExcessOver(100, (i) => [`s${i >> 1}`, i % 2 === 1]),
    'the topic is idle again': await maxExcessOver(20),
  };
  expect(Object.entries(excess).filter(([, bytes]) => bytes > 0)).toEqual([]);
  const { rewrittenBytes, appendedBytes } = shard.log.environment.counters;
  expect(rewrittenBytes.value).toBeLessThan(2 * appendedBytes.value);
});
