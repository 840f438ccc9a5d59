/**
 * A group that uses the consumer protocol of KIP-848. Three epochs drive it:
 *
 *     group epoch       raised when the members, their subscriptions or their topics change
 *     assignment epoch  the group epoch for which the members' targets were computed (target.ts)
 *     member epoch      the assignment epoch that a member has reached (reconcile.ts)
 */
import type { LRUCache } from '@robustmq/core/internal/runtime';
import type { Assignor } from './assignors.ts';
import { areEqual, NO_PARTITIONS, type Partitions } from './partitions.ts';
import { Subscriptions } from './subscriptions.ts';
import { ZoneWatch } from './zone-watch.ts';

/** The epochs in a heartbeat that have a special meaning. */
export const JOIN_EPOCH = 0;
export const LEAVE_EPOCH = -1;
/** A static member leaves, and its partitions wait for its return until its session expires. */
export const STATIC_LEAVE_EPOCH = -2;

/** Named as in ConsumerGroupDescribe. */
export type ConsumerGroupState = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable';

/** The stored state of a member. A change replaces the whole object. */
export interface ConsumerMember {
  readonly id: string;
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  /** Sorted. */
  readonly topicNames: readonly string[];
  /** Empty if there is none. */
  readonly regex: string;
  /** See `ResolvedTopics.key`. */
  readonly topicsKey: string;
  readonly assignor: Assignor | null;
  readonly epoch: number;
  /** The client's epoch at the last change. It is still accepted, because the responses since may have been lost. */
  readonly previousEpoch: number;
  readonly target: Partitions;
  /** What the member has been told to read. */
  readonly assigned: Partitions;
  /** What it has been told to give up. No other member gets these until it confirms. */
  readonly revoking: Partitions;
  /** Set for a member that uses JoinGroup and SyncGroup. */
  readonly classic: ClassicClient | null;
}

export interface ClassicClient {
  readonly sessionTimeoutMs: number;
  /** The names of its assignment strategies, in order of preference. */
  readonly protocols: readonly string[];
}

/** A member's timeouts, which restart after a replay. */
export interface Deadlines {
  session: number;
  /** For confirming a revocation or, for a classic member, for its next JoinGroup or SyncGroup. */
  rebalance: number;
}

interface Ownership {
  readonly memberId: string;
  /** The member epoch at which the member got the partition. After a replay, its epoch at that time. */
  readonly since: number;
}

export class ConsumerGroup {
  readonly id: string;
  /** The epoch at which the group changed to this protocol. Member rows from earlier periods have a lower one. */
  readonly since: number;
  epoch: number;
  assignmentEpoch: number;
  /** Whether the targets may be outdated although the group epoch has not changed. */
  needsAssignment = true;
  nextAssignmentAt = 0;
  /** Until this time, members that were lost in an interrupted change of protocol may still read (see rows.ts). */
  heldUntil = 0;
  nextWarningAt = 0;
  /** The ids given out with MEMBER_ID_REQUIRED and not used yet, oldest first. */
  pendingIds: LRUCache<string, true> | undefined;
  readonly subscriptions: Subscriptions = new Subscriptions();
  readonly zones: ZoneWatch = new ZoneWatch();
  readonly #members = new Map<string, ConsumerMember>();
  readonly #deadlines = new Map<string, Deadlines>();
  readonly #instances = new Map<string, string>();
  /** The assigned and revoking partitions of all members, by topic id. */
  readonly #owned = new Map<string, Map<number, Ownership>>();
  #classicMembers = 0;

  constructor(id: string, since: number) {
    this.id = id;
    this.since = since;
    this.epoch = since;
    this.assignmentEpoch = since;
  }

  get members(): ReadonlyMap<string, ConsumerMember> {
    return this.#members;
  }

  get hasOnlyClassicMembers(): boolean {
    return this.#classicMembers > 0 && this.#classicMembers === this.#members.size;
  }

  get state(): ConsumerGroupState {
    if (this.#members.size === 0) return 'Empty';
    if (this.epoch > this.assignmentEpoch) return 'Assigning';
    for (const member of this.#members.values()) if (!this.isReconciled(member)) return 'Reconciling';
    return 'Stable';
  }

  /** The assignor that most members ask for. */
  get assignor(): Assignor {
    let lead = 0;
    for (const { assignor } of this.#members.values()) if (assignor !== null) lead += assignor === 'range' ? 1 : -1;
    return lead > 0 ? 'range' : 'uniform';
  }

  get dueAt(): number {
    let due = Number.POSITIVE_INFINITY;
    for (const { session, rebalance } of this.#deadlines.values()) due = Math.min(due, session, rebalance);
    return due;
  }

  isReconciled({ epoch, revoking, assigned, target }: ConsumerMember): boolean {
    return epoch === this.assignmentEpoch && revoking.size === 0 && areEqual(assigned, target);
  }

  staticMember(instanceId: string): ConsumerMember | undefined {
    const id = this.#instances.get(instanceId);
    return id === undefined ? undefined : this.#members.get(id);
  }

  deadlinesOf({ id }: ConsumerMember): Deadlines {
    const deadlines = this.#deadlines.get(id);
    if (deadlines === undefined) throw new Error(`${id} is not a member of group ${this.id}`);
    return deadlines;
  }

  isOwned(topicId: string, partition?: number): boolean {
    const owned = this.#owned.get(topicId);
    return owned !== undefined && (partition === undefined || owned.has(partition));
  }

  /** Whether the member has owned the partition without interruption since that epoch. */
  hasOwnedSince({ id }: ConsumerMember, epoch: number, topicId: string, partition: number): boolean {
    const ownership = this.#owned.get(topicId)?.get(partition);
    return ownership?.memberId === id && ownership.since <= epoch;
  }

  /** The topics that the members subscribe to, or undefined if they cannot be determined yet. */
  subscribedNames(): ReadonlySet<string> | undefined {
    const members = [...this.#members.values()];
    const names = members.some(({ regex }) => regex !== '') ? this.subscriptions.names() : new Set<string>();
    for (const { topicNames } of members) for (const name of topicNames) names?.add(name);
    return names;
  }

  /** Adds a member or replaces its state. `replaces` is the previous member of a static member's instance. */
  put(member: ConsumerMember, replaces: string = member.id): void {
    const before = this.#members.get(replaces);
    this.subscriptions.retain(member.topicsKey);
    const gained: Ownership = { memberId: member.id, since: member.epoch };
    const ownerships = [...member.assigned, ...member.revoking].flatMap(([topicId, partitions]) =>
      partitions.map((partition) => {
        const known = this.#owned.get(topicId)?.get(partition);
        return { topicId, partition, ownership: known?.memberId === member.id ? known : gained };
      }),
    );
    if (before !== undefined) this.#unindex(before);
    if (replaces !== member.id) {
      this.#members.delete(replaces);
      this.#deadlines.delete(replaces);
    }
    this.#members.set(member.id, member);
    if (!this.#deadlines.has(member.id))
      this.#deadlines.set(member.id, { session: Number.POSITIVE_INFINITY, rebalance: Number.POSITIVE_INFINITY });
    if (member.instanceId !== null) this.#instances.set(member.instanceId, member.id);
    if (member.classic !== null) this.#classicMembers++;
    for (const { topicId, partition, ownership } of ownerships)
      this.#owned.set(topicId, (this.#owned.get(topicId) ?? new Map<number, Ownership>()).set(partition, ownership));
  }

  delete(member: ConsumerMember): void {
    this.#unindex(member);
    this.#members.delete(member.id);
    this.#deadlines.delete(member.id);
  }

  #unindex({ topicsKey, instanceId, classic, assigned, revoking }: ConsumerMember): void {
    this.subscriptions.release(topicsKey);
    if (instanceId !== null) this.#instances.delete(instanceId);
    if (classic !== null) this.#classicMembers--;
    for (const [topicId, partitions] of [...assigned, ...revoking]) {
      const owned = this.#owned.get(topicId);
      for (const partition of partitions) owned?.delete(partition);
      if (owned?.size === 0) this.#owned.delete(topicId);
    }
  }
}

export function newMember(id: string, instanceId: string | null): ConsumerMember {
  return {
    id,
    instanceId,
    rackId: null,
    clientId: '',
    clientHost: '',
    rebalanceTimeoutMs: 0,
    topicNames: [],
    regex: '',
    topicsKey: '',
    assignor: null,
    epoch: JOIN_EPOCH,
    previousEpoch: JOIN_EPOCH,
    target: NO_PARTITIONS,
    assigned: NO_PARTITIONS,
    revoking: NO_PARTITIONS,
    classic: null,
  };
}
