import { encodeBatch, silentLogger, systemClock } from '@robustmq/core';
import { expect, it, onTestFinished } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { KeyIndex } from '../../src/log/key-index.ts';

const keyed = (key, value, timestamp = Date.now()) =>
  encodeBatch([{ timestamp, key: Buffer.from(key), value: value === null ? null : Buffer.from(value) }]);

async function topicOf(shards, settings = {}) {
  const node = await openNode({
    tuning: { maintenanceIntervalMs: 5, deleteGraceMs: 0 },
    defaults: { shards, cleanup: 'compact', deleteRetentionMs: 0, minDirtyRatio: 0, ...settings },
  });
  onTestFinished(() => node.close());
  return node.storage.shards(await node.storage.createTopic('t'));
}

function indexOf(shards) {
  const index = new KeyIndex(shards, { clock: systemClock, logger: silentLogger });
  onTestFinished(() => index.close());
  return index;
}

const textOf = (record) => record && Buffer.from(record.value).toString();

it('knows the newest record of each key, whichever shard its producer chose', async () => {
  const shards = await topicOf(3);
  const index = indexOf(shards);
  const now = Date.now();
  await shards[0].append([keyed('a/b', 'old', now)]);
  await shards[2].append([keyed('a/b', 'new', now + 1)]);
  await shards[1].append([keyed('a/c', 'x')]);
  await shards[1].append([keyed('a\0', 'odd')]);
  await shards[1].append([keyed('gone', 'x')]);
  await shards[1].append([keyed('gone', null)]);
  await index.caughtUp();
  const values = await Promise.all(['a/b', 'a\0', 'a', 'gone'].map((key) => index.get(Buffer.from(key))));
  expect(values.map(textOf)).toEqual(['new', 'odd', undefined, undefined]);
  const found = [];
  for await (const records of index.match('a/#')) found.push(...records.map(textOf));
  expect(found.toSorted()).toEqual(['new', 'x']);
});

it('returns the current value when compaction removes an indexed record before the index has caught up', async () => {
  const [shard] = await topicOf(1, { segment: { bytes: 16 * 1024, ms: 3_600_000 } });
  // the index's tail reads are gated; lookups of single records are not
  const { promise: opened, resolve: open } = Promise.withResolvers();
  const held = new Proxy(shard, {
    get: (_, name) => {
      if (name !== 'read') return typeof shard[name] === 'function' ? shard[name].bind(shard) : shard[name];
      return async (from, options) => {
        if (from >= 2 && options.maxWaitMs !== undefined) await opened;
        return shard.read(from, options);
      };
    },
  });
  await shard.append([keyed('changed', 'old')]);
  await shard.append([keyed('deleted', 'old')]);
  const index = indexOf([held]);
  await index.caughtUp();
  await shard.append([keyed('changed', 'new')]);
  await shard.append([keyed('deleted', null)]);
  const remainingOffsets = async () => {
    const keys = [];
    const { committed } = await shard.offsets();
    for (let at = 0; at < committed; at = (await shard.read(at, { maxBytes: 1 })).next)
      keys.push((await shard.read(at, { maxBytes: 1 })).next - 1);
    return keys;
  };
  for (let i = 0; i < 20; i++) await shard.append([keyed('filler', 'x'.repeat(4000))]);
  await expect.poll(remainingOffsets).not.toContain(0);
  await expect
    .poll(async () => {
      await shard.append([keyed('filler', 'x'.repeat(9000))]);
      return (await remainingOffsets()).some((offset) => offset === 1 || offset === 3);
    })
    .toBe(false);
  const lookups = ['changed', 'deleted'].map((key) => index.get(Buffer.from(key)));
  setTimeout(open, 20);
  expect((await Promise.all(lookups)).map(textOf)).toEqual(['new', undefined]);
  const found = [];
  for await (const records of index.match('+')) found.push(...records.map(({ key }) => Buffer.from(key).toString()));
  expect(found.toSorted()).toEqual(['changed', 'filler']);
});
