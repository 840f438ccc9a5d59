import { systemClock } from '@robustmq/core';
import { registeredNodes } from '@robustmq/core/internal/cluster';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, it } from 'vitest';
import { isRemoved } from '../../../core/src/membership/cluster.ts';
import {
  DISPOSABLE_IDS_KEY,
  deleteRowsOf,
  disposableIdsCodec,
  FIRST_DISPOSABLE_ID as FIRST,
  LAST_DISPOSABLE_ID,
  removeDisposable,
} from '../../../core/src/membership/disposable-rows.ts';
import { skipLostCommits } from '../../../core/src/recovery/lost-commits.ts';
import { admit } from '../../src/raft/join.ts';
import { MemberRows, memberCodec, readMembers } from '../../src/raft/member-rows.ts';

async function threeMembers() {
  const world = { meta: new MemoryMeta(), random: new SeededRandom(1) };
  const { meta, random } = world;
  const join = (request) => admit(meta, random, { disk: random.uuid(), address: '', ...request });
  for (const id of [1, 2, 3]) await join({ address: `member-${id}:9646` });
  return {
    meta,
    random,
    join,
    joinDisposable: (request) => join({ roles: ['broker'], isDisposable: true, ...request }),
    put: (key, value) => meta.commit({ id: random.uuid(), puts: [{ key, value }] }),
    keys: async () => (await meta.list({ prefix: '' })).entries.map(({ key }) => key),
    async dispose(id) {
      await removeDisposable(world, id);
      await deleteRowsOf(world, id);
    },
  };
}

it('2,500 brokers join and leave with different ids, and leave only the counter', async () => {
  const { joinDisposable, dispose, keys } = await threeMembers();
  const before = await keys();
  for (let count = 0; count < 2500; count++) {
    const { id, seeds } = await joinDisposable();
    expect([id, Object.keys(seeds).length]).toEqual([FIRST + count, 3]);
    await dispose(id);
  }
  expect(await keys()).toEqual([DISPOSABLE_IDS_KEY, ...before].sort());
});

it('the stored row that reserves the next id is no removed node, and the next broker replaces it', async () => {
  const { meta, joinDisposable, put } = await threeMembers();
  const placeholder = { address: '', disk: 'next disposable broker', isRemoved: true, isDisposable: true };
  await put(`member/${FIRST}`, memberCodec.encode(placeholder));
  const rows = new MemberRows();
  await rows.read(meta);
  expect(rows.isRemoved(FIRST)).toBe(false);
  expect((await joinDisposable({ disk: 'new' })).id).toBe(FIRST);
  expect((await readMembers(meta)).get(FIRST)).toMatchObject({ disk: 'new' });
  // a broker that has not started is not expected to run
  expect(await registeredNodes(meta)).toEqual([]);
});

it('more member rows than fit in one page are all read', async () => {
  const { meta, join, put } = await threeMembers();
  for (let id = 4; id <= 2100; id++) await put(`member/${id}`, memberCodec.encode({ address: '', disk: `${id}` }));
  const { id, seeds } = await join({ roles: ['broker'] });
  expect([id, Object.keys(seeds)]).toEqual([2101, ['1', '2', '3']]);
  const rows = new MemberRows();
  await rows.read(meta);
  expect(rows.all.size).toBe(2101);
});

it('brokers that join at once get different ids, and a repeated request gets the same id', async () => {
  const { joinDisposable } = await threeMembers();
  const joinAll = () => Promise.all([...'abcdef'].map(async (disk) => (await joinDisposable({ disk })).id));
  const ids = await joinAll();
  expect(new Set(ids).size).toBe(6);
  expect(await joinAll()).toEqual(ids);
});

it('a broker is gone from its removal on, also when its rows are deleted, and its id is refused', async () => {
  const { meta, random, join, joinDisposable, dispose } = await threeMembers();
  const { id } = await joinDisposable({ disk: 'kept' });
  const gone = async () => {
    const rows = new MemberRows();
    await rows.read(meta);
    return [await isRemoved(meta, id), rows.isRemoved(id)];
  };
  expect(await gone()).toEqual([false, false]);
  await removeDisposable({ meta, random }, id);
  expect(await gone()).toEqual([true, true]);
  await dispose(id);
  expect(await gone()).toEqual([true, true]);
  expect(await join({ id, disk: 'kept', roles: ['broker'] })).toMatchObject({ refused: { code: 'MEMBER_REMOVED' } });
  const lagging = new MemberRows();
  await lagging.read(meta);
  expect(lagging.isRemoved(id + 1), 'the id of the next broker').toBe(false);
  expect(await Promise.all([3, 4, id + 1, id + 2].map((other) => isRemoved(meta, other)))).not.toContain(true);
});

it('other nodes keep getting small ids, and the counter skips an id that one of them has chosen', async () => {
  const { meta, join, joinDisposable } = await threeMembers();
  await join({ id: FIRST + 1 });
  expect([(await joinDisposable()).id, (await joinDisposable()).id]).toEqual([FIRST, FIRST + 2]);
  expect(await isRemoved(meta, FIRST + 1)).toBe(false);
  expect((await join({ id: 7 })).id).toBe(7);
  const other = await threeMembers();
  await other.joinDisposable();
  expect((await other.join({ address: 'member-4:9646' })).id).toBe(4);
});

it('a recovered cluster skips the ids that its lost members may have assigned', async () => {
  const { meta, random, joinDisposable } = await threeMembers();
  await joinDisposable();
  await skipLostCommits({ meta, random, clock: systemClock });
  expect((await joinDisposable()).id).toBeGreaterThan(FIRST + 100_000);
  expect((await readMembers(meta)).size).toBe(3 + 2);
});

it('the last id is a valid Kafka broker id, and one more broker is refused', async () => {
  const { joinDisposable, put } = await threeMembers();
  await put(DISPOSABLE_IDS_KEY, disposableIdsCodec.encode({ next: LAST_DISPOSABLE_ID, joined: 1 }));
  expect((await joinDisposable()).id).toBeLessThan(2 ** 31);
  expect(await joinDisposable()).toMatchObject({ refused: { code: 'JOIN_REFUSED' } });
});

it('at maxNodes new nodes are refused until one is removed, and the members of a larger cluster may still move', async () => {
  const { meta, random, joinDisposable, dispose } = await threeMembers();
  const { id } = await joinDisposable({ disk: 'broker' });
  const refused = { refused: { code: 'JOIN_REFUSED', message: 'the cluster may have 4 nodes, and has 4' } };
  const member = { disk: 'new', address: 'member-4:9646' };
  expect(await admit(meta, random, member, 4)).toMatchObject(refused);
  expect(await admit(meta, random, { disk: 'new', address: '', isDisposable: true }, 4)).toMatchObject(refused);
  await dispose(id);
  expect(await admit(meta, random, member, 4)).toMatchObject({ id: 4 });
  expect(await admit(meta, random, { ...member, address: 'moved:9646' }, 2)).toMatchObject({ id: 4 });
});
