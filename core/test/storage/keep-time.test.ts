import { expect, test } from 'vitest';
import { recordBackedUp } from '../../src/chain/backed-up.ts';
import { MemoryMeta } from '../../src/meta/memory-meta.ts';
import { systemClock, systemRandom } from '../../src/runtime/system.ts';
import { KeepTime } from '../../src/shard/keep-time.ts';

test.each([
  ['at format 2', 2, 0, 60_000],
  ['at format 1, whose nodes would serve a deleted topic', 1, 0, 0],
  ['once the schedule has been off for that long', 2, 61_000, 0],
])('the time for which a removal is kept %s', async (_, format, ageMs, keptMs) => {
  const [meta, at] = [new MemoryMeta(), Date.now() - ageMs];
  await recordBackedUp({ meta, random: systemRandom }, { keepMs: 60_000, triedAt: at, newestAt: at }, new Map());
  expect(await new KeepTime({ meta, clock: systemClock, format: () => format }).refresh()).toBe(keptMs);
});
