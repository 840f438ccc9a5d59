import { systemClock, systemRandom } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SourceClient } from '../../src/mirror/client/source-client.ts';
import { copyPositions } from '../../src/mirror/groups.ts';
import { GroupScript, protocolsOf } from '../groups/group-script.ts';
import { Producer } from '../transactions/producer.ts';
import { clientOf } from './group-client.ts';
import { following, Side, sourceAt } from './sides.ts';

/** A topic that is mirrored up to offset 3, whose positions only the test copies. */
async function sides(settings = {}) {
  const { source, target, mirror } = await following();
  await mirror.close();
  const config = sourceAt(source.port, settings);
  const client = new SourceClient(config, { clock: systemClock, random: systemRandom });
  onTestFinished(() => client.close());
  const copy = (more = {}, topic = target.storage.topic('t')) =>
    copyPositions({ storage: target.storage, clock: systemClock, client, config, ...more }, [topic]);
  return { source, target, client, copy, there: await clientOf(source), here: await clientOf(target) };
}

test('copies the groups that match, with their metadata, without epochs, and capped at our end', async () => {
  const { there, here, copy } = await sides({ groups: ['a*', 'g'] });
  for (const [group, offset] of Object.entries({ g: 2, ahead: 10, other: 1 })) await there.commit(group, offset);
  await copy();
  expect(await here.position('g')).toMatchObject({ committedOffset: 2, committedLeaderEpoch: -1, metadata: 'note' });
  expect([await here.offset('ahead'), await here.offset('other')]).toEqual([3, undefined]);
});

test('creates no topic at a source that has no groups', async () => {
  const { source, copy } = await sides();
  await copy();
  expect([source.storage.topic('__groups'), source.storage.topic('__consumer_offsets')]).toEqual([
    undefined,
    undefined,
  ]);
});

test('follows a reset at the source, but keeps what a consumer has committed here, also after a restart', async () => {
  const { target, there, here, copy } = await sides();
  for (const group of ['reset', 'moved', 'tried']) await there.commit(group, 2);
  await copy();
  await there.commit('reset', 0);
  await here.commit('moved', 3);
  await here.commit('tried', 1);
  await target.stop();
  await target.start();
  await copy();
  const { offset } = await clientOf(target);
  expect([await offset('reset'), await offset('moved'), await offset('tried')]).toEqual([0, 3, 1]);
});

test.each([
  ['classic', 11, 3, { sessionTimeoutMs: 60_000, protocolType: 'consumer', protocols: protocolsOf('range') }],
  ['consumer', 68, 1, { memberId: 'm', subscribedTopicNames: ['t'], topicPartitions: [] }],
])('leaves a group alone that has a member of the %s protocol here', async (_, key, version, join) => {
  const { there, here, copy } = await sides();
  await there.commit('g', 1);
  await copy();
  expect(await here.call(key, version, { groupId: 'g', rebalanceTimeoutMs: 60_000, ...join })).toMatchObject({
    errorCode: 0,
  });
  await there.commit('g', 3);
  await copy();
  expect(await here.offset('g')).toBe(1);
});

test('for a promotion, fails while a position is in an open transaction, and still copies the other groups', async () => {
  const { there, here, copy } = await sides();
  for (const group of ['g', 'other']) await there.commit(group, 1);
  const producer = new Producer(there.call);
  await expect.poll(() => producer.init()).toBe('NONE');
  expect([await producer.addGroup(), await producer.commitOffset(2)]).toEqual(['NONE', 'NONE']);
  await expect(copy({ requireStable: true })).rejects.toThrow('the group g has an open transaction');
  expect(await here.offset('other')).toBe(1);
  await copy();
  expect(await here.offset('g')).toBe(1);
  await producer.end(true);
  await expect.poll(() => producer.offset()).toBe(2);
  await copy({ requireStable: true });
  expect(await here.offset('g')).toBe(2);
});

test('copies no position in a recreated topic', async () => {
  const { source, there, here, copy } = await sides();
  await source.storage.deleteTopic('t');
  await source.write('t', ['new']);
  await there.commit('g', 1);
  await expect(copy()).rejects.toThrow('does not show the topic');
  expect(await here.offset('g')).toBeUndefined();
});

test('a round that began before a promotion stores nothing', async () => {
  const { target, there, here, copy } = await sides();
  const before = target.storage.topic('t');
  await there.commit('g', 1);
  await servicesOf(target.storage).mirrors.beginPromotion(before, { id: 'p', isForced: false });
  await copy({}, before);
  expect(await here.offset('g')).toBeUndefined();
});

test('a node that has not heard of a promotion cannot replace its last copy, even after a restart', async () => {
  const { target, there, here, copy } = await sides();
  const before = target.storage.topic('t');
  await there.commit('g', 2);
  await copy();
  await servicesOf(target.storage).mirrors.beginPromotion(before, { id: 'p', isForced: false });
  await copy();
  expect(await here.offset('g')).toBe(2);
  await target.stop();
  await target.start();
  const { offset } = await clientOf(target);
  await there.commit('g', 1);
  const stale = vi.spyOn(target.storage, 'topicById').mockReturnValue(before);
  await copy({}, before);
  stale.mockRestore();
  expect(await offset('g')).toBe(2);
  await copy();
  expect(await offset('g')).toBe(1);
});

test('leaves out share groups, and fails while the source is loading its groups', async () => {
  const { client, copy } = await sides();
  const request = vi.spyOn(client, 'request');
  request.mockResolvedValueOnce({ errorCode: 0, groups: [{ groupId: 'g', protocolType: 'share' }] });
  await copy();
  expect(request).toHaveBeenCalledOnce();
  request.mockResolvedValueOnce({ errorCode: 14, groups: [] });
  await expect(copy()).rejects.toThrow('COORDINATOR_LOAD_IN_PROGRESS');
});

test('an unchanged position never expires in 90 days, and is written less than twice a day', () => {
  const script = new GroupScript();
  const offsets = [{ topicId: 't', partition: 0, offset: 5, leaderEpoch: -1, metadata: '' }];
  const outsider = { generation: -1, memberId: '', instanceId: null, retentionMs: -1, to: { answered() {} } };
  const written = new Set();
  for (let hour = 0; hour < 90 * 24; hour++) {
    script.run({ type: 'commit', group: 'g', isCopy: true, offsets, ...outsider });
    for (const value of script.log.values()) written.add(value);
    script.pass(3_600_000);
    script.tidy('t');
    expect(script.committed()).toEqual(['t/0 5']);
  }
  expect(written.size).toBeLessThan(180);
});

test('asking for no positions, as a mirror does to check its permission, creates no topic for any client', async () => {
  const side = await Side.open();
  const { call } = await clientOf(side);
  expect(await call(9, 7, { groupId: 'g', topics: [] })).toMatchObject({ errorCode: 0, topics: [] });
  expect(side.storage.topic('__groups')).toBeUndefined();
});
