/**
 * Shared subscriptions of a cluster. Each group is served by one node, which reads for all of its members; a member asks that node for messages, whichever node it is
 * connected to. When another node serves the group, its members go on there, from where the last one had come.
 */
import {
  type Clock,
  type Logger,
  type Nodes,
  type Random,
  type Shard,
  type StorageAdapter,
  sleep,
} from '@robustmq/core';
import { askOwner } from '../coordinator/ask-owner.ts';
import { decodeValue, encodeValue } from '../coordinator/values.ts';
import { ChosenNodes } from './chosen-nodes.ts';
import { GroupHomes } from './group-homes.ts';
import {
  type GroupRequest,
  type LeaveRequest,
  packPlace,
  packPositions,
  positionsIn,
  type TakeAnswer,
  type TakeRequest,
  unpackPlaces,
} from './group-requests.ts';
import { type GroupMember, type GroupSeat, groupId, type Place, type SharedGroups } from './shared-groups.ts';
import type { Subscription } from './subscription.ts';

/** Messages that a member gets at a time. */
const ROOM = 32;
/** Between two questions of a member that takes nothing now: it is still there. */
const FULL_MS = 500;
const RETRY_MS = 50;
const TELL_TRIES = 10;

export interface ClusterGroupsOptions {
  /** Of this node. */
  readonly groups: SharedGroups;
  readonly nodes: Nodes;
  readonly node: number;
  /** Under this name the nodes ask each other. */
  readonly service: string;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class ClusterGroups {
  readonly #options: ClusterGroupsOptions;
  readonly #chosen: ChosenNodes;
  readonly #homes: GroupHomes;
  readonly #process: string;
  #count = 0;
  /** By group and member. */
  readonly #seats = new Map<string, Map<GroupMember, Seat>>();
  readonly #unserve: () => void;

  constructor(options: ClusterGroupsOptions) {
    const { nodes, node, service, random } = options;
    this.#options = options;
    this.#chosen = new ChosenNodes(options);
    this.#process = random.uuid();
    this.#homes = new GroupHomes({
      ...options,
      isHome: (name, filter) => this.#chosen.of(groupId(name, filter)) === node,
      isUp: (other) => this.#chosen.isUp(other),
    });
    this.#unserve = nodes.serve(service, async (request, from) => {
      const asked = decodeValue(request) as GroupRequest; // encoded below
      if (asked.forget !== undefined)
        options.groups.forget(asked.forget.name, asked.forget.filter, asked.forget.clientId);
      if (asked.leave !== undefined) this.#homes.leave(asked.leave);
      return encodeValue(asked.take === undefined ? {} : await this.#homes.take(asked.take, from));
    });
  }

  /** Resolves when the subscription is in force. `positions`: where the group stood, for a member that comes back and may find none. */
  async join(
    name: string,
    member: GroupMember,
    subscription: Subscription,
    positions?: ReadonlyMap<Shard, number>,
  ): Promise<GroupSeat> {
    const id = groupId(name, subscription.filter);
    const seats = this.#seats.get(id) ?? new Map<GroupMember, Seat>();
    this.#seats.set(id, seats);
    let seat = seats.get(member);
    if (seat === undefined) {
      seat = new Seat(`${this.#process}.${++this.#count}`, name, member, subscription, positions, {
        ...this.#options,
        home: () => this.#chosen.of(id),
      });
      seats.set(member, seat);
    } else seat.subscription = subscription;
    await seat.started;
    return seat;
  }

  leave(name: string, filter: string, member: GroupMember, unacknowledged: readonly Place[], awayMs = 0): void {
    const id = groupId(name, filter);
    const seats = this.#seats.get(id);
    void seats?.get(member)?.leave(unacknowledged, awayMs);
    seats?.delete(member);
    if (seats?.size === 0) this.#seats.delete(id);
  }

  /** See {@link SharedGroups.forget}. Never rejects. */
  forget(name: string, filter: string, clientId: string): Promise<void> {
    const home = (): number => this.#chosen.of(groupId(name, filter));
    return tell({ ...this.#options, home }, { forget: { name, filter, clientId } });
  }

  close(): void {
    for (const seats of this.#seats.values()) for (const seat of seats.values()) seat.stop();
    this.#homes.close();
    this.#unserve();
  }
}

interface SeatOptions extends ClusterGroupsOptions {
  /** The node that serves the group. */
  home(): number;
}

/** A member's side of its group. */
class Seat implements GroupSeat {
  subscription: Subscription;
  /** Resolves when the node that serves the group knows of the member. */
  readonly started: Promise<void>;
  readonly #id: string;
  readonly #name: string;
  readonly #member: GroupMember;
  readonly #options: SeatOptions;
  #positions: ReadonlyMap<Shard, number> | undefined;
  #since: number | undefined;
  #number = 0;
  #hasLeft = false;
  #wake = new AbortController();

  constructor(
    id: string,
    name: string,
    member: GroupMember,
    subscription: Subscription,
    positions: ReadonlyMap<Shard, number> | undefined,
    options: SeatOptions,
  ) {
    this.#id = id;
    this.#name = name;
    this.#member = member;
    this.subscription = subscription;
    this.#positions = positions;
    this.#options = options;
    let started = (): void => {};
    this.started = new Promise((resolve) => {
      started = resolve;
    });
    void this.#run(started);
  }

  get id(): string {
    return groupId(this.#name, this.subscription.filter);
  }

  pump(): void {
    this.#wake.abort();
  }

  positions(): Map<Shard, number> {
    return new Map(this.#positions);
  }

  stop(): void {
    this.#hasLeft = true;
    this.#wake.abort();
  }

  async leave(held: readonly Place[], awayMs: number): Promise<void> {
    this.stop();
    const leave: LeaveRequest = {
      ...{ name: this.#name, filter: this.subscription.filter, seat: this.#id, number: this.#number, awayMs },
      held: held.map(packPlace),
    };
    // whoever is silent is taken for gone anyway
    await tell(this.#options, { leave });
  }

  /** Never rejects. */
  async #run(started: () => void): Promise<void> {
    while (!this.#hasLeft) {
      this.#wake = new AbortController();
      const hasRoom = this.#member.hasRoom();
      const answer = await ask(this.#options, { take: this.#question(hasRoom ? ROOM : 0) });
      if (this.#hasLeft) break;
      if (answer === undefined) {
        await sleep(this.#options, RETRY_MS);
        continue;
      }
      this.#number++;
      this.#take(answer as TakeAnswer);
      started();
      if (!hasRoom) await sleep({ clock: this.#options.clock, signal: this.#wake.signal }, FULL_MS);
    }
    started();
  }

  #question(room: number): TakeRequest {
    return {
      ...{ name: this.#name, subscription: this.subscription, seat: this.#id, number: this.#number + 1, room },
      clientId: this.#member.clientId,
      held: (this.#member.held?.(this) ?? []).map(packPlace),
      ...(this.#positions && { positions: packPositions(this.#positions), since: this.#since }),
    };
  }

  #take({ messages, positions, since }: TakeAnswer): void {
    const { storage, logger } = this.#options;
    if (positions !== undefined) {
      this.#positions = positionsIn(unpackPlaces(storage, positions));
      this.#since = since;
    }
    for (const { place, ...message } of messages) {
      const [at] = unpackPlaces(storage, [place]);
      if (at === undefined) continue; // its topic is gone
      try {
        this.#member.takeShared({ ...message, offset: at.offset, tail: { shard: at.shard } }, this);
      } catch (err) {
        logger.error({ err }, 'a member of a group could not take a message');
      }
    }
  }
}

/** Gives up after a few tries. */
async function tell(options: SeatOptions, request: GroupRequest): Promise<void> {
  for (let tries = 0; tries < TELL_TRIES && (await ask(options, request)) === undefined; tries++)
    await sleep(options, RETRY_MS);
}

/** `undefined`: there is no answer now. */
async function ask({ nodes, clock, service, home }: SeatOptions, request: GroupRequest): Promise<unknown> {
  try {
    const answer = await askOwner({ nodes, clock, service, owner: home }, encodeValue(request));
    return answer && decodeValue(answer);
  } catch {
    return undefined; // another node serves the group in a moment
  }
}
