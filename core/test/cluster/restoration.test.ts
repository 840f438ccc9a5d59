import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, it, onTestFinished } from 'vitest';
import { Restoration } from '../../src/cluster/restoration.ts';
import { NODES, nodeCodec } from '../../src/membership/rows.ts';

const MINUTE_MS = 60_000;

it('a replacement passes its probe after 15 minutes without progress, and fails it again once copying resumes', async () => {
  const [clock, meta] = [new VirtualClock(), new MemoryMeta()];
  const value = nodeCodec.encode({ session: '', state: 'up' });
  await meta.commit({ id: 'nodes', puts: [1, 2, 3].map((id) => ({ key: `${NODES}${id}`, value })) });
  const missing = ['a', 'b', 'c'].map((id) => ({ id, nodes: [1, 2], minimum: 1, wanted: 3 }));
  const restoration = new Restoration({
    clock,
    meta,
    logger: silentLogger,
    cluster: { node: 3 },
    voters: async () => [1, 2, 3],
    configs: () => undefined,
    engines: new Map([['journal', { engine: { replication: { segments: () => missing } } }]]),
  });
  onTestFinished(() => restoration.close());
  const isInProgressAfter = async (minutes) => {
    await clock.advance(minutes * MINUTE_MS);
    return restoration.isInProgress;
  };
  expect(await isInProgressAfter(14)).toBe(true);
  missing.pop();
  expect([await isInProgressAfter(14), await isInProgressAfter(2)]).toEqual([true, false]);
  missing.pop();
  expect(await isInProgressAfter(1)).toBe(true);
});
