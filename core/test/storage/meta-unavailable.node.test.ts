import { StorageError } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const SEGMENT_BYTES = 32 * 1024;

/** One node's connection to Meta, which can be cut. */
function linkTo(store) {
  const link = { away: false, meta: undefined };
  const commit = async (mutation) => {
    if (link.away) throw new StorageError('META_UNAVAILABLE', 'no leader', { outcome: 'unknown', retryable: true });
    return await store.commit(mutation);
  };
  link.meta = new Proxy(store, {
    get(target, name) {
      if (name === 'commit') return commit;
      const member = target[name];
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  return link;
}

async function openWorld() {
  const store = new MemoryMeta();
  const engines = new Map([['memory', await openMemoryInstance('memory', store)]]);
  const open = async () => {
    const link = linkTo(store);
    const defaults = { segment: { bytes: SEGMENT_BYTES, ms: 86_400_000 } };
    const node = await openNode({ meta: link.meta, engines, defaults });
    onTestFinished(() => {
      link.away = false;
      return node.close();
    });
    return { link, shard: await shardOf(node.storage, 'orders') };
  };
  return { open };
}

/** Appends 1 KB records one at a time. */
async function appendBytes(shard, bytes) {
  const value = 'x'.repeat(1000);
  for (let sent = 0; sent < bytes; sent += 1000) await shard.append([batch([value])]);
}

test('appends continue across several segments while Meta is unavailable, and Meta records the segments afterwards', async () => {
  const { link, shard } = await (await openWorld()).open();
  await appendBytes(shard, SEGMENT_BYTES / 2 + 2000);
  link.away = true;
  await appendBytes(shard, 6 * SEGMENT_BYTES);
  link.away = false;
  await appendBytes(shard, SEGMENT_BYTES);

  const { committed } = await shard.offsets();
  expect(await readAll(shard)).toHaveLength(committed);
  const rows = await shard.segments();
  expect(rows.length).toBeGreaterThan(2);
});

test('the next owner finds records appended while Meta was unavailable', async () => {
  const { open } = await openWorld();
  const { link, shard } = await open();
  await appendBytes(shard, SEGMENT_BYTES / 2 + 2000);
  link.away = true;
  await appendBytes(shard, 6 * SEGMENT_BYTES);
  const { committed } = await shard.offsets();

  // the engine outlives the first node, whose commits to Meta still fail
  const { shard: taken } = await open();
  expect(await readAll(taken)).toHaveLength(committed);
  const { base } = await taken.append([batch(['next'])]);
  expect(base).toBe(committed);
});
