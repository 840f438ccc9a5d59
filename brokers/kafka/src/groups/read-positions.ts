import { filteredName } from '@robustmq/broker-common/internal/topics';
import type { ReadPosition, ReadTopic } from './commands.ts';
import { CONSUMER, subscribedTopics } from './consumer-protocol.ts';
import type { Group } from './members.ts';

/**
 * Returns a function that lists where a group continues in these topics. A member may begin anywhere in a shard for
 * which its group has no offset.
 */
export function positionsIn(topics: readonly ReadTopic[]): (group: Group) => ReadPosition[] {
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  const ids = new Set(topics.map(({ id }) => id));
  return (group) => {
    const positions: ReadPosition[] = [];
    for (const [storedId, offsets] of group.offsets) {
      const topicId = filteredName(storedId)?.source ?? storedId;
      if (ids.has(topicId)) for (const [shard, { offset }] of offsets) positions.push({ topicId, shard, from: offset });
    }
    for (const name of subscriptionsOf(group) ?? byName.keys()) {
      const { source = name, suffix = '' } = filteredName(name) ?? {};
      const { id = '', shards = 0 } = byName.get(source) ?? {};
      for (let shard = 0; shard < shards; shard++)
        if (group.offsets.get(id + suffix)?.has(shard) !== true) positions.push({ topicId: id, shard, from: 0 });
    }
    return positions;
  };
}

/** Undefined while a member's pattern is not resolved. A classic group has no protocol during its first rebalance. */
function subscriptionsOf({ consumer, protocolType, members }: Group): ReadonlySet<string> | undefined {
  if (consumer !== undefined) return consumer.subscribedNames();
  const offered = protocolType === CONSUMER ? [...members.values()].flatMap(({ protocols }) => protocols[0] ?? []) : [];
  return new Set(offered.flatMap(({ metadata }) => subscribedTopics(metadata) ?? []));
}
