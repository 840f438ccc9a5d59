import { encodeBatch } from '@robustmq/core';
import { holdAnnotations } from '@robustmq/core/internal/settings';
import { expect, onTestFinished, test } from 'vitest';
import { ShelfWorld } from '../archive/shelf-world.ts';

const REMOVAL_SETTINGS = {
  'retention by age': { retention: { ms: 1 } },
  'retention by size': { retention: { bytes: 1 } },
  compaction: { cleanup: 'compact', maxCompactionLagMs: 20 },
  'expiry in the archive': { messageTtlMs: 1, archive: { to: 'cold' } },
};
const holdOverrides = (extent) => ({ annotations: holdAnnotations(extent && { id: 'q', name: 'q', ...extent }) });

async function open() {
  const world = await ShelfWorld.open();
  onTestFinished(() => world.remove());
  const write = async (topic, values) => {
    const shard = await world.shard(topic);
    for (const value of values) {
      await shard.append([encodeBatch([{ key: Buffer.from('k'), value: Buffer.from(value), timestamp: 1 }])]);
      await shard.log.rollNow();
    }
  };
  const gone = (topic, record) => expect.poll(() => world.read(topic)).not.toContain(record);
  return { world, write, gone, storage: world.node.storage };
}

test.each(Object.entries(REMOVAL_SETTINGS))('%s removes only the records below the held offset', async (_, removal) => {
  const { world, write, gone, storage } = await open();
  const holds = { queue: { from: [3] }, stream: { retention: { ms: 3_600_000, bytes: -1 } }, free: undefined };
  for (const [name, hold] of Object.entries(holds))
    await storage.createTopic(name, { overrides: { archive: { to: 'none' }, ...removal, ...holdOverrides(hold) } });
  await write('stream', 'abc');
  await write('queue', 'abc');
  await gone('queue', '0:a');
  await write('queue', 'def');
  // once maintenance has removed these later records, it must have checked the earlier topics too
  await write('free', 'abc');
  await gone('free', '0:a');
  expect((await world.read('queue')).slice(-3)).toEqual(['3:d', '4:e', '5:f']);
  expect(await world.read('stream')).toEqual(['0:a', '1:b', '2:c']);
});

test("retention resumes when a hold is released or the hold's own retention expires", async () => {
  const { write, gone, storage } = await open();
  for (const [name, after] of [
    ['released', undefined],
    ['passed', { retention: { ms: 1, bytes: -1 } }],
  ]) {
    await storage.createTopic(name, { overrides: { retention: { ms: 1 }, ...holdOverrides({}) } });
    await write(name, 'ab');
    await storage.alterTopic(name, holdOverrides(after));
    await gone(name, '0:a');
  }
});
