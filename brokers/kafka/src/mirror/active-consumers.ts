import type { Topic } from '@robustmq/core';
import { ERRORS } from '../error-codes.ts';
import { assignedPartitions, CONSUMER, subscribedTopics } from '../groups/consumer-protocol.ts';
import { checkErrorCode } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';
import { reasonOf } from './errors.ts';
import type { Finding } from './findings.ts';
import { shareGroupsOf } from './share-groups.ts';
import { type GroupsOptions, type SourceGroup, SourceGroups } from './source-groups.ts';

const GROUPS_PER_REQUEST = 100;
const MAX_NAMED_MEMBERS = 5;
const check = 'clients';

interface Member {
  readonly clientId: string;
  readonly clientHost: string;
  /** Undefined if the source does not say, as during a rebalance. */
  readonly topics: readonly string[] | undefined;
}

interface Described {
  readonly groupId: string;
  readonly errorCode: number;
  readonly members: readonly Member[];
}

/** Finds the groups whose members read these topics at the source. Never rejects. */
export async function activeConsumers(options: GroupsOptions, topics: readonly Topic[]): Promise<Finding[]> {
  const { client, config } = options;
  const findings: Finding[] = [];
  const fail = (error: unknown, matters: boolean, group?: string): undefined =>
    void findings.push({ check, kind: matters ? 'unknown' : 'note', group, message: reasonOf(error) });
  const source = await SourceGroups.list(options, []).catch((error: unknown) => fail(error, config.groups.length > 0));
  if (source === undefined) return findings;
  for (const { error } of source.failures) fail(error, config.groups.length > 0);

  const inspect = async (broker: number, { groupId: group, errorCode, members }: Described): Promise<void> => {
    if (errorCode !== ERRORS.GROUP_ID_NOT_FOUND) checkErrorCode(errorCode, `describe the group ${group}`);
    const committed = members.every((one) => one.topics) ? [] : await topicsWithPositions(client, broker, group);
    for (const { name: topic } of topics) {
      const readers = members.filter((one) => (one.topics ?? committed).includes(topic));
      if (readers.length > 0) findings.push(findingOf(topic, group, readers, source.isCopied(group)));
    }
  };
  const inspectAll = async (groups: readonly SourceGroup[]): Promise<void> => {
    const { broker = -1, groupType = '' } = groups[0] ?? {};
    for (let at = 0; at < groups.length; at += GROUPS_PER_REQUEST) {
      const ids = groups.slice(at, at + GROUPS_PER_REQUEST).map(({ groupId }) => groupId);
      const described = await (DESCRIBE.get(groupType.toLowerCase()) ?? undescribed)(client, broker, ids);
      for (const one of described)
        await inspect(broker, one).catch((error: unknown) => {
          // a request has failed, and the next would wait for the same broker
          if (one.errorCode === ERRORS.NONE) throw error;
          fail(error, source.isCopied(one.groupId), one.groupId);
        });
    }
  };
  const active = [...source.listed.values()].filter(
    ({ groupState, protocolType }) => !/^(empty|dead)$/i.test(groupState) && !['', 'share'].includes(protocolType),
  );
  const calls = [...Map.groupBy(active, ({ broker, groupType }) => `${broker} ${groupType}`)].map(([, groups]) => {
    const matters = groups.some(({ groupId }) => source.isCopied(groupId));
    return inspectAll(groups).catch((error: unknown) => fail(error, matters));
  });
  await Promise.all(calls);
  return findings.concat(await shareGroupsOf(options, source.listed.values(), topics));
}

/** By group type, which brokers before Kafka 3.8 do not report. */
const DESCRIBE = new Map([
  ['', describeClassic],
  ['classic', describeClassic],
  ['consumer', describeConsumer],
]);

async function describeClassic(client: SourceClient, broker: number, ids: string[]): Promise<Described[]> {
  const { groups } = await client.request(broker, 'DescribeGroups', {
    groups: ids,
    includeAuthorizedOperations: false,
  });
  return groups.map((group) => ({
    ...group,
    members: group.members.map((member) => {
      const subscribed = group.protocolType === CONSUMER ? subscribedTopics(member.memberMetadata) : undefined;
      const assigned = assignedPartitions(member.memberAssignment) ?? [];
      return { ...member, topics: subscribed?.concat(assigned.map(({ topic }) => topic)) };
    }),
  }));
}

async function describeConsumer(client: SourceClient, broker: number, groupIds: string[]): Promise<Described[]> {
  const request = { groupIds, includeAuthorizedOperations: false };
  return (await client.request(broker, 'ConsumerGroupDescribe', request)).groups.map((group) => {
    // Kafka refuses if the group also reads a topic that the mirror's user may not describe
    if (group.errorCode === ERRORS.TOPIC_AUTHORIZATION_FAILED) return withUnknownMember(group.groupId);
    const members = group.members.map((member) => {
      const assigned = [...member.assignment.topicPartitions, ...member.targetAssignment.topicPartitions];
      return { ...member, topics: [...member.subscribedTopicNames, ...assigned.map(({ topicName }) => topicName)] };
    });
    return { ...group, members };
  });
}

async function undescribed(_client: SourceClient, _broker: number, ids: string[]): Promise<Described[]> {
  return ids.map(withUnknownMember);
}

function withUnknownMember(groupId: string): Described {
  const member = { clientId: 'a client', clientHost: 'an unknown host', topics: undefined };
  return { groupId, errorCode: ERRORS.NONE, members: [member] };
}

async function topicsWithPositions(client: SourceClient, broker: number, groupId: string): Promise<string[]> {
  const { errorCode, topics } = await client.request(broker, 'OffsetFetch', { groupId, topics: null, groups: [] });
  checkErrorCode(errorCode, 'read the positions of a group');
  return topics.map(({ name }) => name);
}

function findingOf(topic: string, group: string, readers: readonly Member[], isCopied: boolean): Finding {
  const names = [...new Set(readers.map((one) => `${one.clientId} at ${one.clientHost.replace(/^\//, '')}`))];
  const listed = names.slice(0, MAX_NAMED_MEMBERS).join(', ') + (names.length > MAX_NAMED_MEMBERS ? ' and more' : '');
  const advice = isCopied ? 'Stop them, and wait until they have left the group' : 'Its positions are not copied';
  const message = `the group ${group} has consumers at the source: ${listed}. ${advice}`;
  return { check, kind: isCopied ? 'different' : 'note', topic, group, message };
}
