import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { OPERATIONS_OMITTED } from '../../src/admin/topic-metadata.ts';
import { encodeAssignment, encodeSubscription } from '../../src/groups/consumer-protocol.ts';
import { afterCommit, afterCopy } from '../../src/groups/copied-offsets.ts';
import { offsetRecord, readRecord } from '../../src/groups/records.ts';
import { activeConsumers } from '../../src/mirror/active-consumers.ts';
import { SourceConnection } from '../../src/mirror/client/connection.ts';
import { SourceClient } from '../../src/mirror/client/source-client.ts';
import { comparePositions } from '../../src/mirror/compare-positions.ts';
import { LateCommits } from '../../src/mirror/late-commits.ts';
import { SourceView } from '../../src/mirror/source-view.ts';
import { Producer } from '../transactions/producer.ts';
import { clientOf } from './group-client.ts';
import { Side, sourceAt, startMirror } from './sides.ts';

/** The topics `t`, with two partitions, and `u` are mirrored up to offset 9. Only the test copies positions. */
async function sides(settings = {}) {
  const [source, target] = [await Side.open(), await Side.open()];
  await source.storage.createTopic('t', { overrides: { shards: 2 } });
  for (const [name, shard] of [
    ['t', 0],
    ['t', 1],
    ['u', 0],
  ])
    await source.write(name, [...'123456789'], shard);
  const follow = () => startMirror(source, target, { sources: [sourceAt(source.port, { groups: [] })] });
  const mirror = follow();
  for (const name of 'tu') await mirror.caughtUp(name);
  await mirror.close();
  const config = sourceAt(source.port, settings);
  const client = new SourceClient(config, { clock: systemClock, random: systemRandom });
  onTestFinished(() => client.close());
  const options = () => ({ storage: target.storage, clock: systemClock, client, config });
  const topics = () => [...'tu'].map((name) => target.storage.topic(name));
  const here = await clientOf(target);
  return {
    source,
    target,
    follow,
    options,
    here,
    there: await clientOf(source),
    compare: async (more = {}) => brief(await comparePositions({ ...options(), ...more }, topics())),
    consumers: () => activeConsumers(options(), topics()),
    async restart() {
      await target.stop();
      await target.start();
      Object.assign(here, await clientOf(target));
    },
  };
}

const brief = (findings) => findings.map(({ kind, topic = '-', group = '-' }) => `${kind} ${topic} ${group}`).sort();

/** Joins a group as a reader of `t`. A classic member assigns itself partition 0 only. */
const JOIN = {
  async classic({ call }, groupId) {
    const protocols = [{ name: 'own', metadata: encodeSubscription(['t']) }];
    const join = { groupId, sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000, protocolType: 'consumer', protocols };
    const { memberId, generationId } = await call(11, 3, join);
    const assignments = [{ memberId, assignment: encodeAssignment([{ topic: 't', partitions: [0] }]) }];
    expect(await call(14, 1, { groupId, memberId, generationId, assignments })).toMatchObject({ errorCode: 0 });
    return {
      as: { memberId, generationIdOrMemberEpoch: generationId },
      leave: () => call(13, 1, { groupId, memberId }),
    };
  },
  async consumer({ call }, groupId) {
    const join = {
      groupId,
      memberId: 'm',
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: ['t'],
      topicPartitions: [],
    };
    expect(await call(68, 1, join)).toMatchObject({ errorCode: 0 });
    return { leave: () => call(68, 1, { groupId, memberId: 'm', memberEpoch: -1 }) };
  },
};

/** Changes the source's responses to one API, until the test ends. */
function rewrite(name, change) {
  const { call } = SourceConnection.prototype;
  const spy = vi.spyOn(SourceConnection.prototype, 'call').mockImplementation(async function (api, ...rest) {
    const response = await call.call(this, api, ...rest);
    return api === name ? { ...response, ...change(response, ...rest) } : response;
  });
  onTestFinished(() => spy.mockRestore());
  return spy;
}

test.each([
  ['classic', 5],
  ['consumer', 1],
])('a group with a %s member here gets the positions that it does not consume', async (protocol, second) => {
  const { there, here, compare } = await sides();
  const commitAll = (at) =>
    Promise.all([{}, { partitionIndex: 1 }, { name: 'u' }].map((one) => there.commit('g', at, one)));
  await commitAll(1);
  expect(await compare()).toEqual([]);
  const member = await JOIN[protocol](here, 'g');
  expect(await compare()).toEqual(['note t g']);
  await commitAll(5);
  for (let round = 0; round < 2; round++) expect(await compare()).toEqual(['different t g']);
  expect(await here.all('g')).toEqual(['t/0 1', `t/1 ${second}`, 'u/0 5']);
  await member.leave();
  expect(await compare()).toEqual([]);
  expect(await here.all('g')).toEqual(await there.all('g'));
});

test.each(['member', 'outsider', 'transaction'])('the commit here stays until the source moves: %s', async (who) => {
  const { there, here, compare, restart } = await sides();
  await there.commit('g', 5);
  await compare();
  if (who === 'transaction') {
    const producer = new Producer(here.call);
    await expect.poll(() => producer.init()).toBe('NONE');
    expect([await producer.addGroup(), await producer.commitOffset(2)]).toEqual(['NONE', 'NONE']);
    await producer.end(true);
    await expect.poll(() => producer.offset()).toBe(2);
  } else {
    const member = who === 'member' ? await JOIN.classic(here, 'g') : undefined;
    await here.commit('g', 2, member?.as);
    await member?.leave();
  }
  await restart();
  expect([await compare(), await here.offset('g')]).toEqual([['note t g'], 2]);
  await there.commit('g', 1);
  expect([await compare(), await here.offset('g')]).toEqual([[], 1]);
});

test('a consumer that moved before its last commit at the source was copied is not rewound when it leaves', async () => {
  const { there, here, compare } = await sides();
  await there.commit('g', 1);
  await compare();
  await there.commit('g', 3);
  const member = await JOIN.classic(here, 'g');
  await compare();
  await here.commit('g', 1, member.as);
  expect(await compare()).toEqual(['different t g']);
  await here.commit('g', 8, member.as);
  await member.leave();
  expect([await compare(), await here.offset('g')]).toEqual([['note t g'], 8]);
});

test('commits on both sides before the first copy differ until one side commits again', async () => {
  const { there, here, compare } = await sides();
  await Promise.all([there.commit('g', 5), here.commit('g', 2)]);
  expect([await compare(), await compare(), await here.offset('g')]).toEqual([['different t g'], ['different t g'], 2]);
  await here.commit('g', 2);
  expect(await compare()).toEqual(['note t g']);
});

test("a copy that release c070b21f stored counts as the source's offset", () => {
  const old = { offset: 5, leaderEpoch: -1, metadata: '', at: 0 };
  const { committed } = readRecord(offsetRecord('g', 'id', 0, { ...old, isCopy: true }));
  const stored = afterCommit(committed, { ...old, offset: 2 });
  const copy = { ...old, isCopy: true, sourceOffset: 5, at: 1 };
  expect(afterCopy(stored, copy, { isConsumed: false, retentionMs: 1000 })).toBeUndefined();
});

test('a position that the source deletes is deleted here, unless it was committed here', async () => {
  const { there, here, compare, restart } = await sides();
  for (const name of 'tu') await there.commit('g', 5, { name });
  await compare();
  await here.commit('g', 7);
  await there.call(42, 1, { groupsNames: ['g'] });
  await restart();
  expect([await compare(), await here.all('g')]).toEqual([[], ['t/0 7']]);
});

test('a position beyond our end differs, unless the records are arriving and the source may still be in use', async () => {
  const { source, there, here, compare, follow } = await sides();
  await there.commit('g', 1_000_000);
  expect([await compare(), await here.offset('g')]).toEqual([['different t g'], 9]);
  follow();
  const writing = setInterval(() => source.write('t', ['more']), 20);
  onTestFinished(() => clearInterval(writing));
  expect(await Promise.all([compare(), compare({ requireStable: true })])).toEqual([['note t g'], ['different t g']]);
});

test('groups that the source does not list are copied if they are named or were copied before', async () => {
  const { source, there, here, compare, restart, options } = await sides();
  const named = { config: { ...options().config, groups: ['named', 'absent', '!x*'] } };
  expect([await compare(named), source.storage.topic('__groups')]).toEqual([[], undefined]);
  await there.commit('earlier', 1);
  await compare();
  await restart();
  rewrite('ListGroups', () => ({ groups: [] }));
  for (const group of ['earlier', 'named']) await there.commit(group, 4);
  expect([await compare(), await here.offset('earlier')]).toEqual([['unknown - earlier'], 4]);
  expect([await compare(named), await here.offset('named')]).toEqual([[], 4]);
});

test("a source that omits the user's operations on the cluster may hide groups", async () => {
  const { compare } = await sides();
  rewrite('Metadata', () => ({ clusterAuthorizedOperations: OPERATIONS_OMITTED }));
  expect(await compare()).toEqual(['unknown - -']);
});

test('a position that cannot be read is kept, and hides no other', async () => {
  const { source, there, here, compare, consumers } = await sides({ groups: ['*', '!out'] });
  for (const group of ['g', 'denied', 'moving', 'out']) await there.commit(group, 1);
  await compare();
  await there.commit('g', 2, { name: 'u' });
  const producer = new Producer(there.call);
  await expect.poll(() => producer.init()).toBe('NONE');
  await producer.addGroup();
  await producer.commitOffset(2);
  const errors = { denied: 30, moving: 16 };
  rewrite('OffsetFetch', (_, { groupId }) => errors[groupId] && { errorCode: errors[groupId], topics: [] });
  expect(await compare({ requireStable: true })).toEqual([
    'note - out',
    'unknown - denied',
    'unknown - moving',
    'unknown t g',
  ]);
  expect(await Promise.all(['g', 'denied', 'moving', 'out'].map(here.all))).toEqual([
    ['t/0 1', 'u/0 2'],
    ['t/0 1'],
    ['t/0 1'],
    [],
  ]);
  await source.broker.close();
  expect([await compare(), brief(await consumers())]).toEqual([['unknown - -'], ['unknown - -']]);
});

test('a broker that does not answer is not asked for each of its groups', async () => {
  const { there, compare } = await sides();
  for (let at = 0; at < 20; at++) await there.commit(`g${at}`, 1);
  const spy = rewrite('OffsetFetch', () => {
    throw new Error('timed out');
  });
  expect(await compare()).toEqual(['unknown - -']);
  expect(spy.mock.calls.filter(([api]) => api === 'OffsetFetch')).toHaveLength(4);
});

test.each(Object.keys(JOIN))("the source's %s consumers are named for the topics that they read", async (protocol) => {
  const { there, consumers } = await sides({ groups: ['g'] });
  for (const group of ['g', 'out']) await there.commit(group, 1, { name: 'u' });
  const members = [await JOIN[protocol](there, 'g'), await JOIN[protocol](there, 'out')];
  const found = await consumers();
  expect(brief(found)).toEqual(['different t g', 'note t out']);
  expect(found[0].message).toMatch(/source: \S+ at 127\.0\.0\.1\./);
  for (const member of members) await member.leave();
  expect(await consumers()).toEqual([]);
});

test('commits at the source of a promoted topic are reported, and those here are not, also after a restart', async () => {
  const { source, target, there, here, options, restart } = await sides();
  for (const group of ['ahead', 'rewound']) await there.commit(group, 5);
  const first = startMirror(source, target);
  await first.promote(['t', 'u']);
  await first.close();
  await here.commit('ahead', 9);
  await here.commit('rewound', 1);
  await restart();
  const watch = new LateCommits({ ...options(), node: { id: 1 }, logger: silentLogger });
  const errors = async () => {
    await watch.round(new SourceView(await options().client.metadata(null)));
    return watch.errors();
  };
  expect(await errors()).toEqual([]);
  await there.commit('new', 1);
  expect(await errors()).toHaveLength(1);
  await there.call(42, 1, { groupsNames: ['new'] });
  expect(await errors()).toEqual([]);

  await there.commit('ahead', 6);
  await source.write('t', ['late']);
  await restart();
  const mirror = startMirror(source, target);
  await mirror.reaches('t', { error: expect.stringMatching(/from offset 9.* Also, .*offset 6 in partition 0/) });
  expect([(await mirror.statusOf('u')).error, await here.offset('ahead')]).toEqual([undefined, 9]);
});

test('a late commit of a group that was never copied is reported, although it is further ahead here', async () => {
  const { source, target, there, here } = await sides();
  const first = startMirror(source, target);
  await first.promote(['t', 'u']);
  await first.close();
  await here.commit('new', 9);
  await there.commit('new', 1);
  expect(JSON.stringify(await startMirror(source, target).control.verify({}))).toContain('the group new has offset 1');
});
