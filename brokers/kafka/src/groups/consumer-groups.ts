import { filteredName, RecordFilter, topicReadAs } from '@robustmq/broker-common/internal/topics';
import {
  type ConsumerGroup,
  type ConsumerGroupDetails,
  type ConsumerGroups,
  type GroupPosition,
  isStorageError,
  RobustError,
  type StorageAdapter,
} from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { withoutExpired } from '@robustmq/core/internal/shard';
import type { ErrorName } from '../error-codes.ts';
import { committedIn } from '../filtered/filtered-topics.ts';
import { OFFSETS_TOPIC, offsetsTopic } from '../offsets-topic/offsets-topic.ts';
import type { DescribedGroup, FetchedOffset, GroupCoordinator, ListedGroup } from './commands.ts';
import { withNames } from './consumer/describe.ts';
import { assignedPartitions, CONSUMER } from './consumer-protocol.ts';
import { splitIntoSteps } from './offset-commit.ts';

/** How many end offsets are fetched concurrently. Each may require opening a shard. */
const MAX_CONCURRENT_END_LOOKUPS = 100;

/** The admin interface to this node's consumer groups. */
export function consumerGroups(groups: GroupCoordinator, storage: StorageAdapter): ConsumerGroups {
  return {
    async list() {
      return (await listGroups(groups)).map(summaryOf);
    },
    async describe(id) {
      const group = await describeGroup(groups, id);
      const positions: ConsumerGroupDetails['positions'][number][] = [];
      const committed = await positionsOf(groups, storage, id);
      for (let at = 0; at < committed.length; at += MAX_CONCURRENT_END_LOOKUPS) {
        const some = committed.slice(at, at + MAX_CONCURRENT_END_LOOKUPS);
        positions.push(...(await Promise.all(some.map((one) => withEnd(storage, one)))));
      }
      return { ...detailsOf(id, group, storage), positions };
    },
    async reset(id, positions) {
      assertInactive(id, await describeGroup(groups, id));
      const offsets = positions.map(({ topic: name, shard, offset }) => {
        const topic = topicReadAs(storage, name);
        if (topic === undefined) throw new RobustError('TOPIC_UNKNOWN', `there is no topic ${name}`);
        storage.shard(topic, shard);
        const filtered = topic.name === name ? undefined : filteredName(name);
        if (filtered !== undefined) new RecordFilter(filtered.filter); // throws if the filter is invalid
        return {
          topicId: topic.id + (filtered?.suffix ?? ''),
          topic: topic.name,
          partition: shard,
          offset,
          leaderEpoch: -1,
          metadata: '',
        };
      });
      const answers = splitIntoSteps(id, offsets).map((some) =>
        groups.request<readonly ErrorName[]>(id, (to) => ({
          type: 'commit',
          group: id,
          generation: -1,
          memberId: '',
          instanceId: null,
          retentionMs: -1,
          offsets: some,
          to,
        })),
      );
      if ((await Promise.all(answers)).flat().some((error) => error !== 'NONE')) throw activeGroupError(id);
    },
    async delete(id) {
      for (;;) {
        const answer = await groups.request<ErrorName | 'more'>(id, (to) => ({
          type: 'delete',
          group: id,
          to,
        }));
        if (answer === 'GROUP_ID_NOT_FOUND') throw unknownGroupError(id);
        if (answer === 'NON_EMPTY_GROUP') throw activeGroupError(id);
        if (answer !== 'more') return;
      }
    },
    async *committed() {
      for (const { group } of await listGroups(groups, 'loaded')) {
        const positions = await positionsOf(groups, storage, group).catch((error: unknown) => {
          // the group's shard has moved to another node
          if (error instanceof RobustError) return [];
          throw error;
        });
        if (positions.length > 0) yield { group, positions };
      }
    },
  };
}

/** @throws COORDINATOR_LOADING, unless `which` is `loaded` */
async function listGroups(groups: GroupCoordinator, which: 'all' | 'loaded' = 'all'): Promise<readonly ListedGroup[]> {
  const shards = (await groups.shards()).filter((shard) => which === 'all' || !groups.isLoading(shard));
  const answers = shards.map((shard) =>
    groups
      .request<readonly ListedGroup[]>({ shard }, (to) => ({ type: 'list', to }))
      .catch((error: unknown) => {
        if (which === 'loaded' && error instanceof RobustError) return [];
        throw error;
      }),
  );
  return (await Promise.all(answers)).flat();
}

function summaryOf({ group, phase, members, groupType }: ListedGroup): ConsumerGroup {
  return { group, type: groupType, state: phase, members };
}

async function describeGroup(groups: GroupCoordinator, id: string): Promise<DescribedGroup> {
  const group = groups.isUsed
    ? await groups.request<DescribedGroup | null>(id, (to) => ({ type: 'describe', group: id, to }))
    : null;
  if (group === null) throw unknownGroupError(id);
  return group;
}

function detailsOf(
  id: string,
  group: DescribedGroup,
  storage: StorageAdapter,
): Omit<ConsumerGroupDetails, 'positions'> {
  const { phase, protocolType, protocol, members, consumer } = group;
  if (consumer !== undefined)
    return {
      group: id,
      type: 'consumer',
      state: consumer.state,
      members: consumer.members.length,
      protocol: consumer.members.length > 0 ? consumer.assignor : '',
      consumers: consumer.members.map(({ id, clientId, clientHost, assigned }) => ({
        id,
        clientId,
        host: clientHost,
        assigned: withNames(assigned, consumer, storage).flatMap(({ topicName, partitions }) =>
          partitions.map((shard) => ({ topic: topicName, shard })),
        ),
      })),
    };
  const consumers = members.map(({ memberId, clientId, clientHost, assignment }) => {
    const assigned = protocolType === CONSUMER ? (assignedPartitions(assignment) ?? []) : [];
    return {
      id: memberId,
      clientId,
      host: clientHost,
      assigned: assigned.flatMap(({ topic, partitions }) => partitions.map((shard) => ({ topic, shard }))),
    };
  });
  return {
    ...summaryOf({ group: id, protocolType, phase, members: members.length, groupType: 'classic' }),
    protocol: protocol ?? '',
    consumers,
  };
}

/** Returns the sorted committed offsets in topics that still exist. */
async function positionsOf(groups: GroupCoordinator, storage: StorageAdapter, id: string): Promise<GroupPosition[]> {
  const found = await groups.request<readonly FetchedOffset[]>(id, (to) => ({
    type: 'offsets',
    group: id,
    positions: null,
    to,
  }));
  return found
    .flatMap(({ topicId, partition, committed }) => {
      const topic = committedIn(storage, topicId)?.name;
      return topic === undefined ? [] : [{ topic, shard: partition, offset: committed.offset }];
    })
    .sort((a, b) => (a.topic === b.topic ? a.shard - b.shard : a.topic < b.topic ? -1 : 1));
}

async function withEnd(
  storage: StorageAdapter,
  position: GroupPosition,
): Promise<ConsumerGroupDetails['positions'][number]> {
  const topic = position.topic === OFFSETS_TOPIC ? offsetsTopic(storage)?.source : topicReadAs(storage, position.topic);
  try {
    const offsets = topic && (await storage.shard(topic, position.shard).offsets());
    return {
      ...position,
      end: offsets?.committed,
      ...(offsets && { lag: lagFrom(position.offset, withoutExpired(offsets)) }),
    };
  } catch (error) {
    if (isStorageError(error)) return { ...position, end: undefined };
    throw error;
  }
}

function assertInactive(id: string, { phase, consumer }: DescribedGroup): void {
  if ((consumer?.state ?? phase) !== 'Empty') throw activeGroupError(id);
}

function unknownGroupError(id: string): RobustError {
  return new RobustError('GROUP_UNKNOWN', `there is no consumer group ${id}`);
}

function activeGroupError(id: string): RobustError {
  return new RobustError('GROUP_ACTIVE', `consumer group ${id} has members`, { hint: 'Stop its consumers first' });
}
