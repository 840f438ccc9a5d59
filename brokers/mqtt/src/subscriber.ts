import {
  type Delivery,
  type DeliverySink,
  type GroupMember,
  type GroupSeat,
  Inbox,
  Match,
  type Message,
  type Place,
  retried,
  type Subscription,
} from '@robustmq/broker-common';
import { Pace, type Shard, type Subscriptions } from '@robustmq/core';
import { REASON } from './codec/reason-codes.ts';
import { subscribeReason } from './reasons.ts';
import type { MqttServices } from './services.ts';
import type { LeftSession } from './session/commands.ts';
import { placesOf, sentOf, shardAt, storedFilter } from './session/kept-session.ts';
import { shownSubscriptions } from './session/listing.ts';
import type { Outbound } from './session/outbox.ts';
import type { SubscribeWish } from './session/port.ts';
import { ReadCheck } from './session/read-check.ts';
import type { Standing, StoredFilter, StoredPlace } from './session/records.ts';
import { RetainedSender } from './session/retained-sender.ts';
import { resend } from './session/send-again.ts';
import type { Session } from './session/session.ts';
import { groupName, sharedParts, writtenFilter } from './session/shared-filter.ts';
import { SysTopics } from './sys-topics.ts';

interface SharedSubscription {
  /** Of its group: that in `$share/name/filter`, and what tells it from those with another record filter. */
  readonly name: string;
  readonly subscription: Subscription;
  readonly group: GroupSeat;
}

/** A kept session stores its client id with each subscription: for a long id, this limits the characters of all copies. */
const MAX_STORED_ID_LENGTH = 16 * 1024 * 1024;
const LONG_ID = 1024;
/** Of the work for a SUBSCRIBE with thousands of filters. */
const PIECE_MS = 2;
/** Longer than a failover takes. */
const REJECT_PATIENCE_MS = 60_000;

/** What one client has subscribed to, wherever it comes from: the log, a group that shares it, retained messages, the state of the broker. */
export class Subscriber implements DeliverySink, GroupMember {
  readonly inbox: Inbox;
  readonly #session: Session;
  readonly #services: MqttServices;
  /** By the filter as the client wrote it. */
  readonly #shared = new Map<string, SharedSubscription>();
  readonly #sys = new Map<string, Subscription>();
  /** The newest value of each `$SYS` name that waits for room in the queue. */
  readonly #sysOwed = new Map<string, Outbound>();
  readonly #retained: RetainedSender;
  readonly #check: ReadCheck;
  /** Of a kept session, by filter: where a subscription begins that was made while the client had a backlog. */
  readonly #starts = new Map<string, Map<Shard, number>>();
  /** What was sent in an earlier connection goes first. */
  #isResuming = false;
  /** Where the client stood when it came: it stands there until its subscriptions are in force again. */
  left: Standing | undefined;
  /** Messages of QoS 2 below these were sent before the node was killed. */
  readonly #done = new Map<Shard, number>();
  #wake: (() => void)[] = [];

  constructor(session: Session, services: MqttServices) {
    this.#session = session;
    this.#services = services;
    this.inbox = new Inbox(this, services.feed);
    this.#check = new ReadCheck(session);
    this.#retained = new RetainedSender(session, services, {
      room: () => this.#room(() => this.#hasRoomForRetained()),
      take: (outbound) => this.#takeIfAllowed(outbound),
    });
  }

  get clientId(): string {
    return this.#session.clientId;
  }

  get count(): number {
    return this.inbox.subscriptions.size + this.#shared.size + this.#sys.size;
  }

  /** Filters and names that its user has to be allowed to read, or the connection must end. */
  *readable(): IterableIterator<string> {
    for (const filter of [...this.inbox.subscriptions.keys(), ...this.#sys.keys()])
      if (!this.#check.isRestricted(filter)) yield filter;
    if (this.#check.checksEachName) yield* [...this.#session.outbox.queuedNames(), ...this.#sysOwed.keys()];
    for (const { subscription } of this.#shared.values()) yield subscription.filter;
  }

  describe(): Subscriptions {
    return shownSubscriptions(this.count, this.inbox.subscriptions.keys(), this.#shared.keys(), this.#sys.keys());
  }

  hasRoom(): boolean {
    return !this.#retained.isBusy && this.#hasRoomForRetained();
  }

  take(delivery: Delivery | Outbound): void {
    if (this.#done.size > 0 && this.#isDone(delivery)) return;
    if (this.#takeIfAllowed(delivery)) return;
    // a wildcard leaves a forbidden message out; a subscription to this very name ends the connection
    if (this.#check.checksEachName || !this.inbox.subscriptions.has(delivery.message.topic)) return;
    this.#check.refuse(delivery);
    this.#session.take(delivery);
  }

  takeSys(outbound: Outbound): void {
    if (!this.#check.allows(outbound)) return;
    this.#sysOwed.set(outbound.message.topic, outbound);
    this.#sendSys();
  }

  held(group: GroupSeat): Place[] {
    return this.#session.open(group);
  }

  takeShared(outbound: Outbound, group: GroupSeat): void {
    // a forbidden message stays in the queue until the connection has ended, and then goes to another member
    if (!this.#check.allows(outbound)) this.#check.refuse(outbound);
    this.#session.take({ ...outbound, group });
  }

  /** The client refuses a message of a group. Without `then` it stays in flight, and goes to others with the end of the connection. */
  reject(group: GroupSeat, { shard, offset }: Place, then: () => void): void {
    const { queues, clock, logger } = this.#services;
    retried(clock, clock.monotonic() + REJECT_PATIENCE_MS, () =>
      queues.giveBack('subscription', group.id, shard, offset, 'rejected'),
    ).then(then, (err: unknown) =>
      logger.warn({ err, client: this.clientId }, 'a refused message stays with its client'),
    );
  }

  /** Resolves when the wishes are in force. @returns a code for each, the given one where that was a refusal */
  async subscribe(wishes: readonly (SubscribeWish | undefined)[], codes: readonly number[]): Promise<number[]> {
    const answers = [...codes];
    const pace = new Pace(this.#services.clock, PIECE_MS);
    for (const [at, wish] of wishes.entries()) {
      if (wish === undefined) continue;
      const turn = pace.step();
      if (turn !== undefined) await turn;
      const { filter } = wish.subscription;
      if (this.count >= this.#maxSubscriptions && !this.#has(wish)) {
        answers[at] = REASON.quotaExceeded;
        continue;
      }
      try {
        await this.#add(wish);
      } catch (error) {
        answers[at] = subscribeReason(error);
        this.#services.logger.warn({ err: error, filter }, 'a subscription failed');
      }
    }
    return answers;
  }

  /** The granted subscriptions as a kept session stores them. */
  stored(granted: readonly SubscribeWish[]): StoredFilter[] {
    const next = this.#positions(this.standing().next);
    return granted.map(({ group, subscription }) => {
      const written = writtenFilter(group, subscription.filter);
      const starts = [...(this.#starts.get(written) ?? [])];
      const ahead = new Map(starts.filter(([shard, start]) => start > (next.get(shard) ?? start)));
      if (ahead.size === 0) this.#starts.delete(written);
      return { ...storedFilter(written, subscription), ...(ahead.size > 0 && { since: placesOf(ahead, []) }) };
    });
  }

  /** @returns false when there was none. */
  unsubscribe(filter: string): boolean {
    this.#check.unsubscribed(filter);
    this.#starts.delete(filter);
    this.#retained.unsubscribed(filter);
    const shared = this.#shared.get(filter);
    if (shared !== undefined) {
      this.#shared.delete(filter);
      this.#services.shared.leave(shared.name, shared.subscription.filter, this, []);
      return true;
    }
    if (this.#sys.delete(filter)) return this.#services.sys.unsubscribe(this, filter);
    return this.#services.feed.unsubscribe(this.inbox, filter);
  }

  /** Comes back to what the client left. Resolves when its subscriptions are in force. */
  async resume(left: LeftSession): Promise<void> {
    const { feed, storage, sys } = this.#services;
    this.#isResuming = true;
    const own: Subscription[] = [];
    for (const { filter: written, since, ...options } of left.filters) {
      if (since !== undefined) this.#starts.set(written, this.#positions(since));
      const { name, filter = written } = sharedParts(written);
      const subscription = { noLocal: false, retainAsPublished: false, identifier: undefined, ...options, filter };
      if (subscription.noLocal) this.#session.isNoLocal = true;
      if (name === undefined) this.#check.subscribed(filter);
      if (name !== undefined)
        await this.#share(written, name, subscription, this.#positions(left.groups?.[written] ?? []));
      else if (SysTopics.isIn(filter)) {
        this.#sys.set(filter, subscription);
        sys.subscribe(this, subscription);
      } else own.push(subscription);
    }
    const next = this.#positions(left.next);
    for (const place of left.done) {
      const shard = shardAt(storage, place);
      if (shard !== undefined && (next.get(shard) ?? 0) < place[2]) this.#done.set(shard, place[2]);
    }
    await feed.resume(
      this.inbox,
      own,
      (shard) => next.get(shard),
      ({ filter }) => this.#starts.get(filter),
    );
    this.#retained.resume(left, this.inbox.subscriptions);
    this.sendRetained();
    this.left = undefined;
    void resend(this.#session, this.#services, {
      inbox: this.inbox,
      room: () => this.#room(() => this.#session.hasRoom()),
      resumed: () => {
        this.#isResuming = false;
        if (!this.inbox.closed) this.pump();
      },
    });
  }

  /** Where the client stands in the log. What it had of shared subscriptions goes to others when it is `isLeaving`. */
  standing(isLeaving = false): Standing {
    if (this.left !== undefined) return this.left;
    const { outbox } = this.#session;
    const { feed } = this.#services;
    const groups = [...this.#shared].map(([written, { group }]) => [
      written,
      placesOf(group.floor?.() ?? group.positions(), outbox.open(group)),
    ]);
    return {
      next: placesOf(feed.positions(this.inbox), outbox.unsent(undefined)),
      sent: sentOf([...outbox.inFlight()].filter(({ group }) => group === undefined || !isLeaving)),
      ...this.#retained.owed(),
      ...(groups.length > 0 && { groups: Object.fromEntries(groups) }),
    };
  }

  /** There is room again. */
  pump(): void {
    for (const wake of this.#wake.splice(0)) wake();
    if (this.#sysOwed.size > 0) this.#sendSys();
    this.inbox.pump();
    for (const { group } of this.#shared.values()) group.pump();
  }

  /** After the SUBACK: retained messages of what was subscribed to. */
  sendRetained(): void {
    this.#retained.start();
  }

  /** The client is gone, for good or for `awayMs` at most. What it had of shared subscriptions goes to the others. */
  leave(awayMs = 0): void {
    const { feed, shared, sys } = this.#services;
    feed.leave(this.inbox);
    for (const filter of this.#sys.keys()) sys.unsubscribe(this, filter);
    for (const { name, subscription, group } of this.#shared.values())
      shared.leave(name, subscription.filter, this, this.#session.left(group), awayMs);
    this.#shared.clear();
    for (const wake of this.#wake.splice(0)) wake();
  }

  get #maxSubscriptions(): number {
    const { id, expiry } = this.#session.client;
    const { maxSubscriptions } = this.#services.settings;
    return expiry > 0 && id.length > LONG_ID
      ? Math.min(maxSubscriptions, Math.floor(MAX_STORED_ID_LENGTH / id.length))
      : maxSubscriptions;
  }

  #takeIfAllowed(outbound: Outbound): boolean {
    const isAllowed = this.#check.allows(outbound);
    if (isAllowed) this.#session.take(outbound);
    return isAllowed;
  }

  #hasRoomForRetained(): boolean {
    return !this.#isResuming && this.#session.hasRoom();
  }

  #sendSys(): void {
    for (const [name, outbound] of this.#sysOwed) {
      if (!this.hasRoom()) return;
      this.#sysOwed.delete(name);
      this.#session.take(outbound);
    }
  }

  #positions(places: readonly StoredPlace[]): Map<Shard, number> {
    const found = new Map<Shard, number>();
    for (const place of places) {
      const shard = shardAt(this.#services.storage, place);
      if (shard !== undefined) found.set(shard, place[2]);
    }
    return found;
  }

  /** Resolves when there is room; to false when the connection has ended. */
  async #room(hasRoom: () => boolean): Promise<boolean> {
    while (!hasRoom() && !this.inbox.closed) await new Promise<void>((resolve) => this.#wake.push(resolve));
    return !this.inbox.closed;
  }

  #isDone({ qos, tail, offset = 0 }: Outbound): boolean {
    const done = tail === undefined ? undefined : this.#done.get(tail.shard);
    if (tail === undefined || done === undefined) return false;
    if (offset >= done) this.#done.delete(tail.shard);
    return qos === 2 && offset < done;
  }

  #has({ subscription: { filter }, group }: SubscribeWish): boolean {
    if (group !== undefined) return this.#shared.has(writtenFilter(group, filter));
    return this.inbox.subscriptions.has(filter) || this.#sys.has(filter);
  }

  async #add({ subscription, group: name, retainHandling, from }: SubscribeWish): Promise<void> {
    const { feed, sys } = this.#services;
    const { filter } = subscription;
    if (name !== undefined) {
      await this.#share(writtenFilter(name, filter), name, subscription);
      return; // nothing retained comes by these (section 4.8.2)
    }
    this.#check.subscribed(filter);
    const wantsRetained = (isNew: boolean): boolean => retainHandling === 0 || (retainHandling === 1 && isNew);
    if (SysTopics.isIn(filter)) {
      const isNew = !this.#sys.has(filter);
      this.#sys.set(filter, subscription);
      const now = sys.subscribe(this, subscription);
      if (wantsRetained(isNew)) setImmediate(() => void this.#sendSysValues(now, subscription)); // behind the SUBACK
      return;
    }
    const isNew = await feed.subscribe(this.inbox, subscription, from);
    if (this.#session.client.expiry > 0 && (isNew || from !== undefined))
      this.#starts.set(filter, feed.starts(this.inbox, subscription));
    if (wantsRetained(isNew) && this.#services.retained.isUsed) this.#retained.add(subscription);
  }

  async #share(
    written: string,
    share: string,
    subscription: Subscription,
    positions?: Map<Shard, number>,
  ): Promise<void> {
    const { shared } = this.#services;
    const name = groupName(share, subscription.where);
    const before = this.#shared.get(written);
    const group = await shared.join(name, this, subscription, positions);
    // the client may have gone meanwhile: what it was given goes to others
    if (this.inbox.closed) shared.leave(name, subscription.filter, this, this.#session.open(group));
    else this.#shared.set(written, { name, subscription, group });
    if (before !== undefined && before.name !== name) shared.leave(before.name, subscription.filter, this, []);
  }

  async #sendSysValues(messages: readonly Message[], subscription: Subscription): Promise<void> {
    for (const message of messages) {
      if (!(await this.#room(() => this.#hasRoomForRetained()))) return;
      this.#takeIfAllowed({ message, ...Match.alone(subscription, message), retain: true });
    }
  }
}
