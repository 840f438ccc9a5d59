import { systemClock, systemRandom } from '@robustmq/core';
import { expect, it, onTestFinished } from 'vitest';
import { skipLostTails } from '../../src/recovery/restored-disk.ts';
import { batch, readAll } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

it.each([
  ['an older copy of a crashed node leaves a gap', 'kill', 'disk', 0, 1],
  ['a copy made after the crash leaves none', 'kill', 'disk', Number.MAX_SAFE_INTEGER, 0],
  ['a segment that was sealed needs none', 'stop', 'disk', 0, 0],
  ['a segment in a shared store needs none', 'kill', 'bucket', 0, 0],
])('%s', async (_, end, engine, copiedBefore, gaps) => {
  const nodes = new Nodes();
  onTestFinished(() => nodes.close());
  const before = await nodes.start(1);
  const topic = await before.storage.createTopic('t', { overrides: { shards: 2, engine } });
  await before.storage.shard(topic, 0).append([batch(['a', 'b'])]);
  await nodes[end](1);
  const disk = {
    meta: nodes.meta,
    random: systemRandom,
    clock: systemClock,
    node: 1,
    engines: new Map(),
    copiedBefore,
  };
  // as after an interrupted start
  expect([await skipLostTails(disk), await skipLostTails(disk)]).toEqual([gaps, gaps]);
  const { storage } = await nodes.start(1);
  const shard = storage.shard(storage.topic('t'), 0);
  await shard.append([batch(['c'])]);
  const found = (await shard.offsets()).gaps ?? [];
  expect(found).toHaveLength(gaps);
  expect(await readAll(shard)).toEqual(['0:a', '1:b', `${found[0]?.end ?? 2}:c`]);
});
