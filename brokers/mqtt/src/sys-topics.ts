import { type Message, NO_PROPERTIES, SubscriptionTrie } from '@robustmq/broker-common/internal/mqtt';
import type { Clock, Timer } from '@robustmq/core';
import { Match, type Subscription } from './fanout/subscription.ts';
import type { Outbound } from './session/outbox.ts';

/** A subscriber to `$SYS`. */
export interface SysSubscriber {
  /** A value, which replaces an earlier one that has not been sent. */
  takeSys(outbound: Outbound): void;
  /** A client event, which is queued. */
  takeEvent(outbound: Outbound): void;
}

const PREFIX = '$SYS/';
/** The same interval as mosquitto's. */
const INTERVAL_MS = 10_000;
/** Maximum number of states that bridges report about themselves. */
const MAX_BRIDGE_STATES = 1000;

/**
 * `$SYS`: the state of the broker as topics, with mosquitto's names, since dashboards know them. They exist only in
 * memory, and every value is retained: it is sent on subscription, and again when it changes. Client events pass
 * through here too, and are not retained.
 */
export class SysTopics {
  readonly #clock: Clock;
  readonly #read: Readonly<Record<string, () => string | number>>;
  readonly #values = new Map<string, string>();
  /** Names whose value has changed since subscribers were last notified. */
  readonly #changed = new Set<string>();
  readonly #bridgeStates = new Map<string, Message>();
  readonly #trie = new SubscriptionTrie<SysSubscriber, Subscription>();
  /** The subscriptions that match client events, if their user may read them. */
  readonly #eventSubscriptions = new Set<Subscription>();
  #timer: Timer | undefined;

  /** `read` maps each name, without the `$SYS/` prefix, to a function that returns its value. */
  constructor(clock: Clock, read: Readonly<Record<string, () => string | number>>) {
    this.#clock = clock;
    this.#read = read;
  }

  static isIn(name: string): boolean {
    return name.startsWith(PREFIX);
  }

  get hasEventSubscribers(): boolean {
    return this.#eventSubscriptions.size > 0;
  }

  /** @returns the current values that match the subscription. */
  subscribe(subscriber: SysSubscriber, subscription: Subscription): Message[] {
    this.unsubscribe(subscriber, subscription.filter);
    this.#trie.set(subscription.filter, subscriber, subscription);
    this.#update();
    // The first subscriber gets all values now, so no change is pending.
    if (this.#timer === undefined) this.#changed.clear();
    this.#timer ??= this.#scheduleUpdate();
    const found: Message[] = [];
    const one = new SubscriptionTrie<true, true>();
    one.set(subscription.filter, true, true);
    for (const message of this.#messages()) if (one.has(message.topic)) found.push(message);
    return found;
  }

  /** @returns whether there was such a subscription. */
  unsubscribe(subscriber: SysSubscriber, filter: string): boolean {
    const subscription = this.#trie.delete(filter, subscriber);
    if (subscription !== undefined) this.#eventSubscriptions.delete(subscription);
    return subscription !== undefined;
  }

  /** Sets whether an existing subscription counts for {@link hasEventSubscribers}. */
  setReadsEvents(subscription: Subscription, readsEvents: boolean): void {
    if (readsEvents) this.#eventSubscriptions.add(subscription);
    else this.#eventSubscriptions.delete(subscription);
  }

  /** Publishes the state that a bridge reports. */
  publish(message: Message): void {
    if (message.payload.length === 0) this.#bridgeStates.delete(message.topic);
    else if (message.retain && (this.#bridgeStates.has(message.topic) || this.#bridgeStates.size < MAX_BRIDGE_STATES))
      this.#bridgeStates.set(message.topic, { ...message, payload: Uint8Array.from(message.payload) });
    this.#notify(message);
  }

  publishEvent(message: Message): void {
    this.#notify(message, 'takeEvent');
  }

  close(): void {
    this.#timer?.cancel();
  }

  #scheduleUpdate(): Timer {
    return this.#clock.timer(INTERVAL_MS, () => {
      this.#timer = undefined;
      if (this.#trie.size === 0) return; // no subscribers
      this.#update();
      for (const [name, value] of this.#values)
        if (this.#changed.delete(name)) this.#notify(this.#messageOf(name, value));
      this.#timer = this.#scheduleUpdate();
    });
  }

  #update(): void {
    for (const [name, read] of Object.entries(this.#read)) {
      const value = `${read()}`;
      if (this.#values.get(name) === value) continue;
      this.#values.set(name, value);
      this.#changed.add(name);
    }
  }

  *#messages(): Iterable<Message> {
    for (const [name, value] of this.#values) yield this.#messageOf(name, value);
    yield* this.#bridgeStates.values();
  }

  #messageOf(name: string, value: string): Message {
    return {
      topic: `${PREFIX}${name}`,
      payload: Buffer.from(value),
      qos: 2,
      retain: true,
      timestamp: this.#clock.wall(),
      properties: NO_PROPERTIES,
    };
  }

  #notify(message: Message, take: keyof SysSubscriber = 'takeSys'): void {
    const notified = new Set<SysSubscriber>();
    this.#trie.match(message.topic, (subscriber, subscription) => {
      if (notified.has(subscriber)) return;
      notified.add(subscriber);
      subscriber[take]({ message, ...Match.alone(subscription, message) });
    });
  }
}
