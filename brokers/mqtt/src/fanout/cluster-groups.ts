/**
 * Shared subscriptions in a cluster. Each group is hosted by one node, which reads for all members. A member polls that
 * node for messages, whichever node it is connected to. When the group moves to another node, its members continue
 * there from the group's last known positions, and skip what the previous host has stored as consumed.
 */

import { storedPrincipal } from '@robustmq/broker-common/internal/access';
import { valueService } from '@robustmq/broker-common/internal/state';
import { mayNameTopic } from '@robustmq/broker-common/internal/topics';
import {
  type Clock,
  isStorageError,
  type Logger,
  type Nodes,
  type Random,
  type Shard,
  type StorageAdapter,
  StorageError,
} from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import {
  type GroupRequest,
  type LeaveRequest,
  packPositions,
  packShardOffset,
  positionsIn,
  type TakeRequest,
  type TakeResponse,
  unpackShardOffsets,
} from './group-requests.ts';
import { HostedGroups, type HostedGroupsOptions } from './hosted-groups.ts';
import { RendezvousHash } from './rendezvous-hash.ts';
import type { GroupMember, GroupMembership, ShardOffset } from './shared-group.ts';
import { groupId, type SharedGroups } from './shared-groups.ts';
import type { StartEpochs, Subscription } from './subscription.ts';

/** Maximum messages that a member requests in one poll. */
const POLL_MAX_MESSAGES = 32;
/** Poll interval of a member without capacity. These polls act as heartbeats. */
const FULL_POLL_INTERVAL_MS = 500;
const RETRY_MS = 50;
const NOTIFY_ATTEMPTS = 10;
/** How long a group's new host waits for the previous one, and a stopping node for the hosts of its members. */
const HANDOVER_TIMEOUT_MS = 2000;

export interface ClusterGroupsOptions extends Pick<HostedGroupsOptions, 'mayReadFrom'> {
  /** The groups hosted on this node. */
  readonly groups: SharedGroups;
  readonly nodes: Nodes;
  readonly node: number;
  /** The service name for calls between nodes. */
  readonly service: string;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Only a `take` request has a response with fields. */
type GroupService = Service<GroupRequest, Partial<TakeResponse>>;

export class ClusterGroups {
  readonly #options: ClusterGroupsOptions;
  readonly #hosts: RendezvousHash;
  readonly #hosted: HostedGroups;
  readonly #processId: string;
  #count = 0;
  /** By group and member. */
  readonly #memberships = new Map<string, Map<GroupMember, Membership>>();
  readonly #leaving = new Set<Promise<void>>();
  readonly #service: GroupService;
  readonly #unregisterService: () => void;

  constructor(options: ClusterGroupsOptions) {
    const { nodes, node, service, random } = options;
    this.#options = options;
    this.#hosts = new RendezvousHash(options);
    this.#processId = random.uuid();
    this.#hosted = new HostedGroups({
      ...options,
      isHome: (name, filter) => this.#hosts.of(groupId(name, filter)) === node,
      isUp: (other) => this.#hosts.isUp(other),
    });
    this.#service = valueService(nodes, service);
    options.groups.takeOver = async (id) => {
      await Promise.all(this.#hosts.others().map((other) => this.#takeOver(id, other)));
    };
    this.#unregisterService = this.#service.serve((request, from) => {
      if (request.handOver !== undefined) return this.#handOver(request.handOver);
      if (request.forget !== undefined)
        options.groups.forget(request.forget.name, request.forget.filter, request.forget.clientId);
      if (request.leave !== undefined) this.#hosted.leave(request.leave);
      return request.take === undefined ? {} : this.#hosted.take(request.take, from);
    });
  }

  /**
   * Resolves when the subscription is active. `positions`: the group's last known positions, for a returning member
   * whose group may no longer exist.
   */
  async join(
    name: string,
    member: GroupMember,
    subscription: Subscription,
    positions?: ReadonlyMap<Shard, number>,
  ): Promise<GroupMembership> {
    const id = groupId(name, subscription.filter);
    const memberships = this.#memberships.get(id) ?? new Map<GroupMember, Membership>();
    this.#memberships.set(id, memberships);
    let membership = memberships.get(member);
    if (membership === undefined) {
      membership = new Membership(`${this.#processId}.${++this.#count}`, name, member, subscription, positions, {
        ...this.#options,
        service: this.#service,
        home: () => this.#hosts.of(id),
      });
      memberships.set(member, membership);
    } else membership.subscription = subscription;
    await membership.started;
    return membership;
  }

  leave(name: string, filter: string, member: GroupMember, unacknowledged: readonly ShardOffset[], awayMs = 0): void {
    const id = groupId(name, filter);
    const memberships = this.#memberships.get(id);
    const leaving = memberships?.get(member)?.leave(unacknowledged, awayMs);
    if (leaving !== undefined) {
      this.#leaving.add(leaving);
      void leaving.then(() => this.#leaving.delete(leaving));
    }
    memberships?.delete(member);
    if (memberships?.size === 0) this.#memberships.delete(id);
  }

  /** See {@link SharedGroups.forget}. Never rejects. */
  forget(name: string, filter: string, clientId: string): Promise<void> {
    const home = (): number => this.#hosts.of(groupId(name, filter));
    return notifyHost({ ...this.#options, service: this.#service, home }, { forget: { name, filter, clientId } });
  }

  /** Waits for the members that are leaving, and then hands over the groups that still have members. */
  async drain(): Promise<void> {
    await settlesWithin(this.#options.clock, HANDOVER_TIMEOUT_MS, Promise.all(this.#leaving));
    this.#hosted.close();
  }

  close(): void {
    for (const memberships of this.#memberships.values())
      for (const membership of memberships.values()) membership.stop();
    this.#hosted.close();
    this.#unregisterService();
  }

  async #takeOver(id: string, other: number): Promise<void> {
    const { clock, node } = this.#options;
    const deadline = clock.monotonic() + HANDOVER_TIMEOUT_MS;
    while (this.#hosts.of(id) === node && clock.monotonic() < deadline) {
      try {
        await this.#service.call(other, { handOver: id }, { timeoutMs: HANDOVER_TIMEOUT_MS });
        return;
      } catch (error) {
        if (!isStorageError(error, 'NOT_OWNER')) return; // the node is down, or does not run this broker
      }
      await sleep({ clock }, RETRY_MS);
    }
  }

  /** @throws NOT_OWNER until this node agrees that the group has moved */
  async #handOver(id: string): Promise<object> {
    const { groups, node } = this.#options;
    if (groups.has(id) && this.#hosts.of(id) === node)
      throw new StorageError('NOT_OWNER', `node ${node} still serves the group ${id}`);
    await this.#hosted.handOver(id);
    return {};
  }
}

interface MembershipOptions extends Omit<ClusterGroupsOptions, 'service'> {
  readonly service: GroupService;
  /** The node that hosts the group. */
  home(): number;
}

/** A member's side of its group membership. */
class Membership implements GroupMembership {
  subscription: Subscription;
  startEpochs: StartEpochs | undefined;
  /** Resolves when the group's host knows the member. */
  readonly started: Promise<void>;
  readonly #id: string;
  readonly #name: string;
  readonly #member: GroupMember;
  readonly #options: MembershipOptions;
  #positions: ReadonlyMap<Shard, number> | undefined;
  #since: number | undefined;
  #receipt: string | undefined;
  #sequence = 0;
  #hasLeft = false;
  #wake = new AbortController();

  constructor(
    id: string,
    name: string,
    member: GroupMember,
    subscription: Subscription,
    positions: ReadonlyMap<Shard, number> | undefined,
    options: MembershipOptions,
  ) {
    this.#id = id;
    this.#name = name;
    this.#member = member;
    this.subscription = subscription;
    this.#positions = positions;
    this.startEpochs = subscription.startEpochs;
    this.#options = options;
    const started = Promise.withResolvers<void>();
    this.started = started.promise;
    void this.#run(started.resolve);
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

  async leave(held: readonly ShardOffset[], awayMs: number): Promise<void> {
    this.stop();
    const leave: LeaveRequest = {
      name: this.#name,
      filter: this.subscription.filter,
      seat: this.#id,
      number: this.#sequence,
      awayMs,
      held: held.map(packShardOffset),
    };
    // best effort: a silent member is removed anyway
    await notifyHost(this.#options, { leave });
  }

  /** Never rejects. */
  async #run(started: () => void): Promise<void> {
    while (!this.#hasLeft) {
      this.#wake = new AbortController();
      const hasRoom = this.#member.hasRoom();
      const response = await callHost(this.#options, { take: this.#takeRequest(hasRoom ? POLL_MAX_MESSAGES : 0) });
      if (this.#hasLeft) break;
      if (response === undefined) {
        await sleep(this.#options, RETRY_MS);
        continue;
      }
      this.#sequence++;
      this.#handleResponse(response as TakeResponse);
      started();
      if (!hasRoom) await sleep({ clock: this.#options.clock, signal: this.#wake.signal }, FULL_POLL_INTERVAL_MS);
    }
    started();
  }

  #takeRequest(capacity: number): TakeRequest {
    const { principal } = this.#member;
    return {
      name: this.#name,
      subscription: { ...this.subscription, startEpochs: this.startEpochs },
      seat: this.#id,
      number: this.#sequence + 1,
      room: capacity,
      receipt: this.#receipt,
      clientId: this.#member.clientId,
      ...(principal && mayNameTopic(this.subscription.filter) && { principal: storedPrincipal(principal) }),
      held: (this.#member.held?.(this) ?? []).map(packShardOffset),
      ...(this.#positions && { positions: packPositions(this.#positions), since: this.#since }),
    };
  }

  #handleResponse({ messages, positions, since, startEpochs, receipt }: TakeResponse): void {
    const { storage, logger } = this.#options;
    this.#receipt = receipt ?? this.#receipt;
    if (positions !== undefined) {
      this.#positions = positionsIn(unpackShardOffsets(storage, positions));
      this.#since = since;
      this.startEpochs = startEpochs;
    }
    for (const { place, ...message } of messages) {
      const [at] = unpackShardOffsets(storage, [place]);
      if (at === undefined) continue; // the topic was deleted
      try {
        this.#member.takeShared({ ...message, offset: at.offset, tail: { shard: at.shard } }, this);
      } catch (err) {
        logger.error({ err }, 'could not deliver a message to a group member');
      }
    }
  }
}

/** Sends a request to the node that hosts the group, and gives up after a few attempts. */
async function notifyHost(options: MembershipOptions, request: GroupRequest): Promise<void> {
  for (let tries = 0; tries < NOTIFY_ATTEMPTS && (await callHost(options, request)) === undefined; tries++)
    await sleep(options, RETRY_MS);
}

/** Resolves to `undefined` if the call failed. */
async function callHost({ clock, service, home }: MembershipOptions, request: GroupRequest): Promise<unknown> {
  try {
    return await service.callOwner(clock, home, request);
  } catch {
    return undefined; // another node will host the group shortly
  }
}
