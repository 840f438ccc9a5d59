import { type Clock, type StorageAdapter, StorageError, type Timer } from '@robustmq/core';
import { inTime } from '../coordinator/in-time.ts';
import {
  type LeaveRequest,
  packPlace,
  packPositions,
  positionsIn,
  type TakeAnswer,
  type TakeRequest,
  unpackPlaces,
} from './group-requests.ts';
import type { GroupMember, Place, SharedDelivery, SharedGroup, SharedGroups } from './shared-groups.ts';

/** How long a member waits for a message before it asks again, */
const WAIT_MS = 5000;
/** how often it is looked at meanwhile whether the group is still here, */
const LOOK_MS = 500;
/** and how long one may be silent between two questions: others get its messages then, */
const SILENT_MS = 1000;
/** and later what it had. */
const GONE_MS = 5000;
/** Of messages that wait for a member's next question. */
const MOST_BYTES = 1024 * 1024;
/** How often members hear where the group stands, for each shard that it reads: what came since comes again when another node goes on from there. */
const POSITION_EVERY_MS = 10;
const LEAST_POSITIONS_MS = 50;

export interface GroupHomesOptions {
  readonly groups: SharedGroups;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  /** This node serves the group. */
  isHome(name: string, filter: string): boolean;
  isUp(node: number): boolean;
}

/** Groups that this node serves in a cluster: their members ask for messages, each on the node to which it is connected. */
export class GroupHomes {
  readonly #options: GroupHomesOptions;
  /** By seat. */
  readonly #members = new Map<string, DistantMember>();
  #timer: Timer | undefined;

  constructor(options: GroupHomesOptions) {
    this.#options = options;
  }

  /** `from`: the member's node. @throws NOT_OWNER */
  take(request: TakeRequest, from: number): Promise<TakeAnswer> {
    const { seat, name, subscription } = request;
    const { clock, isHome } = this.#options;
    const here = (): boolean => isHome(name, subscription.filter);
    if (!here()) throw new StorageError('NOT_OWNER', `another node serves the group ${name}`);
    let member = this.#members.get(seat);
    if (member === undefined) {
      member = new DistantMember(request, from, clock, here);
      this.#members.set(seat, member);
      this.#timer ??= this.#sweepLater();
    }
    return member.answer(request.number, () => this.#answer(member, request));
  }

  leave({ seat, number, held, awayMs }: LeaveRequest): void {
    const member = this.#members.get(seat);
    if (member !== undefined)
      this.#remove(seat, member, member.left(unpackPlaces(this.#options.storage, held), number), awayMs);
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #answer(member: DistantMember, request: TakeRequest): Promise<TakeAnswer> {
    const { groups, storage } = this.#options;
    const { name, subscription, room, held, positions, since } = request;
    member.heard(unpackPlaces(storage, held), room);
    const isNew = member.group === undefined;
    if (member.isOther(subscription)) {
      const stood = positions && positionsIn(unpackPlaces(storage, positions));
      member.group = await groups.join(name, member, subscription, stood);
      // whoever was the first to come may not have known the group
      if (isNew && stood !== undefined && since !== undefined) member.group.continueFrom(stood, since);
      member.group.since = Math.min(member.group.since, this.#options.clock.wall());
    } else member.group?.pump();
    if (!isNew && room > 0) await member.arrival();
    return member.give();
  }

  #remove(seat: string, member: DistantMember, held: readonly Place[], awayMs: number): void {
    this.#members.delete(seat);
    this.#options.groups.leave(member.name, member.filter, member, held, awayMs);
  }

  #sweepLater(): Timer {
    const { clock, isUp } = this.#options;
    return clock.timer(LOOK_MS, () => {
      for (const [seat, member] of this.#members)
        if (member.isGone || !isUp(member.node)) this.#remove(seat, member, member.held(), 0);
      this.#timer = this.#members.size === 0 ? undefined : this.#sweepLater();
    });
  }
}

/** A member that is connected to any node. */
class DistantMember implements GroupMember {
  readonly name: string;
  readonly filter: string;
  readonly clientId: string | undefined;
  readonly node: number;
  group: SharedGroup | undefined;
  readonly #clock: Clock;
  readonly #isHome: () => boolean;
  #subscription = '';
  #room = 0;
  /** What it said that it has, what the last answer held, and what waits for the next. */
  #held: readonly Place[] = [];
  #given: readonly SharedDelivery[] = [];
  #waiting: SharedDelivery[] = [];
  #bytes = 0;
  #last: { readonly number: number; readonly answer: Promise<TakeAnswer> } | undefined;
  #isAsking = false;
  #askedAt: number;
  /** When it is to hear again where the group stands. */
  #positionsAt = Number.NEGATIVE_INFINITY;
  #wake: () => void = () => {};

  constructor({ name, subscription, clientId }: TakeRequest, node: number, clock: Clock, isHome: () => boolean) {
    this.name = name;
    this.filter = subscription.filter;
    this.clientId = clientId;
    this.node = node;
    this.#clock = clock;
    this.#isHome = isHome;
    this.#askedAt = clock.monotonic();
  }

  get isGone(): boolean {
    return this.#silentMs > GONE_MS;
  }

  hasRoom(): boolean {
    const takes = this.#waiting.length < this.#room && this.#bytes < MOST_BYTES;
    return takes && this.#silentMs < SILENT_MS && this.#isHome();
  }

  takeShared(delivery: SharedDelivery): void {
    this.#waiting.push(delivery);
    this.#bytes += delivery.message.payload.length;
    this.#wake();
  }

  held(): readonly Place[] {
    return [...this.#held, ...placesOf(this.#given), ...placesOf(this.#waiting)];
  }

  /** A question that comes again gets the same answer. */
  answer(number: number, make: () => Promise<TakeAnswer>): Promise<TakeAnswer> {
    if (this.#last?.number === number) return this.#last.answer;
    this.#isAsking = true;
    const answer = make().finally(() => {
      this.#isAsking = false;
      this.#askedAt = this.#clock.monotonic();
    });
    this.#last = { number, answer };
    return answer;
  }

  /** It has the last answer. */
  heard(held: readonly Place[], room: number): void {
    this.#held = held;
    this.#given = [];
    this.#room = room;
  }

  isOther(subscription: TakeRequest['subscription']): boolean {
    const text = JSON.stringify(subscription);
    const isOther = text !== this.#subscription;
    this.#subscription = text;
    return isOther;
  }

  /** Resolves when there is something, or it is time to answer. */
  async arrival(): Promise<void> {
    const until = this.#clock.monotonic() + WAIT_MS;
    while (this.#waiting.length === 0 && this.#isHome() && this.#clock.monotonic() < until) {
      const arrived = new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      await inTime(this.#clock, LOOK_MS, arrived);
    }
  }

  give(): TakeAnswer {
    const given = this.#waiting;
    this.#given = given;
    this.#waiting = [];
    this.#bytes = 0;
    const now = this.#clock.monotonic();
    const positions =
      this.group !== undefined && (now >= this.#positionsAt || !this.#isHome())
        ? packPositions(this.group.floor())
        : undefined;
    if (positions !== undefined)
      this.#positionsAt = now + Math.max(positions.length * POSITION_EVERY_MS, LEAST_POSITIONS_MS);
    return {
      messages: given.map(({ tail: { shard }, offset, ...message }) => ({
        ...message,
        place: packPlace({ shard, offset }),
      })),
      ...(positions && this.group && { positions, since: this.group.since }),
    };
  }

  /** `number`: of the last answer that it had. @returns what others are to get */
  left(held: readonly Place[], number: number): readonly Place[] {
    const unheard = this.#last?.number === number ? [] : placesOf(this.#given);
    const open = [...held, ...unheard, ...placesOf(this.#waiting)];
    this.#waiting = [];
    this.#wake();
    return open;
  }

  get #silentMs(): number {
    return this.#isAsking ? 0 : this.#clock.monotonic() - this.#askedAt;
  }
}

/** Nobody gets a message of QoS 0 again. */
function placesOf(deliveries: readonly SharedDelivery[]): Place[] {
  return deliveries.flatMap(({ tail: { shard }, offset, qos }) => (qos === 0 ? [] : [{ shard, offset }]));
}
