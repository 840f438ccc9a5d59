import { describe, expect, it, onTestFinished } from 'vitest';
import { ERRORS } from '../../src/error-codes.ts';
import { consumerGroups } from '../../src/groups/consumer-groups.ts';
import { CoreClient, type CoreClientOptions, type Message } from '../support/core-client.ts';

const [COMMIT, FETCH, METADATA, DESCRIBE_CLASSIC, LIST, DELETE, DELETE_OFFSETS] = [8, 9, 3, 15, 16, 42, 47];
const [HEARTBEAT, DESCRIBE] = [68, 69];
const MEMBER = { groupId: 'g', memberId: 'm' };
const JOIN = { ...MEMBER, memberEpoch: 0, rebalanceTimeoutMs: 1000, subscribedTopicNames: ['t'], topicPartitions: [] };

async function clientWith(topics: readonly string[], options: CoreClientOptions = {}) {
  const client = new CoreClient(options);
  onTestFinished(() => client.services.patterns.close());
  for (const name of topics) await client.storage.createTopic(name, { overrides: { shards: 1 } });
  return client;
}

const byRegex = (subscribedTopicRegex: string): Message => ({
  ...JOIN,
  subscribedTopicNames: [],
  subscribedTopicRegex,
});
const assignedNames = (client: CoreClient, { assignment }: Message): string[] =>
  assignment.topicPartitions.map(({ topicId }) => client.storage.topicById(topicId)?.name).sort();

describe('ConsumerGroupHeartbeat', () => {
  it('gives a client of version 0 its member id', async () => {
    const client = await clientWith(['t']);
    const joined = await client.call(HEARTBEAT, 0, { ...JOIN, memberId: '' });
    expect(joined).toMatchObject({ errorCode: 0, memberEpoch: 1, heartbeatIntervalMs: 5000 });
    const next = await client.call(HEARTBEAT, 0, { groupId: 'g', memberId: joined.memberId, memberEpoch: 1 });
    expect(next).toMatchObject({ errorCode: 0, memberEpoch: 1, assignment: null });
  });

  it.each([
    ['INVALID_REQUEST', { memberId: '' }],
    ['INVALID_REQUEST', { memberId: 'a\0b' }],
    ['INVALID_REQUEST', { instanceId: 'i'.repeat(301) }],
    ['INVALID_REQUEST', { memberEpoch: -3 }],
    ['INVALID_REQUEST', { rebalanceTimeoutMs: -1 }],
    ['INVALID_REQUEST', { subscribedTopicNames: null }],
    ['INVALID_REQUEST', { subscribedTopicNames: Array.from({ length: 2501 }, (_, i) => `t${i}`) }],
    ['UNSUPPORTED_ASSIGNOR', { serverAssignor: 'sticky' }],
    ['UNKNOWN_MEMBER_ID', { memberEpoch: 1 }],
    ['INVALID_REGULAR_EXPRESSION', { subscribedTopicRegex: '(?<=a' }],
    ['INVALID_REGULAR_EXPRESSION', { subscribedTopicRegex: '(a)\\1' }],
    ['INVALID_REGULAR_EXPRESSION', { subscribedTopicRegex: `(${'a'.repeat(900)}){1000}` }],
    ['INVALID_REGULAR_EXPRESSION', { subscribedTopicRegex: 'a'.repeat(2001) }],
  ])('refuses a bad request with %s, and creates no group (case %#)', async (error, fields) => {
    const client = await clientWith(['t']);
    const answer = await client.call(HEARTBEAT, 1, { ...JOIN, ...fields });
    expect(answer).toMatchObject({ errorCode: ERRORS[error], errorMessage: expect.any(String) });
    expect((await client.call(LIST, 5, { statesFilter: [], typesFilter: [] })).groups).toEqual([]);
  });

  it('matches whole names, without backtracking', async () => {
    const client = await clientWith(['aab', 'aabc', 'a'.repeat(200)]);
    expect(assignedNames(client, await client.call(HEARTBEAT, 1, byRegex('(a+)+b')))).toEqual(['aab']);
  });

  it('matches only topics that the user may describe, and revokes one when the user loses that right', async () => {
    const denied = new Set(['secret', '__consumer_offsets']);
    const client = await clientWith(['t', 'u', 'secret'], { authorize: (_, __, { name }) => !denied.has(name) });
    expect(assignedNames(client, await client.call(HEARTBEAT, 1, byRegex('.*')))).toEqual(['t', 'u']);
    denied.add('u');
    expect(assignedNames(client, await client.call(HEARTBEAT, 1, { ...MEMBER, memberEpoch: 1 }))).toEqual(['t']);
  });

  it('matches __consumer_offsets, and no other internal topic', async () => {
    const client = await clientWith(['t']);
    const { assignment } = await client.call(HEARTBEAT, 1, byRegex('__.*'));
    const request = { topics: [{ name: '__consumer_offsets' }], allowAutoTopicCreation: false };
    const [{ topicId }] = (await client.call(METADATA, 12, request)).topics;
    expect(assignment.topicPartitions).toMatchObject([{ topicId }]);
  });

  it('assigns a filtered topic under the id that Metadata gives it', async () => {
    const client = await clientWith(['t']);
    const { assignment } = await client.call(HEARTBEAT, 1, { ...JOIN, subscribedTopicNames: ['t?region=eu'] });
    const [{ topicId }] = assignment.topicPartitions;
    const request = { topics: [{ topicId, name: null }], allowAutoTopicCreation: false };
    const { topics } = await client.call(METADATA, 12, { ...request, includeTopicAuthorizedOperations: false });
    expect(topics).toMatchObject([{ errorCode: 0, name: 't?region=eu' }]);
  });
});

describe('scans for regular expressions', () => {
  const start = (client: CoreClient, user: string, count: number) =>
    Array.from({ length: count }, (_, i) => client.services.patterns.matching(`t|${user}${i}`, user));

  it('are limited per user and in total, with a retriable error', async () => {
    const client = await clientWith(['t']);
    const { patterns } = client.services;
    const scans = start(client, 'a', 16);
    const refused = [patterns.matching('t', 'a')];
    scans.push(...['b', 'c', 'd'].flatMap((user) => start(client, user, 16)));
    refused.push(patterns.matching('t', 'e'));
    const refusal = { reason: { code: 'COORDINATOR_LOADING' } };
    expect(await Promise.allSettled(refused)).toMatchObject([refusal, refusal]);
    expect(await Promise.all(scans)).toEqual(Array(64).fill(['t']));
    expect(await patterns.matching('t', 'a')).toEqual(['t']);
  });

  it('cover all topics when a large pattern needs several turns', async () => {
    const names = Array.from({ length: 20 }, (_, i) => `${'a'.repeat(100)}${i}`);
    const client = await clientWith([...names, 'other']);
    expect((await client.services.patterns.matching('a{1,500}\\d+', 'a')).toSorted()).toEqual(names.toSorted());
  });

  it('do not make a known pattern wait behind the others', async () => {
    const client = await clientWith(['t']);
    const { patterns } = client.services;
    await patterns.matching('.*', 'a');
    await client.storage.createTopic('u');
    await client.clock.advance(1000);
    const scans = start(client, 'b', 16);
    expect(await Promise.race([patterns.matching('.*', 'a'), ...scans.map((scan) => scan.then(() => 'late'))])).toEqual(
      ['t'],
    );
    await Promise.all(scans);
    await expect.poll(() => patterns.matching('.*', 'a')).toEqual(['t', 'u']);
  });
});

describe('ConsumerGroupDescribe', () => {
  const describeAll = async (client: CoreClient, groupIds: string[]) =>
    (await client.call(DESCRIBE, 1, { groupIds, includeAuthorizedOperations: false })).groups;

  it('describes a repeated group once', async () => {
    const client = await clientWith(['t']);
    await client.call(HEARTBEAT, 1, JOIN);
    expect(await describeAll(client, ['g', 'g', 'g'])).toMatchObject([{ groupId: 'g', errorCode: 0 }]);
  });

  it('asks the client to retry the groups that do not fit in the response', async () => {
    const client = await clientWith([]);
    await client.storage.createTopic('t', { overrides: { shards: 200 } });
    const subscribedTopicNames = Array.from({ length: 200 }, (_, i) => `t?k=${i}`);
    const groupIds = Array.from({ length: 14 }, (_, i) => `g${i}`);
    for (const groupId of groupIds) await client.call(HEARTBEAT, 1, { ...JOIN, groupId, subscribedTopicNames });
    const refused = (await describeAll(client, groupIds)).filter(({ errorCode }) => errorCode !== 0);
    expect(refused).toMatchObject([{ errorCode: ERRORS.COORDINATOR_LOAD_IN_PROGRESS }]);
    expect(await describeAll(client, [refused[0].groupId])).toMatchObject([{ errorCode: 0 }]);
  }, 60_000);
});

describe('a group of the consumer protocol', () => {
  it('accepts commits and offset fetches only with the current member epoch', async () => {
    const client = await clientWith(['t']);
    await client.call(HEARTBEAT, 1, JOIN);
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, committedOffset: 7, committedMetadata: '' }] }];
    const commit = async (version: number, epoch: number, memberId = 'm') => {
      const answer = await client.call(COMMIT, version, {
        ...MEMBER,
        memberId,
        generationIdOrMemberEpoch: epoch,
        topics,
      });
      return answer.topics[0].partitions[0].errorCode;
    };
    expect(await commit(9, 2)).toBe(ERRORS.STALE_MEMBER_EPOCH);
    expect(await commit(9, -1, '')).toBe(ERRORS.UNKNOWN_MEMBER_ID);
    expect(await commit(8, 1)).toBe(ERRORS.UNSUPPORTED_VERSION);
    expect(await commit(9, 1)).toBe(0);
    const groups = [1, 2, -1].map((memberEpoch) => ({ ...MEMBER, memberEpoch, topics: null }));
    const found = { errorCode: 0, topics: [{ partitions: [{ committedOffset: 7 }] }] };
    expect(await client.call(FETCH, 9, { groupId: '', topics: null, groups })).toMatchObject({
      groups: [found, { errorCode: ERRORS.STALE_MEMBER_EPOCH }, found],
    });
  });

  it('is listed and described, and is protected from deletion and resets until it is empty', async () => {
    const client = await clientWith(['t']);
    const admin = consumerGroups(client.services.groups, client.storage);
    await client.call(HEARTBEAT, 1, JOIN);
    expect((await client.call(LIST, 5, { statesFilter: ['stable'], typesFilter: ['Consumer'] })).groups).toEqual([
      { groupId: 'g', protocolType: 'consumer', groupState: 'Stable', groupType: 'consumer' },
    ]);
    const assignment = { topicPartitions: [{ topicName: 't', partitions: [0] }] };
    expect(await client.call(DESCRIBE, 1, { groupIds: ['g'], includeAuthorizedOperations: false })).toMatchObject({
      groups: [{ assignorName: 'uniform', members: [{ memberType: 1, assignment, targetAssignment: assignment }] }],
    });
    expect(await client.call(DESCRIBE_CLASSIC, 6, { groups: ['g'], includeAuthorizedOperations: false })).toMatchObject(
      {
        groups: [{ errorCode: ERRORS.GROUP_ID_NOT_FOUND }],
      },
    );
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0 }] }];
    expect(await client.call(DELETE_OFFSETS, 0, { groupId: 'g', topics })).toMatchObject({
      topics: [{ partitions: [{ errorCode: ERRORS.GROUP_SUBSCRIBED_TO_TOPIC }] }],
    });
    const deleteGroup = async () => (await client.call(DELETE, 2, { groupsNames: ['g'] })).results[0].errorCode;
    const position = { topic: 't', shard: 0, offset: 0 };
    expect(await deleteGroup()).toBe(ERRORS.NON_EMPTY_GROUP);
    await expect(admin.reset('g', [position])).rejects.toMatchObject({ code: 'GROUP_ACTIVE' });

    await client.call(HEARTBEAT, 1, { ...MEMBER, memberEpoch: -1 });
    await admin.reset('g', [position]);
    expect(await admin.describe('g')).toMatchObject({ type: 'consumer', state: 'Empty', positions: [position] });
    expect([await deleteGroup(), await admin.list()]).toEqual([0, []]);
  });
});
