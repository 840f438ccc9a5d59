/** Tells AMQP work queues what consumer groups have yet to read. Retention does not wait for groups, as in Kafka. */
import type { StorageAdapter } from '@robustmq/core';
import type { Claim, ReaderKind } from '@robustmq/core/internal/shard';
import { listedPositions } from '../stored/listed-positions.ts';
import type { GroupCoordinator, ListCommand, ListedGroup } from './commands.ts';

export function groupReaders(groups: GroupCoordinator, storage: StorageAdapter): ReaderKind {
  return {
    isOnlyForWorkQueues: true,
    mayRead: () => groups.isUsed,
    async claims(questions) {
      const topics = new Map(questions.map(({ topic: { id, name, shards } }) => [id, { id, name, shards }]));
      const command = { type: 'list', readersOf: [...topics.values()] } as const;
      const lists = Array.from({ length: storage.topic('__groups')?.shards ?? 0 }, (_, shard) =>
        groups.requestOwner<ListCommand, readonly ListedGroup[]>({ shard }, command),
      );
      return (await Promise.all(lists)).flat().flatMap((listed): Claim[] => {
        const reader = `Kafka group ${JSON.stringify(listed.group)}`;
        return listedPositions(listed).map((position) => ({ ...position, reader }));
      });
    },
  };
}
