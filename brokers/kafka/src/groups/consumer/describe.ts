import type { StorageAdapter } from '@robustmq/core';
import { committedIn } from '../../filtered/filtered-topics.ts';
import type { DescribedConsumerGroup } from './commands.ts';
import type { ConsumerGroup } from './consumer-group.ts';
import type { Partitions } from './partitions.ts';

export interface NamedPartitions {
  readonly topicId: string;
  readonly topicName: string;
  readonly partitions: readonly number[];
}

export function describeConsumerGroup(group: ConsumerGroup): DescribedConsumerGroup {
  const { state, epoch, assignmentEpoch, assignor, subscriptions } = group;
  const members = [...group.members.values()];
  const topicNames = new Map<string, string>();
  for (const { assigned, target } of members)
    for (const id of [...assigned.keys(), ...target.keys()]) {
      const topic = subscriptions.topic(id);
      if (topic !== undefined) topicNames.set(id, topic.name);
    }
  return { state, epoch, assignmentEpoch, assignor, members, topicNames };
}

/** Adds the topic names, and leaves out the topics whose names are no longer known. */
export function withNames(
  all: Partitions,
  { topicNames }: DescribedConsumerGroup,
  storage: StorageAdapter,
): NamedPartitions[] {
  return [...all].flatMap(([topicId, partitions]) => {
    const topicName = topicNames.get(topicId) ?? committedIn(storage, topicId)?.name;
    return topicName === undefined ? [] : [{ topicId, topicName, partitions: partitions.toSorted((a, b) => a - b) }];
  });
}
