import { isOfDeletedTopic, offsetAfterTrim, shardKey } from '@robustmq/broker-common/internal/log';
import { type OffsetRange, OffsetRanges, type Queues } from '@robustmq/broker-common/internal/queue';
import type { Clock, Principal, Shard, Timer, Topic } from '@robustmq/core';
import { GroupHistory } from './group-history.ts';
import type { GroupProgress } from './group-progress.ts';
import { type DeliverySink, Inbox } from './inbox.ts';
import type { LiveFeed } from './live-feed.ts';
import { type Delivery, Match, type StartEpochs, type Subscription } from './subscription.ts';

/** How long a group that has moved waits for its members, before their unacknowledged messages go to others. */
const CLAIM_TIMEOUT_MS = 5000;
/** A group that resumes reads over fewer consumed offsets than this, and jumps over more. */
const MIN_JUMP = 1024;

/** A message for a group member. For a redelivered message, `tail` only identifies the shard. */
export type SharedDelivery = Omit<Delivery, 'tail'> & { readonly tail: { readonly shard: Shard } };

/** A member of a shared subscription. */
export interface GroupMember {
  /** Identifies a member that leaves and comes back. */
  readonly clientId?: string | undefined;
  /** Lets a group on another node decide {@link mayReadFrom}. */
  readonly principal?: Principal | undefined;
  /** Whether the member has capacity for another message. Called before each {@link takeShared}. */
  hasRoom(): boolean;
  takeShared(delivery: SharedDelivery, group: GroupMembership): void;
  /** Whether the member may read the filter's messages in this topic. A topic waits until some member may. */
  mayReadFrom?(filter: string, topic: Topic): boolean;
  /** The member's unacknowledged messages, which go to others if it leaves. */
  held?(group: GroupMembership): readonly ShardOffset[];
}

/** A member's handle on its group. */
export interface GroupMembership {
  /** The group's id: `name/filter`. */
  readonly id: string;
  /** Called when the member has capacity again. */
  pump(): void;
  /** The group's position in each shard that it reads. */
  positions(): Map<Shard, number>;
  /**
   * Like {@link positions}, but moved back to the oldest message that a member has not acknowledged. Needed only if
   * {@link positions} does not already account for such messages.
   */
  floor?(): Map<Shard, number>;
  /** The group's start in the shards that were not open when it began. */
  readonly startEpochs?: StartEpochs | undefined;
}

export interface ShardOffset {
  readonly shard: Shard;
  readonly offset: number;
  /** A member disconnected while this was the next message it had to acknowledge. */
  readonly hasFailed?: boolean;
}

interface MemberEntry {
  readonly member: GroupMember;
  subscription: Subscription;
}

export type GiveBack = Pick<Queues, 'giveBack'>;

/**
 * A subscription shared by several subscribers. Each message goes to the next member with capacity, in round-robin
 * order.
 */
export class SharedGroup implements DeliverySink, GroupMembership {
  /** Empty, because no-local does not apply to a group. */
  readonly clientId = '';
  readonly id: string;
  readonly inbox: Inbox;
  /** Resolves when the group's subscription is active. */
  started: Promise<unknown> | undefined;
  /** Resolves when the progress of earlier hosts is known. Unset until a member returns. */
  restored: Promise<void> | undefined;
  /** While set, members with QoS 2 get nothing, because another member may have had it. */
  isProgressUnknown = false;
  /** The wall time in ms since which the group has missed no messages, including on previous hosts. */
  since: number = Number.POSITIVE_INFINITY;
  /** Monotonic ms until which the group waits for offline members. */
  until = 0;
  /**
   * The time until which the group waits for each offline member, by client id. '' stands for all members without an
   * id.
   */
  readonly #offlineDeadlines = new Map<string, number>();
  readonly #feed: LiveFeed;
  readonly #queues: GiveBack | undefined;
  readonly #members: MemberEntry[] = [];
  /** Messages left unacknowledged by members that left. */
  readonly #returned: ShardOffset[] = [];
  /**
   * The group's start offsets, if it started at the end of the log. After a restart, a returning member may know of a
   * backlog before them.
   */
  #startOffsets: Map<Shard, number> | undefined;
  /** Where such a backlog ends. */
  #backlogEnds: ReadonlyMap<Shard, number> | undefined;
  readonly #history = new GroupHistory();
  #claimTimer: Timer | undefined;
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

  get startEpochs(): StartEpochs | undefined {
    const [filter = ''] = this.inbox.subscriptions.keys();
    return this.inbox.startEpochs(filter);
  }

  hasRoom(shard?: Shard): boolean {
    return this.#members.some((entry) => this.#canTake(entry, shard));
  }

  take(delivery: Delivery): void {
    if (delivery.isRestored || this.#needsDelivery(delivery)) {
      this.#dispatch(delivery);
      return;
    }
    // skipped offsets keep the group's position low, and all that has been consumed since would be read again
    const next = this.#history.skip(delivery.tail.shard, delivery.offset);
    if (next - delivery.offset >= MIN_JUMP) this.inbox.jumpTo(delivery.tail, next);
  }

  deliveredIn(shard: Shard): OffsetRange[] {
    return this.#history.deliveredIn(shard).map(({ from, to }) => [from, to]);
  }

  beganAtEnd(): void {
    const starts = this.#feed.positions(this.inbox);
    this.#startOffsets = starts;
    this.#history.beginPass(
      (shard) => (starts.get(shard) === 0 ? this.#feed.firstOffset(shard) : (starts.get(shard) ?? 0)),
      starts,
    );
  }

  /** Starts the group at a returning member's positions. */
  async resume(subscription: Subscription, positionOf: (shard: Shard) => number | undefined): Promise<void> {
    await this.restored;
    const startOf = (shard: Shard): number =>
      this.#history.skip(shard, positionOf(shard) || this.#feed.mapping.startOf(shard, [subscription.filter]));
    await this.#feed.resume(this.inbox, [subscription], startOf);
    this.#beginPass((shard) => positionOf(shard) ?? 0, subscription.startEpochs);
  }

  restore(progress: GroupProgress, positions: ReadonlyMap<Shard, number>, clock: Clock): void {
    if (this.inbox.closed) return;
    this.#history.restore(progress, positions);
    if (progress.holders.length === 0) return;
    this.#claimTimer = clock.timer(CLAIM_TIMEOUT_MS, () => {
      for (const entry of this.#history.takeUnclaimed()) this.#returned.push(entry);
      this.pump();
    });
  }

  /** A member has followed the group from its previous host, and has received everything up to this receipt. */
  claim(receipt: string): void {
    this.#history.claim(receipt);
  }

  progress(holders: ReadonlyMap<string, readonly ShardOffset[]> = new Map()): GroupProgress {
    const open = [...this.#returned, ...this.#held()];
    const progress = this.#history.progress(this.#feed.positions(this.inbox), open, holders);
    const consumed = progress.consumed.flatMap(({ shard, from, to }) => {
      const rest = new OffsetRanges([[from, to]]);
      for (const range of this.inbox.skipped.get(shard)?.ranges.within(from, to) ?? []) rest.delete(...range);
      return rest.within().map(([start, end]) => ({ shard, from: start, to: end }));
    });
    return { ...progress, consumed };
  }

  /** Stops the group on this node. `holders`: the messages of members that stay connected, by receipt. */
  end(holders?: ReadonlyMap<string, readonly ShardOffset[]>): GroupProgress {
    const progress = this.progress(holders);
    this.#claimTimer?.cancel();
    this.#members.length = 0;
    this.#feed.leave(this.inbox);
    return progress;
  }

  /**
   * Called when a member returns with its last known `positions`. If they are before the group's start offsets on this
   * node, the group rewinds to deliver the messages in between.
   */
  addBacklog(positions: ReadonlyMap<Shard, number>, epochs?: StartEpochs): void {
    if (this.#startOffsets === undefined) return;
    // the offset is 0 for a shard that was not open yet
    const began = new Map(
      [...this.#startOffsets].map(([shard, from]) => [shard, from || this.#feed.firstOffset(shard)]),
    );
    if (![...began].some(([shard, from]) => (positions.get(shard) ?? 0) < from)) return;
    this.#startOffsets = undefined;
    this.#backlogEnds = new Map([...began].filter(([, from]) => Number.isFinite(from)));
    this.#rewind(positions, epochs);
  }

  /** Skipped offsets count as unacknowledged, so the group finds them again wherever it resumes. */
  positions(): Map<Shard, number> {
    const skipped = [...this.inbox.skipped].map(([shard, { ranges }]) => ({ shard, offset: ranges.first() }));
    const open = [...this.#returned, ...this.#history.unclaimed, ...skipped];
    return lowerToUnacknowledged(this.#feed.positions(this.inbox), open);
  }

  /**
   * Applies positions that a member learned from the node that previously hosted the group. The group rewinds to them
   * if their `since` is earlier than its own.
   */
  continueFrom(positions: ReadonlyMap<Shard, number>, since: number, epochs?: StartEpochs): void {
    if (since >= this.since) return;
    this.since = since;
    this.#rewind(positions, epochs);
  }

  /**
   * Like {@link positions}, lowered to the members' unacknowledged messages: where the group would resume if all
   * members left.
   */
  floor(): Map<Shard, number> {
    return lowerToUnacknowledged(this.positions(), this.#held());
  }

  pump(): void {
    void this.#redeliver();
    this.inbox.pump();
  }

  /** Adds a member. If it has already joined, its subscription is replaced. */
  join(member: GroupMember, subscription: Subscription): void {
    const known = this.#members.find((each) => each.member === member);
    if (known === undefined) this.#members.push({ member, subscription });
    else known.subscription = subscription;
    this.pump();
  }

  /** Removes a member. Its `unacknowledged` messages are redelivered to the other members. */
  leave(member: GroupMember, unacknowledged: readonly ShardOffset[]): void {
    const at = this.#members.findIndex((each) => each.member === member);
    if (at >= 0) this.#members.splice(at, 1);
    for (const entry of unacknowledged) this.#returned.push(entry);
    void this.#redeliver();
  }

  /** Waits for an offline member until this time on the monotonic clock. */
  expect(clientId: string, until: number): void {
    this.#offlineDeadlines.set(clientId, Math.max(until, this.#offlineDeadlines.get(clientId) ?? 0));
    this.until = Math.max(this.until, until);
  }

  /** Stops waiting for a member: it is back, or its session has ended. */
  forget(clientId: string): void {
    const until = this.#offlineDeadlines.get(clientId);
    if (!this.#offlineDeadlines.delete(clientId) || until !== this.until) return;
    this.until = 0;
    for (const other of this.#offlineDeadlines.values()) this.until = Math.max(this.until, other);
  }

  #canTake({ member, subscription }: MemberEntry, shard: Shard | undefined): boolean {
    if (!member.hasRoom() || (this.isProgressUnknown && subscription.qos === 2)) return false;
    return shard === undefined || member.mayReadFrom?.(subscription.filter, shard.topic) !== false;
  }

  #held(): ShardOffset[] {
    return this.#members.flatMap(({ member }) => member.held?.(this) ?? []);
  }

  #rewind(positions: ReadonlyMap<Shard, number>, epochs: StartEpochs | undefined): void {
    const reached = this.#feed.positions(this.inbox);
    this.#beginPass(
      (shard) => Math.min(positions.get(shard) ?? 0, reached.get(shard) || Number.POSITIVE_INFINITY),
      epochs,
    );
    const starts = [...reached.keys()].map(
      (shard) => [shard, this.#history.skip(shard, positions.get(shard) ?? 0)] as const,
    );
    this.#feed.rewind(this.inbox, new Map(starts), epochs);
  }

  #beginPass(startOf: (shard: Shard) => number, epochs: StartEpochs = {}): void {
    // the messages before a start epoch are passed over, and may still be the backlog of another member
    const start = (shard: Shard): number =>
      startOf(shard) || (shardKey(shard) in epochs ? this.#feed.firstOffset(shard) : 0);
    this.#history.beginPass(start, this.#feed.positions(this.inbox));
  }

  #needsDelivery({ tail: { shard }, offset, qos }: Delivery): boolean {
    if (qos === 0 && offset < (this.#backlogEnds?.get(shard) ?? 0)) return false;
    return this.#history.skip(shard, offset) === offset;
  }

  #dispatch(delivery: SharedDelivery): void {
    for (let tries = 0; tries < this.#members.length; tries++) {
      const entry = this.#members[this.#next++ % this.#members.length];
      if (entry === undefined || !this.#canTake(entry, delivery.tail.shard)) continue;
      const { member, subscription } = entry;
      member.takeShared({ ...delivery, ...Match.alone(subscription, delivery.message) }, this);
      return;
    }
  }

  async #redeliver(): Promise<void> {
    if (this.#isRedelivering || this.#returned.length === 0) return;
    this.#isRedelivering = true;
    try {
      await this.#dispatchReturned();
    } catch {
      // the shard is unavailable; retried when a member asks for more
    }
    this.#isRedelivering = false;
  }

  async #dispatchReturned(): Promise<void> {
    for (let entry = this.#nextReturned(); entry !== undefined; entry = this.#nextReturned()) {
      const at = this.#returned.indexOf(entry);
      const { shard, offset, hasFailed } = entry;
      if (hasFailed === true) {
        // if the failure cannot be recorded now, the message just gets one extra delivery
        const isDead = await this.#queues
          ?.giveBack('subscription', this.id, shard, offset, 'consumer-gone')
          .catch(() => false);
        this.#returned.splice(at, 1, ...(isDead === true ? [] : [{ shard, offset }]));
        continue;
      }
      const found = await this.inbox.again(shard, offset).catch((error: unknown) => {
        if (offsetAfterTrim(error) === undefined) throw error;
        this.inbox.addSkipped(shard, [[offset, offset + 1]]);
        return undefined;
      });
      if (found !== undefined && !this.hasRoom(shard)) continue;
      this.#returned.splice(at, 1);
      if (found !== undefined) this.#dispatch({ ...found, offset, tail: { shard } });
    }
  }

  /** The first returned message that has a failure to record, or that a member can take now. */
  #nextReturned(): ShardOffset | undefined {
    const blocked = new Set<Shard>();
    for (const entry of this.#returned) {
      if (isOfDeletedTopic(entry.shard)) continue;
      if (entry.hasFailed === true) return entry;
      if (blocked.has(entry.shard)) continue;
      if (this.hasRoom(entry.shard)) return entry;
      if (!this.hasRoom()) break;
      blocked.add(entry.shard);
    }
    return undefined;
  }
}

function lowerToUnacknowledged(positions: Map<Shard, number>, open: readonly ShardOffset[]): Map<Shard, number> {
  for (const { shard, offset } of open) if (offset < (positions.get(shard) ?? 0)) positions.set(shard, offset);
  return positions;
}
