import { systemClock, systemRandom } from '@robustmq/core';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { skipLostCommits } from '../../src/recovery/lost-commits.ts';
import { batch, readAll } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

it.each(['stop', 'kill'])(
  'after a %s, skipLostCommits keeps the records of each shard and ensures that no offset is reused',
  async (end) => {
    const before = await nodes.start(1);
    const topic = await before.storage.createTopic('t', { overrides: { shards: 2 } });
    await before.storage.shard(topic, 0).append([batch(['a', 'b'])]);
    await nodes[end](1);
    expect(
      await skipLostCommits({ meta: nodes.meta, random: systemRandom, clock: systemClock }),
    ).toBeGreaterThanOrEqual(2);
    const { storage } = await nodes.start(1);
    for (const shard of [0, 1]) await storage.shard(storage.topic('t'), shard).append([batch(['c'])]);
    const [full, empty] = await Promise.all([0, 1].map((shard) => readAll(storage.shard(storage.topic('t'), shard))));
    expect(full.slice(0, 2)).toEqual(['0:a', '1:b']);
    for (const [last] of [full.slice(2), empty]) {
      const [offset, value] = last.split(':');
      expect(value).toBe('c');
      expect(Number(offset)).toBeGreaterThan(500_000);
    }
  },
);
