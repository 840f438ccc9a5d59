import { type Clock, type Counter, type Logger, type SegmentId, StorageError } from '@robustmq/core';
import { gather } from '../gather.ts';
import { GRACE_MS, NO_QUORUM_TIMEOUT_MS, REPLICA_TIMEOUT_MS, REQUIRED_REPLICA_TIMEOUT_MS } from '../limits.ts';
import type { Members } from '../members.ts';
import { maxReplicas } from '../placement.ts';
import { type Disk, isSameDisk, type SegmentRow } from '../rows.ts';
import type { SegmentRows } from '../segment-rows.ts';
import { Follower, type Leader } from './follower.ts';

export interface EnsembleOptions {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly revision: number;
  readonly members: Members;
  readonly rows: SegmentRows;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly leftOut: Counter;
  /** See {@link Leader.waiting} and {@link Leader.acknowledged}. */
  readonly source: Pick<Leader, 'waiting' | 'acknowledged'>;
  /** Called when the committed offset may have advanced. */
  advanced(): void;
  ended(error: StorageError): void;
}

/** Tracks the replicas of an open segment and the offset up to which it can be acknowledged. */
export class Ensemble implements Leader {
  readonly clock: Clock;
  /** End offset of the accepted appends. `localEnd`, below, is how far the local disk has synced them. */
  end: number;
  localEnd: number;
  committed: number;
  readonly #options: EnsembleOptions;
  #row: SegmentRow;
  #revision: number;
  #followers: readonly Follower[];
  /** The follower being removed. It no longer counts towards acknowledgements. */
  #leaving: Follower | undefined;
  /** Serializes changes to the row. */
  #lastChange: Promise<unknown> = Promise.resolve();
  #isStopped = false;
  /** Enough followers have everything below this offset to form a `quorum` with the local replica. */
  #followersEnd: number;
  /** The replica on this node, if there is one. */
  readonly #localDisks: readonly Disk[];
  /** Number of followers needed for a quorum. */
  readonly #followersNeeded: number;

  constructor(options: EnsembleOptions) {
    const { row, members } = options;
    this.#options = options;
    this.clock = options.clock;
    this.#row = row;
    this.#revision = options.revision;
    this.end = row.base;
    this.localEnd = row.base;
    this.committed = row.base;
    this.#followers = row.replicas
      .filter((disk) => !isSameDisk(disk, members.self))
      .map((disk) => {
        const target = { copy: row.copy, storage: disk.storage };
        return new Follower(disk, members.of(disk.node), target, this);
      });
    this.#localDisks = row.replicas.filter((disk) => isSameDisk(disk, members.self));
    this.#followersNeeded = row.quorum - this.#localDisks.length;
    this.#followersEnd = row.base;
    this.#updateFollowersEnd();
  }

  get row(): SegmentRow {
    return this.#row;
  }

  get term(): number {
    return this.#row.term;
  }

  /** Everything below this offset has been sent to every replica. */
  get sent(): number {
    return this.#followers.reduce((least, { sent }) => Math.min(least, sent), this.end);
  }

  waiting(from: number): readonly Uint8Array[] | undefined {
    return this.#options.source.waiting(from);
  }

  acknowledged(from: number): Promise<readonly Uint8Array[]> {
    return this.#options.source.acknowledged(from);
  }

  advanced(): void {
    this.#updateFollowersEnd();
    this.#options.advanced();
  }

  ended(error: StorageError): void {
    this.#options.ended(error);
  }

  /** Tells the followers that there is new data. */
  wake(): void {
    for (const follower of this.#followers) follower.wake();
  }

  stop(): void {
    this.#isStopped = true;
    for (const follower of this.#followers) follower.stop();
  }

  /**
   * The offset that can be acknowledged because `quorum` replicas have it. A local replica must always be among them,
   * since reads use it.
   */
  committableOffset(): number {
    return Math.min(this.localEnd, this.#followersEnd);
  }

  /** The other nodes that have synced everything below `end`. */
  disksSyncedTo(end: number): Disk[] {
    return this.#followers.filter((follower) => follower.end >= end).map(({ disk }) => disk);
  }

  #updateFollowersEnd(): void {
    const ends = this.#followers.flatMap((follower) => (follower === this.#leaving ? [] : [follower.end]));
    this.#followersEnd = reachedBy(ends, this.#followersNeeded);
  }

  isLongDown({ isDown, disk }: Follower): boolean {
    return isDown && this.#options.members.downMs(disk.node) >= REPLICA_TIMEOUT_MS;
  }

  silent(follower: Follower): void {
    this.#options.members.avoid(follower.disk.node);
    if (this.#isStopped || this.#leaving !== undefined) return;
    void this.#removeFollower(follower);
  }

  /** Removes an unresponsive replica, even while nothing is being written. */
  async leaveOut(node: number): Promise<void> {
    const follower = this.#followers.find(({ disk }) => disk.node === node);
    if (follower !== undefined && !this.#isStopped && this.#leaving === undefined) await this.#removeFollower(follower);
  }

  /** Whether the replica on another node still has everything it acknowledged, and accepts appends. */
  async isIntact(node: number): Promise<boolean> {
    const follower = this.#followers.find(({ disk }) => disk.node === node);
    return await (follower?.fetchEnd() ?? Promise.resolve()).then(
      () => true,
      () => false,
    );
  }

  /** Seals the row at the acknowledged end offset, listing the replicas that have a complete copy. @returns the row */
  seal(): Promise<SegmentRow> {
    return this.#serializeChange(async () => {
      // give replicas that have almost caught up a moment to finish
      const late = this.#followers.map((follower) => follower.reached(this.end));
      await gather(this.clock, late, { enough: 0, graceMs: GRACE_MS });
      const complete: Disk[] = [...this.#localDisks, ...this.disksSyncedTo(this.end)];
      return await this.#put({ ...this.#row, state: 'SEALED', end: this.end, replicas: complete });
    });
  }

  /** `value` is the encoded checkpoint row. */
  checkpoint(value: Uint8Array): Promise<void> {
    const { id, rows } = this.#options;
    return this.#serializeChange(async () => {
      if (!(await rows.putCheckpoint({ id, row: this.#row, revision: this.#revision }, value))) throw fencedError(id);
    });
  }

  async #removeFollower(follower: Follower): Promise<void> {
    const { id, members, logger, leftOut } = this.#options;
    const others = this.#followers.filter((other) => other !== follower);
    if (others.length < this.#followersNeeded) {
      // the next segment can avoid the dead node if there is a disk that this segment does not use
      const remaining = this.#options.members.known.filter(({ node }) => node !== follower.disk.node);
      const hasSpare = maxReplicas(remaining) >= this.#row.replicas.length;
      // If the node has been down for long, another segment has already waited out the timeout for it, so fail at once.
      if (hasSpare && follower.behindSince !== undefined && this.isLongDown(follower))
        this.#failWithTimeout(follower, REPLICA_TIMEOUT_MS);
      else
        this.#failIfBehindFor(follower, follower.isDown && hasSpare ? REPLICA_TIMEOUT_MS : REQUIRED_REPLICA_TIMEOUT_MS);
      return;
    }
    this.#leaving = follower;
    this.#updateFollowersEnd();
    try {
      await this.#serializeChange(async () => {
        // Once the row lists fewer replicas, recovery needs fewer responses, so first confirm that enough of the others
        // have all acknowledged data.
        const { committed } = this;
        const results = await Promise.allSettled(others.map((other) => other.fetchEnd()));
        const ends = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
        if (reachedBy(ends, this.#followersNeeded) < committed) {
          this.#failIfBehindFor(follower, NO_QUORUM_TIMEOUT_MS);
          return;
        }
        const replicas = this.#row.replicas.filter((disk) => disk !== follower.disk);
        await this.#put({ ...this.#row, replicas });
        follower.stop();
        this.#followers = others;
        leftOut.value++;
        logger[members.isWarningDue(follower.disk.node) ? 'warn' : 'debug'](
          { segment: id, node: follower.disk.node },
          'a replica is unresponsive: its segment continues without it',
        );
      });
    } catch (error) {
      this.ended(asStorageError(error, id));
    } finally {
      this.#leaving = undefined;
      this.advanced();
    }
  }

  /**
   * Fails the writer if the follower has been behind for `afterMs`, since too few replicas are left to acknowledge
   * anything. Recovery may find more replicas, or reports what is missing.
   */
  #failIfBehindFor(follower: Follower, afterMs: number): void {
    const { behindSince: lackingSince } = follower;
    if (lackingSince !== undefined && this.clock.monotonic() - lackingSince >= afterMs)
      this.#failWithTimeout(follower, afterMs);
  }

  #failWithTimeout({ disk }: Follower, afterMs: number): void {
    this.ended(
      new StorageError('TIMEOUT', `Too few replicas answer: node ${disk.node} has not responded for ${afterMs} ms`, {
        where: `segment ${this.#options.id}`,
        hint: 'Start the node again, or check the network between the nodes',
      }),
    );
  }

  #serializeChange<T>(run: () => Promise<T>): Promise<T> {
    const change = this.#lastChange.then(run);
    this.#lastChange = change.catch(() => {});
    return change;
  }

  async #put(row: SegmentRow): Promise<SegmentRow> {
    const { id, rows } = this.#options;
    const revision = await rows.put(id, row, this.#revision);
    if (revision === undefined) throw fencedError(id);
    this.#row = row;
    this.#revision = revision;
    return row;
  }
}

/** The highest offset that at least `count` of `ends` have reached. */
function reachedBy(ends: readonly number[], count: number): number {
  return count === 0 ? Number.POSITIVE_INFINITY : (ends.toSorted((a, b) => b - a)[count - 1] ?? -1);
}

function fencedError(id: SegmentId): StorageError {
  return new StorageError('FENCED', 'Another owner has taken the segment over', { where: `segment ${id}` });
}

function asStorageError(error: unknown, id: SegmentId): StorageError {
  if (error instanceof StorageError) return error;
  return new StorageError('WRITER_FAILED', String(error), { where: `segment ${id}`, cause: error });
}
