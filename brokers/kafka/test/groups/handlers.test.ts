import { describe, expect, it } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient, type Message, settled } from '../support/core-client.ts';
import { subscription } from './group-script.ts';

const KEYS = {
  OffsetCommit: 8,
  OffsetFetch: 9,
  FindCoordinator: 10,
  JoinGroup: 11,
  Heartbeat: 12,
  LeaveGroup: 13,
  SyncGroup: 14,
  DescribeGroups: 15,
  ListGroups: 16,
  DeleteGroups: 42,
  OffsetDelete: 47,
} as const;

const joinRequest = (groupId: string, more: Message = {}): Message => ({
  groupId,
  sessionTimeoutMs: 10_000,
  rebalanceTimeoutMs: 10_000,
  memberId: '',
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: subscription('t') }],
  ...more,
});

const commitRequest = (groupId: string, topics: Record<string, number[]>, more: Message = {}): Message => ({
  groupId,
  topics: Object.entries(topics).map(([name, partitions]) => ({
    name,
    partitions: partitions.map((partitionIndex) => ({ partitionIndex, committedOffset: 7, committedMetadata: 'm' })),
  })),
  ...more,
});

const settings = { groupInitialRebalanceDelayMs: 0 };

async function clientWith(
  topics: Record<string, number>,
  surroundings: ConstructorParameters<typeof CoreClient>[0] = {},
) {
  const client = new CoreClient({ settings, ...surroundings });
  for (const [name, shards] of Object.entries(topics))
    await client.storage.createTopic(name, { overrides: { shards } });
  return client;
}

describe('request variants of old and new clients', () => {
  it('a group works in the lowest version of each request', async () => {
    const client = await clientWith({ t: 1 });
    const call = (name: keyof typeof KEYS, message: Message): Promise<Message> => client.call(KEYS[name], 0, message);
    expect(await call('FindCoordinator', { key: 'g' })).toMatchObject({ errorCode: 0, nodeId: 1, host: 'broker.test' });
    const joined = await call('JoinGroup', joinRequest('g'));
    expect(joined).toMatchObject({ errorCode: 0, generationId: 1, protocolName: 'range', leader: joined.memberId });
    const member = { groupId: 'g', generationId: 1, memberId: joined.memberId };
    const assignments = [{ memberId: joined.memberId, assignment: Buffer.from('all') }];
    const synced = await call('SyncGroup', { ...member, assignments });
    expect([synced.errorCode, String(synced.assignment)]).toEqual([0, 'all']);
    expect(await call('Heartbeat', member)).toMatchObject({ errorCode: 0 });
    expect(await call('ListGroups', {})).toMatchObject({ groups: [{ groupId: 'g', protocolType: 'consumer' }] });
    expect(await call('DescribeGroups', { groups: ['g'] })).toMatchObject({
      groups: [{ errorCode: 0, groupState: 'Stable', protocolData: 'range', members: [{ memberId: joined.memberId }] }],
    });
    // These versions of OffsetCommit cannot identify the committing member.
    expect(await call('OffsetCommit', commitRequest('g', { t: [0] }))).toMatchObject({
      topics: [{ partitions: [{ errorCode: ERRORS.UNKNOWN_MEMBER_ID }] }],
    });
    expect(await call('LeaveGroup', member)).toMatchObject({ errorCode: 0 });
    expect(await call('OffsetCommit', commitRequest('g', { t: [0] }))).toMatchObject({
      topics: [{ partitions: [{ errorCode: 0 }] }],
    });
    const fetchRequest = { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] };
    expect(await call('OffsetFetch', fetchRequest)).toMatchObject({
      topics: [{ partitions: [{ committedOffset: 7, metadata: 'm', errorCode: 0 }] }],
    });
    expect(await call('DeleteGroups', { groupsNames: ['g'] })).toMatchObject({ results: [{ errorCode: 0 }] });
  });

  it('one request can cover several coordinators, the offsets of several groups, or several leaving members', async () => {
    const client = await clientWith({ t: 2 });
    await client.call(KEYS.OffsetCommit, 8, commitRequest('g', { t: [0, 1] }));
    const found = await client.call(KEYS.FindCoordinator, 4, { keyType: 0, coordinatorKeys: ['g', 'h'] });
    expect(found.coordinators).toMatchObject(['g', 'h'].map((key) => ({ key, nodeId: 1, errorCode: 0 })));
    const groups = [
      { groupId: 'g', topics: null },
      { groupId: 'h', topics: [{ name: 't', partitionIndexes: [1] }] },
    ];
    const partition = (partitionIndex: number, committedOffset: number) => ({ partitionIndex, committedOffset });
    expect(await client.call(KEYS.OffsetFetch, 8, { groups })).toMatchObject({
      groups: [
        { groupId: 'g', errorCode: 0, topics: [{ name: 't', partitions: [partition(0, 7), partition(1, 7)] }] },
        { groupId: 'h', errorCode: 0, topics: [{ name: 't', partitions: [partition(1, -1)] }] },
      ],
    });
    const members = [
      { memberId: 'x', groupInstanceId: null },
      { memberId: '', groupInstanceId: 'i' },
    ];
    const errorCode = ERRORS.UNKNOWN_MEMBER_ID;
    expect(await client.call(KEYS.LeaveGroup, 5, { groupId: 'g', members })).toMatchObject({
      errorCode: 0,
      members: members.map((member) => ({ ...member, errorCode })),
    });
  });

  it('groups are listed by state and by type', async () => {
    const client = await clientWith({ t: 1 });
    await client.call(KEYS.OffsetCommit, 8, commitRequest('simple', { t: [0] }));
    await client.call(KEYS.JoinGroup, 0, joinRequest('busy'));
    const list = async (filter: Message) => {
      const { groups } = await client.call(KEYS.ListGroups, 5, { statesFilter: [], typesFilter: [], ...filter });
      return (groups as Message[])
        .map(({ groupId, groupState, groupType }) => `${groupId} ${groupState} ${groupType}`)
        .sort();
    };
    const [busy, simple] = ['busy CompletingRebalance classic', 'simple Empty classic'];
    expect(await list({})).toEqual([busy, simple]);
    expect(await list({ statesFilter: ['empty'] })).toEqual([simple]);
    expect(await list({ typesFilter: ['Classic'], statesFilter: ['CompletingRebalance', 'Stable'] })).toEqual([busy]);
    expect(await list({ typesFilter: ['consumer'] })).toEqual([]);
  });
});

describe('offsets', () => {
  it('belong to a topic id, so a recreated topic has none', async () => {
    const client = await clientWith({ t: 1 });
    const fetch = () => client.call(KEYS.OffsetFetch, 7, { groupId: 'g', topics: null });
    await client.call(KEYS.OffsetCommit, 7, commitRequest('g', { t: [0] }));
    expect(await fetch()).toMatchObject({ topics: [{ name: 't' }] });
    await client.storage.deleteTopic('t');
    await client.storage.createTopic('t');
    expect(await fetch()).toMatchObject({ errorCode: 0, topics: [] });
  });

  it('of many partitions are committed, fetched and deleted in one request each', async () => {
    const client = await clientWith({ t: 6000 });
    const all = [...Array(6000).keys()];
    const errors = ({ topics }: Message) =>
      new Set(
        (topics as { partitions: Message[] }[]).flatMap(({ partitions }) => partitions.map((one) => one.errorCode)),
      );
    expect(errors(await client.call(KEYS.OffsetCommit, 8, commitRequest('g', { t: all })))).toEqual(new Set([0]));
    const fetched = await client.call(KEYS.OffsetFetch, 7, { groupId: 'g', topics: null });
    expect((fetched.topics as { partitions: Message[] }[])[0]?.partitions).toHaveLength(6000);
    const topics = [{ name: 't', partitions: all.slice(0, 3000).map((partitionIndex) => ({ partitionIndex })) }];
    expect(errors(await client.call(KEYS.OffsetDelete, 0, { groupId: 'g', topics }))).toEqual(new Set([0]));
    expect(await client.call(KEYS.DeleteGroups, 0, { groupsNames: ['g'] })).toMatchObject({
      results: [{ errorCode: 0 }],
    });
    expect(await client.call(KEYS.ListGroups, 0, {})).toMatchObject({ groups: [] });
  });
});

describe('an unauthorized client', () => {
  const { GROUP_AUTHORIZATION_FAILED: noGroup, TOPIC_AUTHORIZATION_FAILED: noTopic } = ERRORS;

  it('gets an authorization error from every group request', async () => {
    const client = await clientWith({ t: 1 }, { authorize: (_, __, { type }) => type !== 'group' });
    const call = (name: keyof typeof KEYS, version: number, message: Message) =>
      client.call(KEYS[name], version, message);
    const member = { groupId: 'g', generationId: 1, memberId: 'm', assignments: [], members: [] };
    expect(await call('FindCoordinator', 1, { key: 'g' })).toMatchObject({ errorCode: noGroup });
    expect(await call('JoinGroup', 5, joinRequest('g'))).toMatchObject({ errorCode: noGroup });
    for (const name of ['SyncGroup', 'Heartbeat', 'LeaveGroup'] as const)
      expect(await call(name, 3, member)).toMatchObject({ errorCode: noGroup });
    const partitions = [{ errorCode: noGroup }];
    expect(await call('OffsetCommit', 2, commitRequest('g', { t: [0] }))).toMatchObject({ topics: [{ partitions }] });
    const fetchRequest = { groupId: 'g', topics: [{ name: 't', partitionIndexes: [0] }] };
    expect(await call('OffsetFetch', 1, fetchRequest)).toMatchObject({ topics: [{ partitions }] });
    expect(await call('OffsetFetch', 2, fetchRequest)).toMatchObject({ topics: [], errorCode: noGroup });
    expect(await call('OffsetDelete', 0, { groupId: 'g', topics: [] })).toMatchObject({ errorCode: noGroup });
    expect(await call('DescribeGroups', 0, { groups: ['g'] })).toMatchObject({ groups: [{ errorCode: noGroup }] });
    expect(await call('DeleteGroups', 0, { groupsNames: ['g'] })).toMatchObject({ results: [{ errorCode: noGroup }] });
  });

  it('gets an error for each denied topic, and lists only groups that it may access', async () => {
    const hidden = ['secret'];
    const client = await clientWith(
      { t: 1, secret: 1 },
      { authorize: (_, __, resource) => resource.type !== 'cluster' && !hidden.includes(resource.name) },
    );
    const partitions = [{ errorCode: noTopic }];
    const open = [{ errorCode: 0 }];
    const both = { secret: [0], t: [0] };
    expect(await client.call(KEYS.OffsetCommit, 2, commitRequest('g', both))).toMatchObject({
      topics: [{ partitions }, { partitions: open }],
    });
    const topics = Object.keys(both).map((name) => ({ name, partitionIndexes: [0] }));
    expect(await client.call(KEYS.OffsetFetch, 2, { groupId: 'g', topics })).toMatchObject({
      topics: [{ partitions }, { partitions: open }],
    });
    hidden.push('g');
    expect(await client.call(KEYS.ListGroups, 0, {})).toMatchObject({ groups: [] });
  });
});

describe('a connection', () => {
  it('that closes while its JoinGroup waits removes its member', async () => {
    const client = await clientWith({}, { settings: { groupInitialRebalanceDelayMs: 500 } });
    client.send(KEYS.JoinGroup, 0, joinRequest('g'));
    await settled();
    client.connection.close('client');
    await settled();
    const listed = await client.services.groups.requestAll((to) => ({ type: 'list', to }));
    expect(listed).toMatchObject([{ members: 0 }]);
  });

  it('that is drained answers a waiting JoinGroup with NOT_COORDINATOR', async () => {
    const client = await clientWith({}, { settings: { groupInitialRebalanceDelayMs: 500 } });
    client.send(KEYS.JoinGroup, 0, joinRequest('g'));
    await settled();
    client.connection.drain();
    expect(await client.answer(KEYS.JoinGroup, 0)).toMatchObject({ errorCode: ERRORS.NOT_COORDINATOR });
  });
});
