/** Reports the AMQP queues and streams of this node to operators. */

import { mergeByAge, peekShards } from '@robustmq/broker-common/internal/queue';
import { brokerServicesOf, type QueueContents, type QueueLookup } from '@robustmq/broker-common/internal/services';
import type { QueueKey, QueueReport, QueueSource, ReadyMessage, Topic, UnreadRange } from '@robustmq/core';
import type { QueueIdentity } from '../model/stored-queue.ts';
import { toRecord } from '../record/record.ts';
import { isReplyQueue } from '../topology/reply-names.ts';
import type { QueueServices } from './backing.ts';
import type { QueueHandle } from './handle.ts';
import type { HeldElsewhere } from './held-elsewhere.ts';
import { LogReadyList } from './log-ready-list.ts';
import type { ReadyList } from './ready-list.ts';
import type { ServedQueue } from './served.ts';
import type { Stream } from './stream.ts';
import { streamStartOf } from './topic-claim.ts';
import { topicNameOf, topicOfQueue } from './topics.ts';

const DEFAULT_BROKER = 'amqp';
/** A queue with more offsets that it has not counted is not read just to be reported. */
const MAX_RECOUNTED = 100_000;
const ALL_ACTIONS = ['peek', 'purge'] as const;

export class AmqpSource implements QueueSource, QueueLookup {
  readonly #shared: QueueServices;
  readonly #broker: string | undefined;
  readonly #handles: ReadonlyMap<string, QueueHandle>;
  readonly #held: HeldElsewhere;

  constructor(shared: QueueServices, broker: string, handles: ReadonlyMap<string, QueueHandle>, held: HeldElsewhere) {
    this.#held = held;
    this.#shared = shared;
    this.#broker = broker === DEFAULT_BROKER ? undefined : broker;
    this.#handles = handles;
    if (broker === DEFAULT_BROKER) brokerServicesOf(shared.storage).queueLookup = this;
  }

  async *reports(): AsyncIterable<QueueReport> {
    for (const handle of this.#handles.values()) {
      const { served, stream, identity } = handle;
      // the name of a reply queue is a secret
      if ((served ?? stream) === undefined || isReplyQueue(identity.name)) continue;
      const topic = this.#shared.storage.topic(handle.topicName);
      if (topic !== undefined && this.#mayHaveMoved(topic)) continue;
      if (served !== undefined) yield this.#reportQueue(identity, served, topic, await this.#held.of(identity));
      else if (stream !== undefined && topic !== undefined) {
        const report = this.#reportStream(identity, stream, topic);
        if (!report.isSecondary || stream.consumers + stream.counters.delivered > 0) yield report;
      }
    }
  }

  async peek(key: QueueKey, limit: number): Promise<readonly ReadyMessage[] | undefined> {
    const handle = this.#find(key);
    if (handle?.stream !== undefined)
      return await peekShards(
        handle.stream.shards.map((shard) => ({ shard, from: streamStartOf(this.#shared.storage, shard) })),
        limit,
        this.#shared,
      );
    const served = handle?.served;
    if (served === undefined) return undefined;
    await served.backing.sync(false);
    let messages: ReadyMessage[] = [];
    for (const list of served.backing.readyLists.toReversed()) {
      if (served.hasPriorities && messages.length === limit) break;
      const more = await this.#peekList(list, key.name, limit);
      messages = (served.hasPriorities ? [...messages, ...more] : mergeByAge(more, messages)).slice(0, limit);
    }
    return messages;
  }

  async contentsOf(vhost: string, name: string): Promise<QueueContents> {
    for (const { identity, served } of this.#handles.values()) {
      if (identity.name !== name || identity.vhost !== vhost) continue;
      if (identity.node === undefined) return topicOfQueue(identity);
      const lists = served?.backing.readyLists ?? [];
      return (await Promise.all(lists.map((list) => this.#peekList(list, name, list.count)))).flat();
    }
    return topicNameOf(vhost, name);
  }

  async purge(key: QueueKey): Promise<number | undefined> {
    const handle = this.#find(key);
    return handle?.served && (await handle.purge());
  }

  /** Only the connection that declared an exclusive queue may read it. */
  #find({ kind, name, vhost, broker }: QueueKey): QueueHandle | undefined {
    if (broker !== this.#broker) return undefined;
    for (const handle of this.#handles.values()) {
      const { identity } = handle;
      if (identity.name !== name || identity.vhost !== vhost || identity.exclusive) continue;
      if (kind === (handle.stream === undefined ? 'amqp' : 'stream')) return handle;
    }
    return undefined;
  }

  /** An isolated node does not learn that another node has taken over. */
  #mayHaveMoved(topic: Topic): boolean {
    const { storage } = this.#shared;
    return storage.placement.isIsolated() && storage.placement.outlivesNode(topic);
  }

  #reportQueue(
    identity: QueueIdentity,
    queue: ServedQueue,
    topic: Topic | undefined,
    heldElsewhere: number,
  ): QueueReport {
    const { name, vhost, exclusive } = identity;
    const { readyLists } = queue.backing;
    const unread: UnreadRange[] = [];
    let uncounted = 0;
    let oldestTimestamp: number | undefined;
    for (const list of readyLists) {
      const timestamp = list.first?.timestamp ?? -1;
      if (timestamp >= 0) oldestTimestamp = Math.min(timestamp, oldestTimestamp ?? timestamp);
      if (!(list instanceof LogReadyList) || list.unread === undefined) continue;
      unread.push(list.unread);
      uncounted += list.end - list.unread.from;
    }
    // dead letters are written in transactions, whose markers would count as messages
    const recount = async (): Promise<QueueReport> => {
      await queue.backing.sync(true);
      return this.#reportQueue(identity, queue, topic, heldElsewhere);
    };
    return {
      kind: 'amqp',
      name,
      vhost,
      broker: this.#broker,
      resource: { type: 'topic', name: topic?.name ?? topicNameOf(vhost, name) },
      topicIds: topic === undefined ? [] : [topic.id],
      ready: queue.ready.count,
      unread,
      recount: uncounted > 0 && uncounted <= MAX_RECOUNTED ? recount : undefined,
      unacknowledged: queue.unacknowledged,
      held: queue.backing.held.count + heldElsewhere,
      consumers: queue.consumers,
      oldestTimestamp,
      totals: queue.totals,
      actions: exclusive ? [] : ALL_ACTIONS,
      isPartial: readyLists.length < (topic?.shards ?? 0),
    };
  }

  #reportStream({ name, vhost }: QueueIdentity, stream: Stream, topic: Topic): QueueReport {
    const { storage, node } = this.#shared;
    const isSecondary = storage.ownerOf(topic, 0).node !== node.id;
    return {
      kind: 'stream',
      name,
      vhost,
      broker: this.#broker,
      resource: { type: 'topic', name: topic.name },
      topicIds: [topic.id],
      ready: 0,
      unread: isSecondary
        ? []
        : stream.shards.map((shard) => {
            const from = streamStartOf(this.#shared.storage, shard);
            return { topicId: topic.id, shard: shard.index, from, oldest: from };
          }),
      unacknowledged: 0,
      consumers: stream.consumers,
      totals: { ...stream.counters },
      actions: ['peek'],
      isSecondary,
    };
  }

  async #peekList(list: ReadyList, queue: string, limit: number): Promise<ReadyMessage[]> {
    const log = list instanceof LogReadyList ? list : undefined;
    const inMemory = list.peek(limit).map(({ message, timestamp, offset, listIndex, returns }): ReadyMessage => {
      const { key = null, value = null, headers = [] } = toRecord(message, queue, timestamp);
      const record = { offset, timestamp, key, value, headers };
      return { topic: log?.shard.topic.name, shard: listIndex, record, deliveries: returns };
    });
    if (log === undefined || inMemory.length === limit) return inMemory;
    const rest = await peekShards([{ shard: log.shard, from: log.readTo }], limit - inMemory.length, this.#shared);
    return [...inMemory, ...rest.filter(({ record }) => log.isUnread(record.offset))];
  }
}
