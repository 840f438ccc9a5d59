/** What groups of remoting consumers have yet to read. Those of gRPC consumers are queues. */
import type { Topic } from '@robustmq/core';
import type { Claim, ReaderKind } from '@robustmq/core/internal/shard';
import type { ModelDependencies } from './dependencies.ts';
import type { GroupPositions } from './group-positions.ts';
import type { Members } from './members.ts';
import { groupOfRetryTopic, rocketNameOf } from './names.ts';
import { STATE_TOPIC } from './state/commands.ts';
import { placeKey } from './state/records.ts';

/** Only AMQP work queues wait for these claims. */
export function groupReaders({ ctx, ask }: ModelDependencies, members: Members, positions: GroupPositions): ReaderKind {
  const stateShards = (): { shard: number }[] =>
    Array.from({ length: ctx.storage.topic(STATE_TOPIC)?.shards ?? 0 }, (_, shard) => ({ shard }));
  const groupsWithOffsets = async (where: { shard: number }, topicIds: ReadonlySet<string>): Promise<string[]> => {
    const groups: string[] = [];
    for (const topicId of await ask(where, 'topics', {}))
      if (topicIds.has(topicId)) groups.push(...(await ask(where, 'groups', { topicId })));
    return groups;
  };
  return {
    isOnlyForWorkQueues: true,
    async claims(questions) {
      const topicIds = new Set(questions.map(({ topic }) => topic.id));
      // members first: a group that leaves meanwhile has its offsets by then
      const subscribed = await members.subscribed();
      const stored = await Promise.all(stateShards().map((where) => groupsWithOffsets(where, topicIds)));
      const joined = [...subscribed].flatMap(([group, ids]) => (ids.some((id) => topicIds.has(id)) ? group : []));
      const claims: Claim[] = [];
      for (const group of new Set([...stored.flat(), ...joined])) {
        const committed = stored.length > 0 ? await ask(group, 'offsets', { group }) : [];
        const offsets = new Map(committed.map((one) => [placeKey(one), one.offset]));
        const floors = await positions.floors(group);
        for (const { topic, shard } of questions) {
          const place = { topicId: topic.id, shard };
          const offset = offsets.get(placeKey(place)) ?? (subscribed.get(group)?.includes(topic.id) ? 0 : undefined);
          if (offset === undefined) continue;
          const from = Math.max(offset, floors.get(placeKey(place)) ?? 0);
          claims.push({ ...place, from, reader: readerOf(group) });
        }
      }
      return claims;
    },
  };
}

/** A group is a durable reader of its own retry topic, for as long as it has an offset in any topic or a member. */
export function retryReaders({ ctx, ask }: ModelDependencies, members: Members, positions: GroupPositions): ReaderKind {
  return {
    mayRead: (topic) => ownerOf(topic) !== undefined,
    async claims(questions) {
      const subscribed = await members.subscribed();
      const claims: Claim[] = [];
      for (const [group, asked] of Map.groupBy(questions, ({ topic }) => ownerOf(topic) ?? '')) {
        const committed = ctx.storage.topic(STATE_TOPIC) ? await ask(group, 'offsets', { group }) : [];
        if (committed.length === 0 && !subscribed.has(group)) continue;
        const offsets = new Map(committed.map((one) => [placeKey(one), one.offset]));
        const floors = await positions.floors(group);
        for (const { topic, shard } of asked) {
          const place = { topicId: topic.id, shard };
          const from = Math.max(offsets.get(placeKey(place)) ?? 0, floors.get(placeKey(place)) ?? 0);
          claims.push({ ...place, from, reader: readerOf(group) });
        }
      }
      return claims;
    },
  };
}

function readerOf(group: string): string {
  return `RocketMQ group ${JSON.stringify(group)}`;
}

function ownerOf({ name }: Topic): string | undefined {
  return groupOfRetryTopic(rocketNameOf(name));
}
