import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { urlOf, withNode } from '../../support/node-fixture.ts';

/** The topic gets 20 records of 100 KB with one key */
function effectsOf(overrides: object, ...changes: object[]) {
  return withNode({}, async (node) => {
    await node.storage.createTopic('t', { overrides });
    const record = { timestamp: Date.now(), key: Buffer.from('k'), value: Buffer.alloc(100_000) };
    for (let i = 0; i < 20; i++) await node.storage.shard(node.storage.topic('t'), 0).append([encodeBatch([record])]);
    const ask = (settings) =>
      fetch(`${urlOf(node)}/api/v1/topics/t/effects`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ settings }),
      }).then((response) => response.json());
    return await Promise.all(changes.map(ask));
  });
}

test('a size limit that the open segment exceeds gets a warning', async () => {
  const limit = (bytes) => ({ retention: { bytes }, segment: { bytes: '256KiB' } });
  const [exceeded, ample] = await effectsOf({}, limit('1MiB'), limit('10MiB'));
  expect(exceeded).toMatchObject({ records: 0, warnings: [expect.stringContaining('more than retention.bytes')] });
  expect(exceeded.lines).toContain(exceeded.warnings[0]);
  expect([ample.records, ample.warnings]).toEqual([0, undefined]);
});

test('a shorter compaction lag counts as a deletion', async () => {
  const own = { cleanup: 'compact', minCompactionLagMs: 365 * 86_400_000 };
  const [shorter, longer] = await effectsOf(own, { minCompactionLagMs: null }, { minCompactionLagMs: '400d' });
  expect(shorter).toMatchObject({ records: 20, backup: 'no', changes: [{ setting: 'minCompactionLagMs' }] });
  expect([longer.records, longer.backup]).toEqual([0, undefined]);
});
