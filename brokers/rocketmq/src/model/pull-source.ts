import type { StateHost } from '@robustmq/broker-common';
import { newQueueCounters, peekShards } from '@robustmq/broker-common/internal';
import type { BrokerContext, QueueKey, QueueReport, QueueSource, ReadyMessage } from '@robustmq/core';
import type { Members } from './members.ts';
import type { Command, GroupOffsets } from './state/commands.ts';

const KIND = 'rocketmq-pull';

/**
 * Reports the groups that pull messages and commit offsets. Everything from a committed offset on counts as ready. They
 * cannot be purged, because running consumers would commit their own positions again.
 */
export class PullSource implements QueueSource {
  readonly #ctx: BrokerContext;
  readonly #host: StateHost<Command>;
  readonly #members: Members;

  constructor(ctx: BrokerContext, host: StateHost<Command>, members: Members) {
    this.#ctx = ctx;
    this.#host = host;
    this.#members = members;
  }

  async *reports(): AsyncIterable<QueueReport> {
    const consumers = this.#members.localCounts();
    for await (const { group, offsets } of this.#host.iterateAll<GroupOffsets>((to) => ({ type: 'allOffsets', to }))) {
      yield reportOf(group, this.#inEveryShard(offsets), consumers.get(group) ?? 0);
      consumers.delete(group);
    }
    for (const [group, count] of consumers) yield { ...reportOf(group, [], count), isSecondary: true };
  }

  async peek({ kind, name: group }: QueueKey, limit: number): Promise<readonly ReadyMessage[] | undefined> {
    const { storage, node } = this.#ctx;
    if (kind !== KIND || !this.#host.isUsed || (await this.#host.owner(group)) !== node.id) return undefined;
    const offsets = await this.#host.request<GroupOffsets['offsets']>(group, (to) => ({ type: 'offsets', group, to }));
    const ready = this.#inEveryShard(offsets).flatMap(({ topicId, shard, offset }) => {
      const topic = storage.topicById(topicId);
      return topic === undefined ? [] : { shard: storage.shard(topic, shard), from: offset };
    });
    return await peekShards(ready, limit, this.#ctx);
  }

  /** Leaves out deleted topics. In the others, a shard without a committed offset counts from its start. */
  #inEveryShard(offsets: GroupOffsets['offsets']): GroupOffsets['offsets'] {
    const known = new Map(offsets.map((one) => [`${one.topicId}/${one.shard}`, one]));
    return [...new Set(offsets.map(({ topicId }) => topicId))].flatMap((topicId) =>
      Array.from(
        { length: this.#ctx.storage.topicById(topicId)?.shards ?? 0 },
        (_, shard) => known.get(`${topicId}/${shard}`) ?? { topicId, shard, offset: 0 },
      ),
    );
  }
}

function reportOf(name: string, offsets: GroupOffsets['offsets'], consumers: number): QueueReport {
  const committed = offsets.reduce((sum, { offset }) => sum + offset, 0);
  return {
    kind: KIND,
    name,
    resource: { type: 'group', name },
    topicIds: [...new Set(offsets.map(({ topicId }) => topicId))],
    ready: 0,
    unread: offsets.map(({ topicId, shard, offset }) => ({ topicId, shard, from: offset, oldest: offset })),
    unacknowledged: 0,
    consumers,
    totals: { ...newQueueCounters(), delivered: committed, acknowledged: committed },
    actions: ['peek'],
  };
}
