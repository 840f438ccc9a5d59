import {
  type Clock,
  type Logger,
  type Meta,
  type MetaCommitResult,
  type MetaEntry,
  type MetaMutation,
  type RobustError,
  StorageError,
} from '@robustmq/core';
import { META_LIMITS, type SentMutation, WatchHub } from '@robustmq/core/internal/meta';
import { errorToJson, messageWithHint, sleep } from '@robustmq/core/internal/runtime';
import type { MetaHealth } from '../level-meta.ts';
import type { MemberStatus } from '../raft/member-status.ts';
import { NumberedCommits } from '../raft/numbered-commits.ts';
import { eventsOf } from './change-feed.ts';
import type { Channel } from './channel.ts';
import { type Failover, RETRY_MS } from './failover.ts';

/**
 * Short enough to fail over from a stalled member before missed heartbeats make this node look dead. The timeout grows
 * while all members are slow.
 */
const POLL_TIMEOUT_MS = { first: 1000, most: 4000 };
/** An election takes less than three seconds, unless something is wrong. */
const UNHEALTHY_AFTER_MS = 4000;

export interface RemoteMetaOptions {
  readonly members: Failover;
  /** The session must be started with `BeginSession` before the first commit. */
  readonly session: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when the members or their addresses have changed. */
  moved(addresses: readonly string[]): Promise<void>;
}

/**
 * The Meta port on a node that is not a member. A single poll fetches the changes for all watchers and doubles as a
 * health check of the current member.
 */
export class RemoteMeta implements Meta {
  readonly #options: RemoteMetaOptions;
  readonly #commits: NumberedCommits;
  readonly #hub = new WatchHub(0);
  readonly #following: Promise<void>;
  #revision = 0;
  #status: MemberStatus | undefined;
  /** When a member that has a leader last responded. */
  #servedAt: number;

  constructor(options: RemoteMetaOptions) {
    this.#options = options;
    this.#servedAt = options.clock.monotonic();
    this.#commits = new NumberedCommits(options.session, (mutations) => this.#send(mutations));
    this.#following = this.#follow();
  }

  /** Whether the first poll has returned. Watches start at its revision. */
  get isFollowing(): boolean {
    return this.#revision > 0;
  }

  /** Resolves with the error after which all calls fail. */
  get ended(): Promise<RobustError | undefined> {
    return this.#following.then(() => this.#options.members.ended);
  }

  health(): MetaHealth {
    const { members } = this.#options;
    const failure = members.ended ?? (this.#silentMs < UNHEALTHY_AFTER_MS ? undefined : members.unavailable());
    if (failure === undefined) return { status: 'ok', detail: '' };
    return { status: 'failed', detail: messageWithHint(errorToJson(failure)) };
  }

  /** The status as seen by a member. While none responds, the last known status without a leader. */
  async status(): Promise<MemberStatus> {
    const { members } = this.#options;
    if (this.#status !== undefined && this.#silentMs >= POLL_TIMEOUT_MS.first)
      return withKnownLag({ ...this.#status, role: 'follower', leader: 0, votersUp: 0, silentMs: this.#silentMs });
    return withKnownLag(await members.call('Members', {}));
  }

  async transfer(to = 0): Promise<void> {
    await this.#options.members.call('TransferLeader', { to });
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    return (await this.#options.members.call('Get', { key })).row ?? undefined;
  }

  list({ prefix, after = '', limit = META_LIMITS.page }: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    return this.#options.members.call('List', { prefix, after, limit: Math.min(limit, META_LIMITS.page) });
  }

  commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    return this.#commits.commit(mutation);
  }

  commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    return this.#commits.commitEach(mutations);
  }

  watch(options: Parameters<Meta['watch']>[0]): ReturnType<Meta['watch']> {
    return this.#hub.watch(options);
  }

  async close(): Promise<void> {
    this.#options.members.end(new StorageError('CLOSED', 'Meta is closed'));
    this.#hub.close();
    await this.#following;
  }

  get #silentMs(): number {
    return this.#options.clock.monotonic() - this.#servedAt;
  }

  async #send(mutations: readonly SentMutation[]): Promise<MetaCommitResult[]> {
    const { results } = await this.#options.members.call('Commit', { mutations });
    return results.map((result) => (result.ok ? { ok: true, revision: result.revision } : result));
  }

  async #follow(): Promise<void> {
    const { members, clock, logger } = this.#options;
    while (members.ended === undefined)
      try {
        const status = await members.attempt((channel) => this.#poll(channel));
        if (status === undefined) await sleep({ clock }, RETRY_MS);
        else await this.#updateAddresses(status);
      } catch (error) {
        if (members.ended !== undefined) return;
        logger.error({ err: error }, 'polling Meta for changes failed; retrying');
        await sleep({ clock }, POLL_TIMEOUT_MS.first);
      }
  }

  async #poll(channel: Channel): Promise<MemberStatus> {
    const { first, most } = POLL_TIMEOUT_MS;
    const timeoutMs = Math.round(Math.min(most, Math.max(first, this.#silentMs / 2)));
    const { changes, skippedTo, status } = await channel.call('Watch', { after: this.#revision }, timeoutMs);
    // this member may be partitioned
    if (status.leader === 0) throw new StorageError('META_UNAVAILABLE', 'it has no leader');
    if (skippedTo > this.#revision) this.#hub.skipTo(skippedTo);
    for (const change of changes) this.#hub.publish(change.revision, eventsOf(change));
    this.#revision = Math.max(this.#revision, skippedTo, changes.at(-1)?.revision ?? 0);
    this.#status = status;
    this.#servedAt = this.#options.clock.monotonic();
    return status;
  }

  async #updateAddresses(status: MemberStatus): Promise<void> {
    const { members, moved } = this.#options;
    const addresses = status.members.flatMap(({ address }) => address || []);
    if (addresses.length === 0 || addresses.join() === members.addresses.join()) return;
    members.addresses = addresses;
    await moved(addresses);
  }
}

/** Removes the fields that a follower does not know, which Protobuf decodes as 0 and false. */
function withKnownLag(status: MemberStatus): MemberStatus {
  if (status.role === 'leader') return status;
  return { ...status, members: status.members.map(({ lag, isActive, ...member }) => member) };
}
