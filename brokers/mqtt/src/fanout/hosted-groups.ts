import { type Clock, type Principal, type StorageAdapter, StorageError, type Timer, type Topic } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import {
  type LeaveRequest,
  packPositions,
  packShardOffset,
  positionsIn,
  type TakeRequest,
  type TakeResponse,
  unpackShardOffsets,
} from './group-requests.ts';
import type { GroupMember, ShardOffset, SharedDelivery, SharedGroup } from './shared-group.ts';
import { groupId, type SharedGroups } from './shared-groups.ts';

/** How long a member's poll waits for a message. */
const LONG_POLL_MS = 5000;
/** How often a waiting poll checks that this node still hosts the group. */
const CHECK_INTERVAL_MS = 500;
/** A member that has not polled for this long gets no new messages. */
const MEMBER_IDLE_MS = 1000;
/** A member that has not polled for this long is removed, and its unacknowledged messages go to others. */
const MEMBER_TIMEOUT_MS = 5000;
/** Limit on the messages waiting for a member's next poll. */
const MAX_WAITING_BYTES = 1024 * 1024;
/**
 * Interval between position updates to a member, per shard that the group reads. Messages since the last update are
 * redelivered if this node fails.
 */
const POSITIONS_INTERVAL_PER_SHARD_MS = 10;
const MIN_POSITIONS_INTERVAL_MS = 50;

export interface HostedGroupsOptions {
  readonly groups: SharedGroups;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly node: number;
  /** Whether this node hosts the group. */
  isHome(name: string, filter: string): boolean;
  isUp(node: number): boolean;
  /** Whether a user who may read the name may also read its messages in this topic. */
  readonly mayReadFrom?: (principal: Principal, name: string, topic: Topic) => boolean;
}

/** The groups that this node hosts in a cluster. Members poll for messages from the nodes they are connected to. */
export class HostedGroups {
  readonly #options: HostedGroupsOptions;
  /** By membership id. */
  readonly #members = new Map<string, RemoteMember>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: HostedGroupsOptions) {
    this.#options = options;
  }

  /** `from`: the member's node. @throws NOT_OWNER */
  take(request: TakeRequest, from: number): Promise<TakeResponse> {
    const { seat, name, subscription } = request;
    const { isHome } = this.#options;
    const here = (): boolean => !this.#isClosed && isHome(name, subscription.filter);
    if (!here()) throw new StorageError('NOT_OWNER', `another node serves the group ${name}`);
    let member = this.#members.get(seat);
    if (member === undefined) {
      member = new RemoteMember(request, from, this.#options, here);
      this.#members.set(seat, member);
      this.#timer ??= this.#scheduleSweep();
    }
    return member.answer(request.number, () => this.#handleTake(member, request));
  }

  leave({ seat, number, held, awayMs }: LeaveRequest): void {
    const member = this.#members.get(seat);
    if (member !== undefined)
      this.#remove(seat, member, member.left(unpackShardOffsets(this.#options.storage, held), number), awayMs);
  }

  /** Stops a group here. Its members keep their messages, and continue at the next host. Never rejects. */
  handOver(id: string): Promise<void> {
    const members = [...this.#members].filter(([, member]) => member.groupId === id);
    const group = members.find(([, member]) => member.group !== undefined)?.[1].group;
    const positions = group && {
      positions: packPositions(group.floor()),
      since: group.since,
      startEpochs: group.startEpochs,
    };
    const holders = new Map<string, readonly ShardOffset[]>();
    for (const [, member] of members) if (member.receipt !== undefined) holders.set(member.receipt, member.received());
    const stored = this.#options.groups.handOver(id, holders);
    for (const [seat, member] of members) {
      this.#members.delete(seat);
      member.detach({ messages: [], ...positions });
    }
    return stored;
  }

  close(): void {
    this.#isClosed = true;
    for (const member of this.#members.values()) void this.handOver(member.groupId);
    this.#timer?.cancel();
  }

  async #handleTake(member: RemoteMember, request: TakeRequest): Promise<TakeResponse> {
    const { groups, storage } = this.#options;
    const { name, subscription, room, held, positions, since } = request;
    member.onPoll(unpackShardOffsets(storage, held), room);
    const isNew = member.group === undefined;
    if (member.updateSubscription(subscription)) {
      const lastPositions = positions && positionsIn(unpackShardOffsets(storage, positions));
      member.group = await groups.join(name, member, subscription, lastPositions);
      if (member.group.inbox.closed) throw new StorageError('NOT_OWNER', `the group ${name} has moved`);
      if (request.receipt !== undefined) member.group.claim(request.receipt);
      // the first member to join may not have known the group's positions
      if (isNew && lastPositions !== undefined && since !== undefined)
        member.group.continueFrom(lastPositions, since, subscription.startEpochs);
      member.group.since = Math.min(member.group.since, this.#options.clock.wall());
    } else member.group?.pump();
    if (!isNew && room > 0) await member.waitForMessages();
    return member.buildResponse(`${request.seat}/${request.number}/${this.#options.node}`);
  }

  #remove(seat: string, member: RemoteMember, held: readonly ShardOffset[], awayMs: number): void {
    this.#members.delete(seat);
    this.#options.groups.leave(member.name, member.filter, member, held, awayMs);
  }

  #scheduleSweep(): Timer {
    const { clock, isUp, isHome } = this.#options;
    return clock.timer(CHECK_INTERVAL_MS, () => {
      for (const [seat, member] of this.#members)
        if (!isHome(member.name, member.filter)) void this.handOver(member.groupId);
        else if (member.isGone || !isUp(member.node)) this.#remove(seat, member, member.held(), 0);
      this.#timer = this.#members.size === 0 ? undefined : this.#scheduleSweep();
    });
  }
}

/** A member that is connected to any node. */
class RemoteMember implements GroupMember {
  readonly name: string;
  readonly filter: string;
  readonly clientId: string | undefined;
  readonly node: number;
  readonly groupId: string;
  readonly mayReadFrom: (filter: string, topic: Topic) => boolean;
  group: SharedGroup | undefined;
  /** Identifies the last response that had messages. */
  receipt: string | undefined;
  /** The member's last response, once the group has been handed over. */
  #final: TakeResponse | undefined;
  readonly #clock: Clock;
  readonly #isHostedHere: () => boolean;
  #subscription = '';
  #capacity = 0;
  /**
   * Messages that the member reported as unacknowledged, those in the last response, and those waiting for the next.
   */
  #held: readonly ShardOffset[] = [];
  #sent: readonly SharedDelivery[] = [];
  #waiting: SharedDelivery[] = [];
  #bytes = 0;
  #last: { readonly number: number; readonly answer: Promise<TakeResponse> } | undefined;
  #isPolling = false;
  #polledAt: number;
  /** The time at which the group's positions are next sent to the member. */
  #positionsAt = Number.NEGATIVE_INFINITY;
  #wake: () => void = () => {};

  constructor(
    { name, subscription, clientId, receipt, principal }: TakeRequest,
    node: number,
    { clock, mayReadFrom }: HostedGroupsOptions,
    isHome: () => boolean,
  ) {
    this.name = name;
    this.filter = subscription.filter;
    this.clientId = clientId;
    this.groupId = groupId(name, this.filter);
    this.receipt = receipt;
    this.mayReadFrom = (filter, topic) => principal === undefined || mayReadFrom?.(principal, filter, topic) !== false;
    this.node = node;
    this.#clock = clock;
    this.#isHostedHere = isHome;
    this.#polledAt = clock.monotonic();
  }

  get isGone(): boolean {
    return this.#silentMs > MEMBER_TIMEOUT_MS;
  }

  hasRoom(): boolean {
    const takes = this.#waiting.length < this.#capacity && this.#bytes < MAX_WAITING_BYTES;
    return takes && this.#silentMs < MEMBER_IDLE_MS && this.#isHostedHere();
  }

  takeShared(delivery: SharedDelivery): void {
    this.#waiting.push(delivery);
    this.#bytes += delivery.message.payload.length;
    this.#wake();
  }

  held(): readonly ShardOffset[] {
    return [...this.received(), ...redeliverableOffsetsOf(this.#waiting)];
  }

  /** The messages that may be unacknowledged, if the member has the last {@link receipt}. */
  received(): readonly ShardOffset[] {
    return [...this.#held, ...redeliverableOffsetsOf(this.#sent)];
  }

  /** Ends a waiting poll without messages. */
  detach(final: TakeResponse): void {
    this.#final = final;
    this.#wake();
  }

  /** A repeated request gets the same response. */
  answer(number: number, make: () => Promise<TakeResponse>): Promise<TakeResponse> {
    if (this.#last?.number === number) return this.#last.answer;
    this.#isPolling = true;
    const response = make().finally(() => {
      this.#isPolling = false;
      this.#polledAt = this.#clock.monotonic();
    });
    this.#last = { number, answer: response };
    return response;
  }

  /** Records the state that a new poll reports. The poll also confirms that the member received the last response. */
  onPoll(held: readonly ShardOffset[], room: number): void {
    this.#held = held;
    this.#sent = [];
    this.#capacity = room;
  }

  updateSubscription({ startEpochs: _, ...subscription }: TakeRequest['subscription']): boolean {
    const text = JSON.stringify(subscription);
    const updateSubscription = text !== this.#subscription;
    this.#subscription = text;
    return updateSubscription;
  }

  /** Resolves when a message is waiting or the poll should return. */
  async waitForMessages(): Promise<void> {
    const until = this.#clock.monotonic() + LONG_POLL_MS;
    while (
      this.#final === undefined &&
      this.#waiting.length === 0 &&
      this.#isHostedHere() &&
      this.#clock.monotonic() < until
    ) {
      const arrived = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      await settlesWithin(this.#clock, CHECK_INTERVAL_MS, arrived);
    }
  }

  buildResponse(receipt: string): TakeResponse {
    if (this.#final !== undefined) return this.#final;
    const given = this.#waiting;
    if (given.length > 0) this.receipt = receipt;
    this.#sent = given;
    this.#waiting = [];
    this.#bytes = 0;
    const now = this.#clock.monotonic();
    const positions =
      this.group !== undefined && (now >= this.#positionsAt || !this.#isHostedHere())
        ? packPositions(this.group.floor())
        : undefined;
    if (positions !== undefined)
      this.#positionsAt = now + Math.max(positions.length * POSITIONS_INTERVAL_PER_SHARD_MS, MIN_POSITIONS_INTERVAL_MS);
    return {
      messages: given.map(({ tail: { shard }, offset, ...message }) => ({
        ...message,
        place: packShardOffset({ shard, offset }),
      })),
      ...(given.length > 0 && { receipt }),
      ...(positions && this.group && { positions, since: this.group.since, startEpochs: this.group.startEpochs }),
    };
  }

  /**
   * Handles the member leaving. `number` is the sequence number of the last response that it received.
   * @returns the messages to redeliver to other members
   */
  left(held: readonly ShardOffset[], number: number): readonly ShardOffset[] {
    const unconfirmed = this.#last?.number === number ? [] : redeliverableOffsetsOf(this.#sent);
    const open = [...held, ...unconfirmed, ...redeliverableOffsetsOf(this.#waiting)];
    this.#waiting = [];
    this.#wake();
    return open;
  }

  get #silentMs(): number {
    return this.#isPolling ? 0 : this.#clock.monotonic() - this.#polledAt;
  }
}

/** QoS 0 messages are never redelivered. */
function redeliverableOffsetsOf(deliveries: readonly SharedDelivery[]): ShardOffset[] {
  return deliveries.flatMap(({ tail: { shard }, offset, qos }) => (qos === 0 ? [] : [{ shard, offset }]));
}
