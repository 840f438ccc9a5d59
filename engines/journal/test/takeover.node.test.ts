import { systemClock as clock, StorageError, silentLogger, systemRandom } from '@robustmq/core';
import { RetryingMeta } from '@robustmq/core/internal/meta';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { SegmentRows } from '../src/segment-rows.ts';
import { takeOver } from '../src/takeover.ts';
import { nodesOf } from './nodes.ts';

test.each(['CORRUPT', 'DISK_FULL'])(
  'a tail that cannot be copied (%s) is discarded only if the other replicas prove it was not acknowledged',
  async (code) => {
    const { row } = await takeOverFrom([30, 20, 20], code);
    expect([row.end, nodesOf(row)]).toEqual([20, code === 'CORRUPT' ? [1, 2] : [0, 1, 2]]);
    // the unresponsive replica may have the tail too
    await expect(takeOverFrom([30, 20, undefined], code)).rejects.toMatchObject({ code: 'TIMEOUT' });
  },
);

test.each([[[30, 20]], [[30, 20, 10]]])('a takeover of replicas that end at %j needs no disk space', async (ends) => {
  const { row } = await takeOverFrom(ends, 'DISK_FULL');
  expect([row.end, nodesOf(row)]).toEqual([20, [0, 1]]);
});

test('the tail of a node that is cut off is discarded only if it was not acknowledged', async () => {
  const { row } = await takeOverFrom([30, 20, 20], 'TIMEOUT', { cutOff: 0 });
  expect([row.end, nodesOf(row)]).toEqual([20, [1, 2]]);
  const waits = { code: 'TIMEOUT' };
  await expect(takeOverFrom([30, 20, undefined], 'TIMEOUT', { cutOff: 0 })).rejects.toMatchObject(waits);
  await expect(takeOverFrom([30, 20, 20], 'TIMEOUT', { cutOff: 0, committed: 30 })).rejects.toMatchObject(waits);
});

test('a takeover waits for another node on the machine of a damaged replica, and only if there is one', async () => {
  const spare = { node: 2, storage: 'disk', isJournal: true, machine: 'y' };
  await expect(takeOverFrom([20, 'CORRUPT'], 'NODE_DOWN', { machines: 'xy', spares: [spare] })).rejects.toMatchObject({
    code: 'TIMEOUT',
    hint: expect.stringMatching(/^Start nodes 2 again/),
  });
  const { row } = await takeOverFrom([20, 'CORRUPT'], 'NODE_DOWN', { machines: 'xy' });
  expect([row.end, nodesOf(row)]).toEqual([20, [0]]);
});

/** Takes over from replicas that cannot be caught up. Each has an end, an error code, or `undefined` if it is down. */
async function takeOverFrom(ends, code, { machines = '', spares = [], cutOff = -1, committed = 0 } = {}) {
  const replicas = ends.map((_, node) => ({ node, storage: 'disk', isJournal: true, machine: machines[node] }));
  const known = [...replicas, ...spares].map((member) => ({ ...member, isCutOff: member.node === cutOff }));
  const fail = (code) => Promise.reject(new StorageError(code, 'no'));
  const of = (node) => ({
    fence: async () =>
      typeof ends[node] === 'number' ? { end: ends[node], bytes: 1, committed } : fail(ends[node] ?? 'NODE_DOWN'),
    state: async () => new Uint8Array(),
    create: () => fail(code),
    raise: () => fail(code),
  });
  const rows = new SegmentRows(new RetryingMeta(new MemoryMeta(), clock), systemRandom);
  const numbers = { base: 0, end: -1, epoch: 1, term: 1, quorum: 2, wanted: 3 };
  await rows.put('s', { copy: 's.1', state: 'OPEN', replicas, ...numbers }, 0);
  const members = { known, of, refresh: async () => known, recent: async () => known };
  return await takeOver({ members, rows, clock, logger: silentLogger, fenced: () => {} }, 's', 2);
}
