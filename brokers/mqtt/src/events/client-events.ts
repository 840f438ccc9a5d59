import type { BrokerContext, Counter } from '@robustmq/core';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { formatConnectionId, newGatewayId } from '../session/connection-id.ts';
import type { SubscriptionRequest } from '../session/port.ts';
import type { MqttSettings } from '../settings.ts';
import type { SysTopics } from '../sys-topics.ts';
import {
  type ClientEvent,
  type ConnectedEvent,
  connectedEvent,
  disconnectedEvent,
  type EventSource,
  eventMessage,
  type PresenceEvent,
  subscribedEvent,
  unsubscribedEvent,
} from './event.ts';
import { EventRelay } from './event-relay.ts';
import { Presence } from './presence.ts';

/**
 * Publishes this node's client events to the subscribers of `$SYS` on all nodes, and to the presence topic. An event is
 * built only if one of them wants it.
 */
export class ClientEvents {
  /** Counts events that a subscriber or node had no capacity for. */
  readonly dropped: Counter;
  readonly #ctx: BrokerContext<MqttSettings>;
  readonly #sys: SysTopics;
  readonly #gateway: string;
  readonly #published: Counter;
  readonly #relay: EventRelay | undefined;
  readonly #presence: Presence | undefined;
  /** Tracked only for the presence topic. */
  readonly #open = new Set<EventSource>();
  #count = 0;

  constructor(ctx: BrokerContext<MqttSettings>, sys: SysTopics) {
    const { nodes, node, metrics } = ctx;
    this.#ctx = ctx;
    this.#sys = sys;
    this.#gateway = newGatewayId(node.id, ctx.random);
    this.#published = metrics.counter('robust_mqtt_events_total', 'Client events that were published under $SYS');
    this.dropped = metrics.counter(
      'robust_mqtt_events_dropped_total',
      'Client events that did not reach a subscriber, another node or the presence topic',
    );
    this.#relay =
      nodes &&
      new EventRelay({
        ...ctx,
        nodes,
        node: node.id,
        broker: ctx.instance,
        dropped: this.dropped,
        hasSubscribers: () => sys.hasEventSubscribers,
        deliver: (event) => this.#deliver(event),
      });
    if (ctx.config.presence === true)
      this.#presence = new Presence({
        ctx,
        gateway: this.#gateway,
        dropped: this.dropped,
        connections: () => this.#openConnections(),
        inferred: (event) => this.#publish(event),
      });
  }

  /** Call this after a subscription to events. Resolves when the other nodes send their events. Never rejects. */
  async watch(): Promise<void> {
    await this.#relay?.announce();
  }

  /** Does nothing if it was already called for this connection. */
  connected(source: EventSource): void {
    if (source.number > 0) return;
    source.number = ++this.#count;
    if (this.#presence !== undefined) this.#open.add(source);
    if (this.#presence !== undefined || this.#isWanted) this.#report(this.#connectedEvent(source));
  }

  disconnected(source: EventSource, reason: string): void {
    this.connected(source);
    source.hasEnded = true;
    this.#open.delete(source);
    if (this.#presence !== undefined || this.#isWanted)
      this.#report(disconnectedEvent(this.#connectedEvent(source), reason, this.#ctx.clock.wall()));
  }

  /** The client's next packet must wait for the promise, if there is one. */
  subscribed(source: EventSource, granted: readonly SubscriptionRequest[]): Promise<void> | undefined {
    return this.#isWanted ? this.#publishEach(source, granted, subscribedEvent) : undefined;
  }

  /** Like {@link subscribed}. */
  unsubscribed(source: EventSource, filters: readonly string[]): Promise<void> | undefined {
    return this.#isWanted ? this.#publishEach(source, filters, unsubscribedEvent) : undefined;
  }

  /** Resolves when the events so far have reached the other nodes, or after the timeout. */
  async relayed(timeoutMs: number): Promise<void> {
    if (this.#relay !== undefined) await settlesWithin(this.#ctx.clock, timeoutMs, this.#relay.flushed());
  }

  /** Resolves when the events so far have reached the other nodes and the presence topic, or after the timeout. */
  async flushed(timeoutMs: number): Promise<void> {
    await settlesWithin(this.#ctx.clock, timeoutMs, Promise.all([this.#relay?.flushed(), this.#presence?.flushed()]));
  }

  async close(): Promise<void> {
    this.#relay?.close();
    await this.#presence?.close();
  }

  get #isWanted(): boolean {
    return this.#sys.hasEventSubscribers || this.#relay?.isWanted === true;
  }

  #connectedEvent(source: EventSource): ConnectedEvent {
    return connectedEvent(source, this.#ctx.node.id, formatConnectionId(this.#gateway, source.number));
  }

  *#openConnections(): Iterable<ConnectedEvent> {
    for (const source of this.#open) yield this.#connectedEvent(source);
  }

  /** One packet may have thousands of filters. No event may follow the connection's `disconnected`. */
  async #publishEach<Item>(
    source: EventSource,
    items: readonly Item[],
    eventOf: (source: EventSource, node: number, item: Item, now: number) => ClientEvent,
  ): Promise<void> {
    const { node, clock } = this.#ctx;
    const pace = new Pace(clock);
    for (const item of items) {
      if (source.hasEnded) this.dropped.value++;
      else this.#publish(eventOf(source, node.id, item, clock.wall()));
      const turn = pace.turn();
      if (turn !== undefined) await turn;
    }
  }

  #report(event: PresenceEvent): void {
    this.#presence?.report(event);
    this.#publish(event);
  }

  #publish(event: ClientEvent): void {
    if (!this.#isWanted) return;
    this.#published.value++;
    this.#deliver(event);
    this.#relay?.send(event);
  }

  #deliver(event: ClientEvent): void {
    if (!this.#sys.hasEventSubscribers) return;
    const message = eventMessage(event);
    if (message === undefined) this.dropped.value++;
    else this.#sys.publishEvent(message);
  }
}
