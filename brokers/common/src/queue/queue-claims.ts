/** What queues are still owed, as a kind of durable reader. */
import { type Clock, type Logger, type StorageAdapter, StorageError } from '@robustmq/core';
import type { Claim, Question, ReaderKind } from '@robustmq/core/internal/shard';
import { servicesOf } from '@robustmq/core/internal/storage';
import { type Ask, idOf, type QueueNeed, type QueueSummary, type RequestOf } from './commands.ts';
import { ExpiredBacklog } from './expired-backlog.ts';
import { restoredIn } from './skipped.ts';

export interface ClaimSources {
  readonly storage: StorageAdapter;
  readonly ask: Ask;
  /** Asks every shard of `__queues`. */
  list(filter: RequestOf<'list'>): Promise<readonly QueueSummary[]>;
}

export type NamedNeed = QueueNeed & { readonly kind: string; readonly name: string };

export function queueClaims(sources: ClaimSources & { readonly clock: Clock; readonly logger: Logger }): ReaderKind {
  const expired = new ExpiredBacklog(sources);
  return {
    mayRead: () => sources.storage.topic('__queues') !== undefined,
    async claims(questions) {
      const ends = new Map(questions.map(({ topic, shard, before }) => [`${topic.id}/${shard}`, before]));
      const backlogs: NamedNeed[] = [];
      for (const need of (await needsFor(sources, questions)).filter(({ what }) => what === 'backlog')) {
        const topic = need.skipped && sources.storage.topicById(need.topicId);
        const [restored] = topic ? await restoredIn(sources.storage.shard(topic, need.shard), need.skipped) : [];
        const from = Math.min(need.from, restored?.[0] ?? need.from);
        if (from < (ends.get(`${need.topicId}/${need.shard}`) ?? 0)) backlogs.push({ ...need, from });
      }
      const byShard = Map.groupBy(backlogs, ({ topicId, shard }) => `${topicId}/${shard}`);
      const toRead = questions.flatMap(({ topic, shard, before, purpose }) => {
        const from = (byShard.get(`${topic.id}/${shard}`) ?? []).reduce((min, { from }) => Math.min(min, from), before);
        return purpose === 'written' || from >= before
          ? []
          : { shard: sources.storage.shard(topic, shard), from, before };
      });
      const starts = new Map<string, number>();
      for (const [{ topic, index }, end] of await expired.endsIn(toRead)) starts.set(`${topic.id}/${index}`, end);
      return backlogs.map(
        ({ name, topicId, shard, from }): Claim => ({
          topicId,
          shard,
          from: Math.max(from, starts.get(`${topicId}/${shard}`) ?? 0),
          reader: `queue ${JSON.stringify(name)}`,
          // as a consumer would that finds the records deleted, so that the loss shows before one returns
          async lose() {
            const to = ends.get(`${topicId}/${shard}`) ?? from;
            // the next consumer learns which of them are really kept
            const keptFrom = (await servicesOf(sources.storage).keptTopics.isOn()) ? 0 : to;
            const stretch = { from, to, messages: [], isDeleted: true, keptFrom };
            const terms = { consumer: '', max: 0, maxDeliveries: 1 };
            await sources.ask(idOf('queue', name), 'take', { topicId, shard, stretch, ...terms });
          },
        }),
      );
    },
  };
}

/** @throws if a shard of `__queues` cannot answer */
export async function needsFor(
  { list }: ClaimSources,
  questions: readonly Pick<Question, 'topic' | 'shard' | 'before'>[],
): Promise<NamedNeed[]> {
  const needing = questions.map(({ topic, shard, before }) => ({ topicId: topic.id, shard, before }));
  return (await list({ needing })).flatMap(({ name, needs }) => {
    if (needs !== undefined) return needs.all.map((need) => ({ ...need, kind: needs.kind, name }));
    throw new StorageError('NOT_SUPPORTED', `the node of the queue ${name} does not say which records it needs`);
  });
}
