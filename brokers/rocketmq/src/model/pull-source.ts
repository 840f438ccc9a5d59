import { newQueueCounters, peekShards } from '@robustmq/broker-common/internal/queue';
import type { StateHost } from '@robustmq/broker-common/internal/state';
import type { BrokerContext, QueueKey, QueueReport, QueueSource, ReadyMessage } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { GroupPositions } from './group-positions.ts';
import type { Members } from './members.ts';
import type { Command, GroupOffsets } from './state/commands.ts';
import { placeKey } from './state/records.ts';

const KIND = 'rocketmq-pull';
/** If other nodes take longer, their last answer is used. */
const SUBSCRIPTIONS_WAIT_MS = 100;

type Offsets = GroupOffsets['offsets'];
type Floors = ReadonlyMap<string, number>;

/**
 * Reports the groups that pull messages and commit offsets. Everything from a committed offset on counts as ready. They
 * cannot be purged, because running consumers would commit their own positions again.
 */
export class PullSource implements QueueSource {
  readonly #ctx: BrokerContext;
  readonly #host: StateHost<Command>;
  readonly #members: Members;
  readonly #positions: GroupPositions;
  /** As last seen, for the groups that also have gRPC consumers. */
  readonly #floors = new Map<string, Floors>();
  #subscribed: ReadonlyMap<string, readonly string[]> = new Map();

  constructor(ctx: BrokerContext, host: StateHost<Command>, members: Members, positions: GroupPositions) {
    this.#positions = positions;
    this.#ctx = ctx;
    this.#host = host;
    this.#members = members;
  }

  async *reports(): AsyncIterable<QueueReport> {
    const consumers = this.#members.localCounts();
    const reported = new Set<string>();
    const report = (group: string, offsets: Offsets): QueueReport => {
      const count = consumers.get(group) ?? 0;
      consumers.delete(group);
      reported.add(group);
      const build = (): QueueReport => reportOf(group, this.#inEveryShard(group, offsets), count);
      return { ...build(), recount: () => this.#updateFloors(group).then(build) };
    };
    if (this.#host.isUsed) await settlesWithin(this.#ctx.clock, SUBSCRIPTIONS_WAIT_MS, this.#updateSubscribed());
    for await (const { group, offsets } of this.#host.iterateAll<GroupOffsets>((to) => ({ type: 'allOffsets', to })))
      yield report(group, offsets);
    for (const group of this.#subscribed.keys())
      if (!reported.has(group) && (await this.#host.owner(group)) === this.#ctx.node.id) yield report(group, []);
    for (const group of this.#floors.keys()) if (!reported.has(group)) this.#floors.delete(group);
    for (const [group, count] of consumers) yield { ...reportOf(group, [], count), isSecondary: true };
  }

  async peek({ kind, name: group }: QueueKey, limit: number): Promise<readonly ReadyMessage[] | undefined> {
    const { storage, node } = this.#ctx;
    if (kind !== KIND || !this.#host.isUsed || (await this.#host.owner(group)) !== node.id) return undefined;
    const offsets = await this.#host.request<Offsets>(group, (to) => ({ type: 'offsets', group, to }));
    await this.#updateFloors(group);
    const ready = this.#inEveryShard(group, offsets).flatMap(({ topicId, shard, offset }) => {
      const topic = storage.topicById(topicId);
      return topic === undefined ? [] : { shard: storage.shard(topic, shard), from: offset };
    });
    return await peekShards(ready, limit, this.#ctx);
  }

  async #updateSubscribed(): Promise<void> {
    this.#subscribed = await this.#members.subscribed().catch(() => this.#subscribed);
  }

  async #updateFloors(group: string): Promise<void> {
    const floors = await this.#positions.floors(group).catch(() => this.#floors.get(group));
    if (floors?.size) this.#floors.set(group, floors);
    else this.#floors.delete(group);
  }

  /** Leaves out deleted topics. In the others, a shard without a position counts from its start. */
  #inEveryShard(group: string, offsets: Offsets): Offsets {
    const committed = new Map(offsets.map((one) => [placeKey(one), one.offset]));
    const floors = this.#floors.get(group);
    const topicIds = new Set([...offsets.map(({ topicId }) => topicId), ...(this.#subscribed.get(group) ?? [])]);
    return [...topicIds].flatMap((topicId) =>
      Array.from({ length: this.#ctx.storage.topicById(topicId)?.shards ?? 0 }, (_, shard) => {
        const key = placeKey({ topicId, shard });
        return { topicId, shard, offset: Math.max(committed.get(key) ?? 0, floors?.get(key) ?? 0) };
      }),
    );
  }
}

function reportOf(name: string, offsets: Offsets, consumers: number): QueueReport {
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
