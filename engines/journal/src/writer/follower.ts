import { type Clock, isStorageError, StorageError } from '@robustmq/core';
import { Backoff, Condition, sleep } from '@robustmq/core/internal/runtime';
import { REPLICA_TIMEOUT_MS } from '../limits.ts';
import { nextOf } from '../replica/batches.ts';
import type { ReplicaPort, Target } from '../replica/port.ts';
import type { Disk } from '../rows.ts';

const FIRST_RETRY_MS = 20;
const MAX_RETRY_MS = 500;

export interface Leader {
  readonly clock: Clock;
  readonly term: number;
  /** The last accepted offset plus one. */
  readonly end: number;
  readonly committed: number;
  /**
   * Whole appends starting at `from`; `undefined` if that data is already acknowledged and must be read with
   * `acknowledged`.
   */
  waiting(from: number): readonly Uint8Array[] | undefined;
  acknowledged(from: number): Promise<readonly Uint8Array[]>;
  /** Called when a follower has advanced. */
  advanced(): void;
  /** Whether the follower's node has been unreachable for a while, as seen by any segment. */
  isLongDown(follower: Follower): boolean;
  /** Called when a follower has not responded for a while. */
  silent(follower: Follower): void;
  /** Called when the writer must stop. */
  ended(error: StorageError): void;
}

/** Replicates to one replica, one request at a time. Each request carries everything appended in the meantime. */
export class Follower {
  readonly disk: Disk;
  /** The replica has synced everything below this offset. */
  end: number;
  /** End offset of the last request. */
  sent: number;
  /** The time since which the replica has been behind without a successful response. */
  behindSince: number | undefined;
  /** The last request failed for lack of a connection, so the replica is not merely slow. */
  isDown = false;
  readonly #port: ReplicaPort;
  readonly #target: Target;
  readonly #leader: Leader;
  #isRunning = false;
  #isStopped = false;
  readonly #changed = new Condition();

  constructor(disk: Disk, port: ReplicaPort, target: Target, leader: Leader) {
    this.disk = disk;
    this.end = leader.end;
    this.sent = leader.end;
    this.#port = port;
    this.#target = target;
    this.#leader = leader;
  }

  /** Starts sending new data. */
  wake(): void {
    if (this.#isRunning || this.#isStopped) return;
    this.#isRunning = true;
    void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
    this.#changed.notifyAll();
  }

  /** Resolves when the replica has everything below `end`, or the follower has stopped. */
  reached(end: number): Promise<void> {
    return this.#changed.until(() => this.end >= end || this.#isStopped);
  }

  /** Asks the replica for its current end offset. @throws the error that the request fails with */
  async fetchEnd(): Promise<number> {
    const { end } = await this.#send([]);
    this.#updateEnd(end);
    return end;
  }

  async #run(): Promise<void> {
    const leader = this.#leader;
    // send all appends of this tick together
    await null;
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    let hasTimedOut = false;
    while (!this.#isStopped && this.end < leader.end) {
      const since = this.behindSince ?? leader.clock.monotonic();
      this.behindSince = since;
      try {
        // The caller may reuse a waiting append's memory once it is acknowledged, so the append must be sent in this
        // same tick.
        const batches = leader.waiting(this.end) ?? (await leader.acknowledged(this.end));
        this.#updateEnd((await this.#send(batches, hasTimedOut)).end);
        hasTimedOut = false;
        this.behindSince = undefined;
        backoff.reset();
        leader.advanced();
      } catch (error) {
        if (this.#isStopped) break;
        const refusal = fencingErrorOf(error, this.#target);
        if (refusal !== undefined) {
          leader.ended(refusal);
          break;
        }
        hasTimedOut = isStorageError(error, 'TIMEOUT');
        this.isDown = isStorageError(error, 'NODE_DOWN');
        if (leader.clock.monotonic() - since >= REPLICA_TIMEOUT_MS || leader.isLongDown(this)) leader.silent(this);
        await sleep(leader, backoff.next());
      }
    }
    this.#isRunning = false;
    this.behindSince = undefined;
  }

  #send(batches: readonly Uint8Array[], hasTimedOut = false): Promise<{ readonly end: number }> {
    const { term, committed } = this.#leader;
    const last = batches.at(-1);
    if (last !== undefined) this.sent = nextOf(last);
    return this.#port.append(this.#target, { term, base: this.end, committed, hasTimedOut }, batches);
  }

  #updateEnd(end: number): void {
    if (end < this.end)
      throw new StorageError('CORRUPT', `the replica had synced up to ${this.end}, but now ends at ${end}`, {
        where: `copy ${this.#target.copy} on node ${this.disk.node}`,
      });
    this.end = Math.min(end, this.#leader.end);
    this.#changed.notifyAll();
  }
}

/** Maps a response to the error that ends the writer, if the segment was taken over or deleted. */
function fencingErrorOf(error: unknown, { copy }: Target): StorageError | undefined {
  if (isStorageError(error, 'FENCED')) return error;
  if (!isStorageError(error, 'SEGMENT_UNKNOWN', 'SEGMENT_SEALED')) return undefined;
  return new StorageError('FENCED', 'The segment was sealed or deleted by another node', {
    where: `copy ${copy}`,
    cause: error,
  });
}
