import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { InstanceFlow } from '../../src/topology/instance-flow.ts';

test.each([
  ['until the last one is stored', 20, 20],
  ['no longer than the timeout', 1000, 25],
])('a fanout waits for its copies %s', async (_, lastMs, expectedMs) => {
  const clock = new VirtualClock();
  const flow = new InstanceFlow(clock);
  for (const ms of [10, lastMs]) {
    const copy = flow.addCopy(1024, { published: () => {} });
    clock.timer(ms, () => copy.published(0, 'stored'));
  }
  const began = clock.monotonic();
  const waitedMs = flow.waitUntilDrained(25).then(() => clock.monotonic() - began);
  await clock.advance(1000);
  expect(await waitedMs).toBe(expectedMs);
});
