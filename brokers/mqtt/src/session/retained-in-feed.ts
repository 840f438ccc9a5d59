import type { Shard } from '@robustmq/core';
import type { Inbox } from '../fanout/inbox.ts';
import type { Subscription } from '../fanout/subscription.ts';
import type { RetainedMessage } from '../retained/retained-records.ts';
import type { MqttServices } from '../services.ts';
import type { Outbound } from './outbox.ts';

/** The live messages of one name, from the subscription's start up to the one that the lookup found. */
interface Span {
  readonly filter: string;
  readonly shard: Shard;
  readonly from: number;
  readonly last: number;
  isFlagSent: boolean;
}

/**
 * The retained messages that were published after their subscription had started. They are left to the live feed, so
 * that a client gets each once and in order. The value that they replaced is gone, so the first of them is sent with
 * the retain flag [MQTT-3.3.1-6].
 */
export class RetainedInFeed {
  readonly #inbox: Inbox;
  readonly #services: Pick<MqttServices, 'feed' | 'storage'>;
  /** By name. */
  readonly #spans = new Map<string, Span>();

  constructor(inbox: Inbox, services: Pick<MqttServices, 'feed' | 'storage'>) {
    this.#inbox = inbox;
    this.#services = services;
  }

  /** Resolves to true if the live feed delivers the message. Never rejects. */
  async adopt(subscription: Subscription, message: RetainedMessage): Promise<boolean> {
    const { feed, storage } = this.#services;
    const { source } = message;
    const topic = source && storage.topicById(source.topicId);
    if (source === undefined || topic === undefined || source.shard >= topic.shards) return false;
    if (subscription.noLocal && message.client === this.#inbox.sink.clientId) return false;
    const shard = storage.shard(topic, source.shard);
    const next = (): number => feed.nextOf(this.#inbox, subscription, shard);
    if (source.offset < next() || !(await this.#isAt(shard, source.offset, message))) return false;
    const from = next();
    if (source.offset < from) return false;
    this.#spans.set(message.topic, {
      filter: subscription.filter,
      shard,
      from,
      last: source.offset,
      isFlagSent: false,
    });
    return true;
  }

  /** Whether a live message is sent in place of a retained one. */
  has(outbound: Outbound): boolean {
    return this.#spanOf(outbound) !== undefined;
  }

  /** Called for each live message that is queued. @returns the message to send */
  take(outbound: Outbound): Outbound {
    const span = this.#spanOf(outbound);
    if (span === undefined) return outbound;
    const { message, offset } = outbound;
    if (offset === span.last) this.#spans.delete(message.topic);
    if (span.isFlagSent || message.payload.length === 0) return outbound;
    span.isFlagSent = true;
    return { ...outbound, retain: true };
  }

  unsubscribed(filter: string): void {
    for (const [name, span] of this.#spans) if (span.filter === filter) this.#spans.delete(name);
  }

  #spanOf({ message, tail, offset = 0 }: Outbound): Span | undefined {
    const span = message.retain ? this.#spans.get(message.topic) : undefined;
    return span !== undefined && span.shard === tail?.shard && offset >= span.from && offset <= span.last
      ? span
      : undefined;
  }

  /** A log that has lost its last records reuses their offsets, while their copies remain. */
  async #isAt(shard: Shard, offset: number, { topic, timestamp, payload }: RetainedMessage): Promise<boolean> {
    try {
      const { message } = (await this.#services.feed.recordAt(shard, offset)) ?? {};
      if (message?.retain !== true) return false;
      return (
        message.topic === topic && message.timestamp === timestamp && Buffer.compare(message.payload, payload) === 0
      );
    } catch {
      return false; // sending the message twice is better than not at all
    }
  }
}
