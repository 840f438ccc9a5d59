import type { Clock, Shard } from '@robustmq/core';
import type { Queues } from '../queue/queues.ts';
import { type DeliverySink, Inbox } from './inbox.ts';
import type { LiveFeed } from './live-feed.ts';
import { type Delivery, Match, type Subscription } from './subscription.ts';

/** A message for a member: `tail` is no reader where another one had it before. */
export type SharedDelivery = Omit<Delivery, 'tail'> & { readonly tail: { readonly shard: Shard } };

/** One of those who share a subscription. */
export interface GroupMember {
  /** Identifies a member that leaves and comes back. */
  readonly clientId?: string | undefined;
  hasRoom(): boolean;
  takeShared(delivery: SharedDelivery, group: GroupSeat): void;
  /** What it has of the group's messages, and others are to get if it goes. */
  held?(group: GroupSeat): readonly Place[];
}

/** What a member has of its group. */
export interface GroupSeat {
  /** `name/filter` */
  readonly id: string;
  /** The member has room again. */
  pump(): void;
  /** Where the group stands in each shard that it reads. */
  positions(): Map<Shard, number>;
  /** The same, but not beyond what any member holds, where {@link positions} does not see to that. */
  floor?(): Map<Shard, number>;
}

export interface Place {
  readonly shard: Shard;
  readonly offset: number;
  /** A member went while it had this one to answer next. */
  readonly hasFailed?: boolean;
}

type GiveBack = Pick<Queues, 'giveBack'>;

/** One subscription of several subscribers, each message of which goes to one of them: to the next that has room. */
export class SharedGroup implements DeliverySink, GroupSeat {
  /** Nobody's own messages are left out. */
  readonly clientId = '';
  readonly id: string;
  readonly inbox: Inbox;
  /** Resolves when its subscription is in force. */
  started: Promise<unknown> | undefined;
  /** Since when it has missed nothing, wall time in ms; also on nodes that served it before. */
  since: number = Number.POSITIVE_INFINITY;
  /** Monotonic ms until which it waits for members that are away. */
  until = 0;
  /** The same for each of these members, by client id; '' stands for all that have none. */
  readonly #away = new Map<string, number>();
  readonly #feed: LiveFeed;
  readonly #queues: GiveBack | undefined;
  readonly #members: { readonly member: GroupMember; subscription: Subscription }[] = [];
  /** What members had and did not acknowledge before they went. */
  readonly #returned: Place[] = [];
  /** Where it began, if it began at the end of the log: after a restart, an absent member may know of a backlog. */
  #began: Map<Shard, number> | undefined;
  /** While it reads such a backlog: the offsets behind it that it has given out already. */
  readonly #given = new Map<Shard, { readonly from: number; readonly to: number }>();
  #next = 0;
  #isRedelivering = false;

  constructor(feed: LiveFeed, id = '', queues?: GiveBack) {
    this.id = id;
    this.#queues = queues;
    this.#feed = feed;
    this.inbox = new Inbox(this, feed);
  }

  get size(): number {
    return this.#members.length;
  }

  hasRoom(): boolean {
    return this.#members.some(({ member }) => member.hasRoom());
  }

  take(delivery: Delivery): void {
    if (this.#given.size === 0 || this.#isOwed(delivery)) this.#give(delivery);
  }

  beganAtEnd(): void {
    this.#began = this.#feed.positions(this.inbox);
  }

  /** A member is back that stood at `positions`. If that was before the group began here, it gets what lies between. */
  addBacklog(positions: ReadonlyMap<Shard, number>): void {
    const began = this.#began;
    if (began === undefined || ![...began].some(([shard, from]) => (positions.get(shard) ?? 0) < from)) return;
    this.#began = undefined;
    const reached = this.#feed.positions(this.inbox);
    for (const [shard, to] of reached) this.#given.set(shard, { from: began.get(shard) ?? 0, to });
    this.#feed.rewind(this.inbox, positions);
  }

  positions(): Map<Shard, number> {
    return lowered(this.#feed.positions(this.inbox), this.#returned);
  }

  /** A member knows it from another node, where it stood there. If that was longer ago than this one knows, it goes on from there. */
  continueFrom(positions: ReadonlyMap<Shard, number>, since: number): void {
    if (since >= this.since) return;
    this.since = since;
    this.#feed.rewind(this.inbox, positions);
  }

  /** As {@link positions}, but what members have not acknowledged is not counted: where others would go on if all of them went. */
  floor(): Map<Shard, number> {
    const held = this.#members.flatMap(({ member }) => member.held?.(this) ?? []);
    return lowered(this.positions(), held);
  }

  pump(): void {
    void this.#redeliver();
    this.inbox.pump();
  }

  /** A repeated subscription replaces the first. */
  join(member: GroupMember, subscription: Subscription): void {
    const known = this.#members.find((each) => each.member === member);
    if (known === undefined) this.#members.push({ member, subscription });
    else known.subscription = subscription;
    this.pump();
  }

  /** `unacknowledged`: what the others get in its place. */
  leave(member: GroupMember, unacknowledged: readonly Place[]): void {
    const at = this.#members.findIndex((each) => each.member === member);
    if (at >= 0) this.#members.splice(at, 1);
    for (const place of unacknowledged) this.#returned.push(place);
    void this.#redeliver();
  }

  /** Waits for a member that is away, until this time on the monotonic clock. */
  expect(clientId: string, until: number): void {
    this.#away.set(clientId, Math.max(until, this.#away.get(clientId) ?? 0));
    this.until = Math.max(this.until, until);
  }

  /** Stops waiting for a member: it is back, or its session has ended. */
  forget(clientId: string): void {
    const until = this.#away.get(clientId);
    if (!this.#away.delete(clientId) || until !== this.until) return;
    this.until = 0;
    for (const other of this.#away.values()) this.until = Math.max(this.until, other);
  }

  #isOwed({ tail: { shard }, offset, qos }: Delivery): boolean {
    const given = this.#given.get(shard);
    if (given === undefined) return true;
    if (offset < given.to) return offset < given.from && qos > 0;
    this.#given.delete(shard);
    return true;
  }

  #give(delivery: SharedDelivery): void {
    for (let tries = 0; tries < this.#members.length; tries++) {
      const entry = this.#members[this.#next++ % this.#members.length];
      if (entry === undefined || !entry.member.hasRoom()) continue;
      const { member, subscription } = entry;
      member.takeShared({ ...delivery, ...Match.alone(subscription, delivery.message) }, this);
      return;
    }
  }

  async #redeliver(): Promise<void> {
    if (this.#isRedelivering) return;
    this.#isRedelivering = true;
    try {
      await this.#giveReturned();
    } catch {
      // its shard is on no node now: it is tried again when a member asks for more
    }
    this.#isRedelivering = false;
  }

  async #giveReturned(): Promise<void> {
    for (let place = this.#returned[0]; place !== undefined; place = this.#returned[0]) {
      const { shard, offset, hasFailed } = place;
      if (hasFailed === true) {
        // a failure that cannot be counted now costs one more delivery
        const isDead = await this.#queues
          ?.giveBack('subscription', this.id, shard, offset, 'consumer-gone')
          .catch(() => false);
        this.#returned.splice(0, 1, ...(isDead === true ? [] : [{ shard, offset }]));
        continue;
      }
      if (!this.hasRoom()) break;
      const found = await this.inbox.again(shard, offset);
      if (found !== undefined && !this.hasRoom()) break;
      this.#returned.shift();
      if (found !== undefined) this.#give({ ...found, offset, tail: { shard } });
    }
  }
}

/** The shared subscriptions of a node, by group and filter. */
export class SharedGroups {
  readonly #feed: LiveFeed;
  readonly #clock: Clock;
  readonly #queues: GiveBack | undefined;
  readonly #groups = new Map<string, SharedGroup>();
  /** Those whose members are all away. */
  readonly #empty = new Set<string>();

  /** `queues` counts failed deliveries, and writes dead letters. */
  constructor(feed: LiveFeed, clock: Clock, queues?: GiveBack) {
    this.#queues = queues;
    this.#feed = feed;
    this.#clock = clock;
  }

  /**
   * Resolves when the subscription is in force. `name`: of the group. `positions`: where it stood, for a member that comes back and may find no group.
   * @throws as {@link LiveFeed.subscribe}
   */
  async join(
    name: string,
    member: GroupMember,
    subscription: Subscription,
    positions?: ReadonlyMap<Shard, number> | ((shard: Shard) => number | undefined),
  ): Promise<SharedGroup> {
    const { filter } = subscription;
    const id = groupId(name, filter);
    const { clientId } = member;
    // without positions it is a new subscription, which must not inherit what waited for an earlier session of its client
    if (clientId !== undefined && positions === undefined) this.#groups.get(id)?.forget(clientId);
    this.#endEmpty();
    this.#empty.delete(id);
    let group = this.#groups.get(id);
    if (group === undefined) {
      group = new SharedGroup(this.#feed, id, this.#queues);
      this.#groups.set(id, group);
    }
    if (clientId !== undefined) group.forget(clientId);
    group.join(member, subscription);
    // all that a member may want: each gets its own part of it
    const all: Subscription = { ...subscription, qos: 2, retainAsPublished: true, noLocal: false };
    group.started ??=
      positions === undefined
        ? this.#feed.subscribe(group.inbox, all).then(group.beganAtEnd.bind(group))
        : this.#feed.resume(
            group.inbox,
            [all],
            typeof positions === 'function' ? positions : (shard) => positions.get(shard),
          );
    await group.started;
    if (positions !== undefined && typeof positions !== 'function') group.addBacklog(positions);
    return group;
  }

  /** A group ends with its last member, or when it has waited for `awayMs` for one that wants to come back: it goes on where it stood then. */
  leave(name: string, filter: string, member: GroupMember, unacknowledged: readonly Place[], awayMs = 0): void {
    const id = groupId(name, filter);
    const group = this.#groups.get(id);
    if (group === undefined) return;
    group.leave(member, unacknowledged);
    if (awayMs > 0) group.expect(member.clientId ?? '', this.#clock.monotonic() + awayMs);
    if (group.size === 0) this.#empty.add(id);
    this.#endEmpty();
  }

  /** The session of a member that was away has ended. If it was the last member, the group ends and its backlog is dropped. */
  forget(name: string, filter: string, clientId: string): void {
    this.#groups.get(groupId(name, filter))?.forget(clientId);
    this.#endEmpty();
  }

  #endEmpty(): void {
    const now = this.#clock.monotonic();
    for (const id of this.#empty) {
      const group = this.#groups.get(id);
      if (group !== undefined && group.until > now) continue;
      this.#empty.delete(id);
      this.#groups.delete(id);
      if (group !== undefined) this.#feed.leave(group.inbox);
    }
  }
}

function lowered(positions: Map<Shard, number>, open: readonly Place[]): Map<Shard, number> {
  for (const { shard, offset } of open) if (offset < (positions.get(shard) ?? 0)) positions.set(shard, offset);
  return positions;
}

export function groupId(name: string, filter: string): string {
  return `${name}/${filter}`;
}
