import { systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { at } from './source-log.ts';
import { openWorld } from './world.ts';

const STEPS_PER_DAY = 4;
const STEPS_PER_MONTH = 30 * STEPS_PER_DAY;
const SERVER_DEFAULTS = {
  engine: 'disk',
  segment: { bytes: 134_217_728, ms: 86_400_000 },
  retention: { ms: 604_800_000, bytes: -1 },
};

test.each([
  ['dense', 'delete', 1],
  ['compacted', 'compact', 1],
  ['compacted and sparse', 'compact', 3],
])('nothing grows in four months of a trickle into a %s mirror', async (_, cleanup, span) => {
  let elapsedMs = 0;
  const clock = { ...systemClock, wall: () => 1_800_000_000_000 + elapsedMs, monotonic: () => elapsedMs };
  const { shard, mirrors, meta } = await openWorld({ cleanup }, { clock, defaults: SERVER_DEFAULTS });
  const peaks = Array.from({ length: 4 }, () => ({ segments: 0, bytes: 0, metaRows: 0, metaBytes: 0 }));
  for (let step = 0; step < peaks.length * STEPS_PER_MONTH; step++) {
    elapsedMs += 86_400_000 / STEPS_PER_DAY;
    const from = step * span;
    // each batch has a new producer and a new leader epoch
    const options = { span, key: `k${step % 5}`, timestamp: clock.wall(), id: step, epoch: step };
    await shard.copy([at(from, 'v', options)], { from });
    if (cleanup === 'delete') await mirrors.followLogStart(shard, from - 7 * STEPS_PER_DAY);
    await upkeep(shard.log);
    const { rows } = shard.log;
    const { entries } = await meta.list({ prefix: '', limit: 1000 });
    const peak = peaks[Math.floor(step / STEPS_PER_MONTH)];
    const sizes = {
      segments: rows.length,
      bytes: rows.reduce((sum, { bytes }) => sum + bytes, 0),
      metaRows: entries.length,
      metaBytes: entries.reduce((sum, { value }) => sum + value.length, 0),
    };
    for (const [name, size] of Object.entries(sizes)) peak[name] = Math.max(peak[name], size);
  }
  expect(peaks[3].metaRows).toBeLessThan(100);
  for (const [name, size] of Object.entries(peaks[3])) expect(size, name).toBeLessThan(1.1 * peaks[1][name]);
});
