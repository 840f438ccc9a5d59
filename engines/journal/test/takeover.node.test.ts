import { systemClock as clock, RetryingMeta, StorageError, silentLogger, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { SegmentRows } from '../src/segment-rows.ts';
import { takeOver } from '../src/takeover.ts';
import { nodesOf } from './nodes.ts';

test.each(['CORRUPT', 'DISK_FULL'])(
  'a tail that cannot be copied (%s) is discarded only if the other replicas prove it was not acknowledged',
  async (code) => {
    const { row } = await takeOverFrom([30, 20, 20], code);
    expect([row.end, nodesOf(row)]).toEqual([20, [1, 2]]);
    // the unresponsive replica may have the tail too
    await expect(takeOverFrom([30, 20, undefined], code)).rejects.toMatchObject({ code: 'TIMEOUT' });
  },
);

/** Takes over from replicas with the given ends (`undefined`: down), none of which can be caught up. */
async function takeOverFrom(ends, code) {
  const known = ends.map((_, node) => ({ node, storage: 'disk', isJournal: true }));
  const fail = (code) => Promise.reject(new StorageError(code, 'no'));
  const of = (node) => ({
    fence: async () => (ends[node] === undefined ? fail('NODE_DOWN') : { end: ends[node], bytes: 1, committed: 0 }),
    raise: () => fail(code),
  });
  const rows = new SegmentRows(new RetryingMeta(new MemoryMeta(), clock), systemRandom);
  const numbers = { base: 0, end: -1, epoch: 1, term: 1, quorum: 2, wanted: 3 };
  await rows.put('s', { copy: 's.1', state: 'OPEN', replicas: known, ...numbers }, 0);
  const members = { known, of, refresh: async () => known };
  return await takeOver({ members, rows, clock, logger: silentLogger, fenced: () => {} }, 's', 2);
}
