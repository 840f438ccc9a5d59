import { isDeepStrictEqual } from 'node:util';
import {
  type Clock,
  isStorageError,
  type Logger,
  type Nodes,
  type NodeTraits,
  type Random,
  type RegisteredNode,
  StorageError,
} from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import type { RetryingMeta } from '@robustmq/core/internal/meta';
import type { Member } from './placement.ts';
import type { ReplicaPort } from './replica/port.ts';
import { RemoteReplica, type RemoteReplicaOptions } from './replica/remote-replica.ts';
import { type Disk, diskCodec, NODE_PREFIX } from './rows.ts';
import type { Space } from './space.ts';

/** How long the member list is cached. Joins and removals are seen within this time. */
const MEMBERS_CACHE_MS = 5000;
/** How long an unresponsive node is tried last. */
const AVOIDED_MS = 10_000;

export interface MembersOptions {
  readonly instance: string;
  readonly self: Disk;
  /** Undefined on a standalone node. */
  readonly nodes: Nodes | undefined;
  readonly meta: RetryingMeta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly traits: NodeTraits;
  readonly replaceAfterMs: number;
  /** Whether the local disk has any copy. */
  hasCopies(): Promise<boolean>;
  isGone(node: number): Promise<boolean>;
  registered(): Promise<readonly (RegisteredNode & Pick<Member, 'isUnconfirmed'>)[]>;
}

/** The nodes that have a disk for this instance, and a `ReplicaPort` for each. */
export class Members {
  readonly self: Disk;
  readonly service: string;
  readonly #options: MembersOptions;
  readonly #closing = new AbortController();
  readonly #ports = new Map<number, ReplicaPort>();
  #roster: readonly Omit<Member, 'presence'>[] = [];
  /** Sequence numbers of Meta reads, so that a slow read cannot overwrite the result of a later one. */
  readonly #reads = { begun: 0, taken: 0 };
  /** Per node, the time since which it has failed every ping in `pingAll`. */
  readonly #missingSince = new Map<number, number>();
  /** Per node, its disk use as of its last ping. */
  readonly #spaces = new Map<number, Space>();
  #hasReplicas = false;
  #lastReadAt = Number.NEGATIVE_INFINITY;
  /** Per node, when it last failed to respond. */
  readonly #unresponsiveAt = new Map<number, number>();
  /** Per node, the time since which every call has failed with NODE_DOWN. */
  readonly #downSince = new Map<number, number>();
  readonly #warnedAt = new Map<number, number>();
  /** Shared by concurrent callers: when a node fails, hundreds of new segments need the member list at once. */
  #refreshing: Promise<readonly Member[]> | undefined;

  constructor(options: MembersOptions) {
    this.#options = options;
    this.self = options.self;
    this.service = `journal.${options.instance}`;
  }

  /** Registers the local replica. */
  serve(replica: ReplicaPort): void {
    this.#ports.set(this.self.node, replica);
  }

  /** Whether segment rows may list this node's disk. A node that has never had the role `journal` is not a member. */
  get hasReplicas(): boolean {
    return this.#hasReplicas;
  }

  /**
   * Publishes this node's disk in Meta, unless the node is only a broker. Those come and go, and leave no row behind.
   * @throws INSTANCE_CHANGED on a standalone node whose disk was replaced
   */
  async join({ isUnverified }: { readonly isUnverified: boolean }): Promise<void> {
    const { meta, nodes, traits, hasCopies } = this.#options;
    const isJournal = nodes === undefined || hasRole(traits, 'journal');
    // A node that has lost the role keeps its row, and remains a replica until other nodes have taken its copies.
    if (!isJournal && (await meta.get(`${NODE_PREFIX}${this.self.node}`)) === undefined) return;
    await this.#putRow(isUnverified);
    this.#hasReplicas ||= isJournal || isUnverified || (await hasCopies());
  }

  async #putRow(isUnverified: boolean): Promise<void> {
    const { meta, nodes, logger, random, traits } = this.#options;
    const row = { ...this.self, ...traits, ...(isUnverified && { isUnverified }) };
    const key = `${NODE_PREFIX}${this.self.node}`;
    for (;;) {
      const found = await meta.get(key);
      const known = found && diskCodec.decode(found.value, key);
      if (isDeepStrictEqual(known, row)) return;
      const isReplaced = known !== undefined && known.storage !== row.storage;
      if (isReplaced && nodes === undefined)
        throw new StorageError('INSTANCE_CHANGED', 'The disk is not the one that has the data', {
          where: `engine instance ${this.#options.instance}`,
          hint: 'Mount the right disk or correct the directory: there is no other node that has a copy',
        });
      if (isReplaced)
        logger.warn(
          { node: this.self.node },
          'the disk was wiped or replaced: its copies will be restored from other nodes',
        );
      const guards = [{ key, revision: found?.revision ?? 0 }];
      if ((await meta.commit({ id: random.uuid(), guards, puts: [{ key, value: diskCodec.encode(row) }] })).ok) return;
    }
  }

  /** Aborts pending calls to other nodes. */
  close(): void {
    this.#closing.abort();
  }

  /** Returns the port for a node's disk. @throws NODE_DOWN if this node is standalone and `node` is a different one */
  of(node: number): ReplicaPort {
    const known = this.#ports.get(node);
    if (known !== undefined) return known;
    const { nodes } = this.#options;
    if (nodes === undefined)
      throw new StorageError('NODE_DOWN', `node ${node} cannot be reached: this node is not in a cluster`, {
        where: this.service,
      });
    const call: RemoteReplicaOptions['call'] = (service, parts, options) =>
      this.#trackReachability(node, nodes.callWithParts(node, service, parts, options));
    const port = new RemoteReplica({ call, service: this.service, signal: this.#closing.signal });
    this.#ports.set(node, port);
    return port;
  }

  /** The members as last read, including this node and unresponsive nodes. */
  get known(): readonly Member[] {
    const { clock, replaceAfterMs } = this.#options;
    return this.#roster.map((member) => {
      const since = this.#missingSince.get(member.node);
      if (since !== undefined)
        return { ...member, presence: clock.monotonic() - since < replaceAfterMs ? 'silent' : 'away' };
      const space = this.#spaces.get(member.node);
      if (space === undefined) return { ...member, presence: 'up' };
      return { ...member, presence: 'up', space, isNearlyFull: space.isNearlyFull };
    });
  }

  /** The members, cached for a few seconds at most. */
  async all(): Promise<readonly Member[]> {
    if (this.#options.clock.monotonic() - this.#lastReadAt < MEMBERS_CACHE_MS) return this.known;
    return await this.recent();
  }

  /** Reads the members, or joins a read that is in progress. */
  async recent(): Promise<readonly Member[]> {
    this.#refreshing ??= this.refresh().finally(() => {
      this.#refreshing = undefined;
    });
    return await this.#refreshing;
  }

  /**
   * Reads the current members. If a segment row referenced a disk before this call and the result lacks that disk, the
   * disk is permanently gone.
   */
  async refresh(): Promise<readonly Member[]> {
    const now = this.#options.clock.monotonic();
    const read = ++this.#reads.begun;
    const roster = await this.#read();
    if (read > this.#reads.taken) {
      this.#reads.taken = read;
      this.#roster = roster;
      this.#lastReadAt = now;
    }
    return this.known;
  }

  /** Pings every member. */
  async pingAll(): Promise<readonly Member[]> {
    const ping = async ({ node, storage, hasBadDisk }: Member): Promise<void> => {
      const port = this.of(node);
      const response = await port
        .hello()
        .catch(() => port.hello())
        .catch(() => undefined);
      if (response !== undefined) this.#setSpace(node, response.space);
      if (response?.storage === storage && hasBadDisk !== true) this.#missingSince.delete(node);
      else {
        this.avoid(node);
        this.#missingSince.set(node, this.#missingSince.get(node) ?? this.#options.clock.monotonic());
      }
    };
    await Promise.all((await this.refresh()).map(ping));
    this.#forgetNonMembers();
    return this.known;
  }

  /** Each member's disk use as of its last answered ping. */
  get spaces(): ReadonlyMap<number, Space> {
    return this.#spaces;
  }

  /** Asks a node for its current disk use. */
  async spaceOf(node: number): Promise<Space | undefined> {
    const { space } = await this.of(node).hello();
    this.#setSpace(node, space);
    return space;
  }

  /** Records that the node did not respond. */
  avoid(node: number): void {
    this.#unresponsiveAt.set(node, this.#options.clock.monotonic());
    this.#lastReadAt = Number.NEGATIVE_INFINITY;
  }

  isAvoided(node: number): boolean {
    if (this.#roster.some((member) => member.node === node && member.isCutOff === true)) return true;
    return this.#options.clock.monotonic() - (this.#unresponsiveAt.get(node) ?? Number.NEGATIVE_INFINITY) < AVOIDED_MS;
  }

  /** True at most once a minute for a node, because thousands of segments can lose it together. */
  isWarningDue(node: number): boolean {
    const now = this.#options.clock.monotonic();
    if (now - (this.#warnedAt.get(node) ?? Number.NEGATIVE_INFINITY) < 60_000) return false;
    this.#warnedAt.set(node, now);
    return true;
  }

  /** How long the node has failed every ping. */
  missingMs(node: number): number {
    const now = this.#options.clock.monotonic();
    return now - (this.#missingSince.get(node) ?? now);
  }

  /** How long all calls to the node, for any segment, have failed with NODE_DOWN. */
  downMs(node: number): number {
    const now = this.#options.clock.monotonic();
    return now - (this.#downSince.get(node) ?? now);
  }

  #setSpace(node: number, space: Space | undefined): void {
    if (space === undefined) this.#spaces.delete(node);
    else this.#spaces.set(node, space);
  }

  /** Drops what is known about removed nodes, and about brokers that this node has fetched a segment from. */
  #forgetNonMembers(): void {
    const kept = new Set([this.self.node, ...this.#roster.map(({ node }) => node)]);
    for (const byNode of [
      this.#ports,
      this.#missingSince,
      this.#unresponsiveAt,
      this.#downSince,
      this.#warnedAt,
      this.#spaces,
    ])
      for (const node of byNode.keys()) if (!kept.has(node)) byNode.delete(node);
  }

  #trackReachability<Result>(node: number, call: Promise<Result>): Promise<Result> {
    const reached = (): void => void this.#downSince.delete(node);
    call.then(reached, (error: unknown) => {
      if (!isStorageError(error, 'NODE_DOWN')) reached();
      else if (!this.#downSince.has(node)) this.#downSince.set(node, this.#options.clock.monotonic());
    });
    return call;
  }

  async #read(): Promise<Omit<Member, 'presence'>[]> {
    const { meta, nodes, random, isGone, registered } = this.#options;
    if (nodes === undefined) return [{ ...this.self, isJournal: true, isDraining: false }];
    const states = new Map((await meta.retry(registered)).map((state) => [state.id, state]));
    const roster: Omit<Member, 'presence'>[] = [];
    for await (const { key, value, revision } of meta.rows(NODE_PREFIX)) {
      const row = diskCodec.decode(value, key);
      const state = states.get(row.node);
      if (state === undefined && row.node !== this.self.node && (await meta.retry(() => isGone(row.node)))) {
        await meta.commit({ id: random.uuid(), guards: [{ key, revision }], deletes: [key] });
        continue;
      }
      roster.push({
        ...row,
        isJournal: hasRole(row, 'journal'),
        isDraining: state?.isDraining === true,
        ...(state?.isUnconfirmed === true && { isUnconfirmed: true }),
        hasBadDisk: state?.impairment === 'disk',
        isCutOff: state?.isUp === false || state?.impairment === 'network',
      });
    }
    return roster;
  }
}
