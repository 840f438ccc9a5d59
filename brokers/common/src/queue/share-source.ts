import type { QueueKey, QueueReport, QueueSource, ReadyMessage, Shard } from '@robustmq/core';
import { countAllVisible, type Unread } from '../log/hidden-offsets.ts';
import type { HostOptions, StateHost } from '../state/state-host.ts';
import { type AnswerOf, idOf, type QueueCommand, type QueueFigures } from './commands.ts';
import { countOffsets } from './offset-ranges.ts';
import { peekShards } from './peek.ts';
import { restoredIn } from './skipped.ts';

const ACTIONS = ['peek', 'purge'] as const;
/** More than a peek can ask for. */
const MAX_RESTORED_LISTED = 2000;

type ShardFigures = QueueFigures['shards'][number];

/** Reports the queues that this node coordinates: share groups, and RocketMQ groups that acknowledge each message. */
export class ShareSource implements QueueSource {
  readonly #host: StateHost<QueueCommand>;
  readonly #options: HostOptions;

  constructor(host: StateHost<QueueCommand>, options: HostOptions) {
    this.#host = host;
    this.#options = options;
  }

  async *reports(): AsyncIterable<QueueReport> {
    const all = this.#host.iterateAll<QueueFigures | undefined>((to) => ({ type: 'figures', queue: '', to }));
    for await (const queue of all) {
      if (queue === undefined) continue;
      const shards = await this.#shardsOf(queue);
      const kind = kindOf(queue);
      yield {
        kind,
        name: queue.name,
        resource: { type: 'group', name: queue.name },
        topicIds: [...new Set(shards.map(({ topicId }) => topicId))],
        ready: shards.reduce((sum, { available }) => sum + available, 0),
        unread: shards.map(({ topicId, shard, next, waiting }) => ({
          topicId,
          shard,
          from: next,
          oldest: waiting[0]?.[0] ?? next,
        })),
        unacknowledged: shards.reduce((sum, { held }) => sum + held, 0),
        consumers: queue.members + queue.pollers,
        totals: queue.totals,
        actions: ACTIONS,
      };
    }
  }

  async peek(key: QueueKey, limit: number): Promise<readonly ReadyMessage[] | undefined> {
    const shards = await this.#find(key);
    const ready = shards?.map(([shard, { waiting, next }]) => ({ shard, waiting, from: next }));
    return ready && (await peekShards(ready, limit, this.#options));
  }

  async purge(key: QueueKey, topics: readonly string[]): Promise<number | undefined> {
    const shards = await this.#find(key);
    if (shards === undefined) return undefined;
    const queue = idOf('queue', key.name);
    let removed = 0;
    const skipped: Unread[] = [];
    for (const [shard, { topicId }] of shards) {
      if (!topics.includes(shard.topic.name)) continue;
      const offsets = await shard.offsets();
      const end = offsets.lastStable;
      const purged = await this.#host.request<AnswerOf<'purge'>>(queue, (to) => ({
        type: 'purge',
        queue,
        topicId,
        shard: shard.index,
        end,
        logStart: offsets.logStart,
        to,
      }));
      if (purged === null) continue;
      removed += purged.removed;
      skipped.push({ shard, from: purged.next, offsets: { ...offsets, committed: end } });
    }
    return removed + (await countAllVisible(this.#options.clock, skipped));
  }

  async #find({ kind, name }: QueueKey): Promise<(readonly [Shard, ShardFigures])[] | undefined> {
    const { storage, node } = this.#options;
    const queue = idOf('queue', name);
    if ((kind !== 'share' && kind !== 'rocketmq') || !this.#host.isUsed) return undefined;
    if ((await this.#host.owner(queue)) !== node.id) return undefined;
    const [found] = await this.#host.request<AnswerOf<'figures'>>(queue, (to) => ({ type: 'figures', queue, to }));
    if (found === undefined) return undefined;
    return (await this.#shardsOf(found)).flatMap((figures) => {
      const topic = storage.topicById(figures.topicId);
      return topic === undefined ? [] : [[storage.shard(topic, figures.shard), figures] as const];
    });
  }

  /** Leaves out deleted topics, and adds the shards that a topic has gained and the queue has not read yet. */
  async #shardsOf({ shards }: QueueFigures): Promise<ShardFigures[]> {
    const known = new Map<string, ShardFigures>();
    for (const one of shards)
      known.set(`${one.topicId}/${one.shard}`, one.skipped ? await this.#withRestored(one) : one);
    return [...new Set(shards.map(({ topicId }) => topicId))].flatMap((topicId) =>
      Array.from(
        { length: this.#options.storage.topicById(topicId)?.shards ?? 0 },
        (_, shard) =>
          known.get(`${topicId}/${shard}`) ?? { topicId, shard, next: 0, available: 0, waiting: [], held: 0 },
      ),
    );
  }

  async #withRestored(figures: ShardFigures): Promise<ShardFigures> {
    const { storage } = this.#options;
    const topic = storage.topicById(figures.topicId);
    const restored = topic ? await restoredIn(storage.shard(topic, figures.shard), figures.skipped) : [];
    const first: (readonly [number, number])[] = [];
    for (const [from, to] of restored)
      for (let offset = from; offset < to && first.length < MAX_RESTORED_LISTED; offset++) first.push([offset, 0]);
    const waiting = [...first, ...figures.waiting].sort(([a], [b]) => a - b);
    return { ...figures, available: figures.available + countOffsets(restored), waiting };
  }
}

/** Only the RocketMQ broker gives a queue a dead-letter topic of its own. */
function kindOf({ hasOwnDeadLetterTopic }: QueueFigures): string {
  return hasOwnDeadLetterTopic ? 'rocketmq' : 'share';
}
