import type { Clock, Shard } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { GroupProgressStore } from './group-progress.ts';
import type { LiveFeed } from './live-feed.ts';
import { ProgressSaver } from './progress-saver.ts';
import { type GiveBack, type GroupMember, type ShardOffset, SharedGroup } from './shared-group.ts';
import type { Subscription } from './subscription.ts';

const RETRY_MS = 1000;

/** The shared subscriptions of a node, by group and filter. */
export class SharedGroups {
  /** In a cluster: makes other nodes hand over a group that starts here. Never rejects. */
  takeOver: ((id: string) => Promise<void>) | undefined;
  readonly #store: GroupProgressStore | undefined;
  readonly #saver: ProgressSaver | undefined;
  readonly #takeovers = new WeakMap<SharedGroup, Promise<void> | undefined>();
  readonly #feed: LiveFeed;
  readonly #clock: Clock;
  readonly #queues: GiveBack | undefined;
  readonly #groups = new Map<string, SharedGroup>();
  /** Groups whose members are all offline. */
  readonly #empty = new Set<string>();

  /** `queues` counts failed deliveries, and writes dead letters. */
  constructor(feed: LiveFeed, clock: Clock, queues?: GiveBack, store?: GroupProgressStore) {
    this.#store = store;
    this.#saver = store && new ProgressSaver(this.#groups, store, clock);
    this.#queues = queues;
    this.#feed = feed;
    this.#clock = clock;
  }

  /**
   * Resolves when the subscription is active. `name` is the group's name. `positions` are its last known positions, for
   * a returning member whose group may no longer exist.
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
    // a member without positions is a new subscription, which must not inherit the backlog kept for an earlier session
    // of the same client
    if (clientId !== undefined && positions === undefined) this.#groups.get(id)?.forget(clientId);
    this.#removeEmptyGroups();
    this.#empty.delete(id);
    let group = this.#groups.get(id);
    if (group === undefined) {
      group = new SharedGroup(this.#feed, id, this.#queues);
      this.#groups.set(id, group);
      this.#saver?.start();
      this.#takeovers.set(group, this.takeOver?.(id));
    }
    if (clientId !== undefined) group.forget(clientId);
    group.join(member, subscription);
    // subscribe with the widest options; each member's own options are applied on delivery
    const all: Subscription = { ...subscription, qos: 2, retainAsPublished: true, noLocal: false };
    if (typeof positions === 'object') group.restored ??= this.#restore(group, positions);
    group.started ??=
      positions === undefined
        ? this.#feed.subscribe(group.inbox, all).then(group.beganAtEnd.bind(group))
        : group.resume(all, typeof positions === 'function' ? positions : (shard) => positions.get(shard));
    await group.started;
    if (typeof positions === 'object') {
      await group.restored;
      group.addBacklog(positions, subscription.startEpochs);
    }
    return group;
  }

  /**
   * A group ends when its last member leaves, or `awayMs` later if that member may return. A member that returns in
   * time resumes at the group's position.
   */
  leave(name: string, filter: string, member: GroupMember, unacknowledged: readonly ShardOffset[], awayMs = 0): void {
    const id = groupId(name, filter);
    const group = this.#groups.get(id);
    if (group === undefined) return;
    group.leave(member, unacknowledged);
    if (awayMs > 0) group.expect(member.clientId ?? '', this.#clock.monotonic() + awayMs);
    if (group.size === 0) this.#empty.add(id);
    this.#removeEmptyGroups();
  }

  /**
   * The session of an offline member has ended. If it was the last member, the group ends and its backlog is dropped.
   */
  forget(name: string, filter: string, clientId: string): void {
    this.#groups.get(groupId(name, filter))?.forget(clientId);
    this.#removeEmptyGroups();
  }

  has(id: string): boolean {
    return this.#groups.has(id);
  }

  /** Stops a group that continues elsewhere or later, and stores its progress. See {@link SharedGroup.end}. */
  async handOver(id: string, holders?: ReadonlyMap<string, readonly ShardOffset[]>): Promise<void> {
    const group = this.#groups.get(id);
    if (group !== undefined) this.#end(group, group.until - this.#clock.monotonic(), holders);
    await this.#store?.flush(id);
  }

  /** Hands over all groups. Call this after the members on this node have left. */
  async close(): Promise<void> {
    this.#saver?.close();
    this.#removeEmptyGroups();
    for (const group of this.#groups.values()) this.#end(group, group.until - this.#clock.monotonic());
    await this.#store?.flush();
  }

  async #restore(group: SharedGroup, positions: ReadonlyMap<Shard, number>): Promise<void> {
    await this.#takeovers.get(group);
    const progress = await this.#store?.load(group.id);
    if (progress !== undefined) group.restore(progress, positions, this.#clock);
    else if (this.#store !== undefined) void this.#restoreLater(this.#store, group, positions);
  }

  /** The group has no stored progress, or Meta did not answer in time. */
  async #restoreLater(
    store: GroupProgressStore,
    group: SharedGroup,
    positions: ReadonlyMap<Shard, number>,
  ): Promise<void> {
    group.isProgressUnknown = true;
    while (!group.inbox.closed) {
      const read = await store.read(group.id).then(
        (progress) => ({ progress }),
        () => undefined,
      );
      if (read !== undefined) {
        if (read.progress !== undefined) group.restore(read.progress, positions, this.#clock);
        group.isProgressUnknown = false;
        group.pump();
        return;
      }
      await sleep({ clock: this.#clock }, RETRY_MS);
    }
  }

  #end(group: SharedGroup, keepMs?: number, holders?: ReadonlyMap<string, readonly ShardOffset[]>): void {
    this.#empty.delete(group.id);
    this.#groups.delete(group.id);
    const progress = group.end(holders);
    if (keepMs !== undefined || progress.consumed.length > 0) void this.#store?.save(group.id, progress, keepMs);
  }

  #removeEmptyGroups(): void {
    const now = this.#clock.monotonic();
    for (const id of this.#empty) {
      const group = this.#groups.get(id);
      // its progress still matters if a member that left before a restart returns
      if (group !== undefined && group.until <= now) this.#end(group);
    }
  }
}

export function groupId(name: string, filter: string): string {
  return `${name}/${filter}`;
}
