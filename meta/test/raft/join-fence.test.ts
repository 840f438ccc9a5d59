import { changeUsedFeatures, NODE_FEATURES } from '@robustmq/core/internal';
import { MemoryMeta, SeededRandom, VirtualClock } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { admit } from '../../src/raft/join.ts';
import { JoinFence } from '../../src/raft/join-fence.ts';
import { readMembers } from '../../src/raft/member-rows.ts';

async function clusterUsing(used) {
  const [meta, clock, random] = [new MemoryMeta(), new VirtualClock(), new SeededRandom(1)];
  const fence = new JoinFence(clock);
  const ask = (disk, more = {}) => admit(meta, random, { disk, address: `${disk}:1`, ...more }, undefined, fence);
  await ask('founder');
  await changeUsedFeatures({ meta, random }, () => used);
  /** Asks up to `times` times. Returns the number of the request that was admitted. */
  const insist = async (disk, times, pauseMs) => {
    for (let count = 1; count <= times; count++) {
      if ('id' in (await ask(disk))) return count;
      await clock.advance(pauseMs);
    }
    return undefined;
  };
  return { ask, insist, disks: async () => [...(await readMembers(meta)).values()].map(({ disk }) => disk) };
}

test('any release joins at once while no feature is used', async () => {
  expect(await (await clusterUsing({})).insist('old', 1, 0)).toBe(1);
});

test('a node that lists its features joins at once, or is refused for good', async () => {
  const { ask, disks } = await clusterUsing({ tables: 'a633bc55' });
  expect(await ask('new', { features: NODE_FEATURES })).toMatchObject({ id: 2 });
  const { refused } = await ask('lacking', { features: ['disposable'] });
  expect(refused).toMatchObject({ code: 'JOIN_REFUSED', message: expect.stringContaining('tables (since a633bc55)') });
  expect(await disks()).toEqual(['founder', 'new']);
});

test('a node that lists no features joins only if it keeps asking, as a633bc55 does', async () => {
  const { ask, insist, disks } = await clusterUsing({ tables: 'a633bc55' });
  expect((await ask('once')).refused).toMatchObject({ retryable: true, message: expect.stringContaining('tables') });
  expect(await insist('restarted by a supervisor', 100, 3500)).toBeUndefined();
  expect(await insist('joins', 100, 400)).toBe(6);
  expect(await insist('waits for a silent address', 100, 2300)).toBe(6);
  expect(await disks()).toEqual(['founder', 'joins', 'waits for a silent address']);
});

test('a633bc55 is refused for a feature of a later release', async () => {
  const { ask, insist } = await clusterUsing({ unknown: '0.2.0' });
  expect((await ask('old')).refused.code).toBe('JOIN_REFUSED');
  expect(await insist('old', 20, 400)).toBeUndefined();
});

test('a member that announces a new address is not questioned', async () => {
  const { ask } = await clusterUsing({ tables: 'a633bc55' });
  expect(await ask('founder', { address: 'elsewhere:1' })).toMatchObject({ id: 1 });
});
