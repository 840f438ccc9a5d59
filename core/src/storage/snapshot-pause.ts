/**
 * The work that a node pauses while a snapshot is taken. Every pause times out, because the node that requested it may
 * have died.
 */

import type { HeadRow, SegmentRow } from '../chain/chain.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { deletionTime } from '../runtime/deletion-clock.ts';
import type { Clock, Timer } from '../runtime/world.ts';
import type { ChainView } from '../shard/chain-view.ts';
import type { Pause } from '../shard/features.ts';
import type { Pins } from '../shard/pins.ts';

/** How long retention and compaction stay paused after the last request. */
export const PAUSE_LEASE_MS = 15_000;
/** The longest time that an append to an internal topic is held back. */
export const MAX_HOLD_MS = 2000;
const POLL_MS = 50;

/** Sent to every node by the node that takes the snapshot identified by `holder`. */
export type PauseRequest = {
  readonly holder: string;
  /** @internal For a scheduled snapshot: the length of its pause. It does not exclude other snapshots. */
  readonly briefMs?: number;
} & (
  | /** Pauses retention. With `compaction`, also pauses everything that rewrites segments of compacted topics. */
  { readonly type: 'pause'; readonly compaction: boolean }
  | { readonly type: 'resume' }
  /** Holds back appends to internal topics. */
  | { readonly type: 'hold' }
  | { readonly type: 'release' }
  | { readonly type: 'ends'; readonly internalOnly: boolean }
);

export interface PauseResponse {
  /** Another snapshot is being taken: nothing was done. */
  readonly isBusy?: true;
  /** The ends of the node's open shards, all read at the same instant. */
  readonly ends?: readonly ShardEnd[];
}

export interface ShardEnd {
  readonly topicId: string;
  readonly shard: number;
  readonly logStart: number;
  readonly end: number;
  readonly epoch: number;
  /** @internal The first offset of the oldest open transaction, if any. */
  readonly openFrom?: number | undefined;
  /** @internal See `HeadRow.peak`. */
  readonly peak?: number | undefined;
  /** @internal Changes when a segment is sealed, replaced or listed. */
  readonly chain?: string;
  /** @internal */
  readonly trims?: HeadRow['trims'];
  /** @internal */
  readonly cutAt?: HeadRow['cutAt'];
}

type PausedShard = ChainView & { readonly epoch: number; readonly recorder: Pick<HeadRow, 'peak'> };

export class SnapshotPause implements Pause {
  readonly #clock: Clock;
  #lease: { readonly holder: string; readonly until: number; readonly compaction: boolean } | undefined;
  #briefUntil = Number.NEGATIVE_INFINITY;
  #hold: { readonly timer: Timer; readonly appends: (() => void)[] } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isRetentionPaused(): boolean {
    return this.isBrieflyPaused || this.#isLeased;
  }

  get isBrieflyPaused(): boolean {
    return this.#clock.monotonic() < this.#briefUntil;
  }

  get #isLeased(): boolean {
    return this.#lease !== undefined && this.#clock.monotonic() < this.#lease.until;
  }

  /** `clock` is the cluster's. */
  register({ inShards }: Pins, clock: Clock): void {
    const pin = { waitsFor: 'a snapshot that is being taken' };
    inShards.set('paused retention', { against: ['expire'], of: () => this.isRetentionPaused && pin });
    // compaction could drop a record of the snapshot in favour of a newer one that is not in it
    const isCompactionPaused = (): boolean => this.isBrieflyPaused || (this.#isLeased && !!this.#lease?.compaction);
    inShards.set('paused compaction', {
      against: ['rewrite'],
      of: ({ topic }) => topic.settings.cleanup !== 'delete' && isCompactionPaused() && pin,
    });
    // a shortage of space must not shorten the grace period of what the snapshot may be reading
    const keeps = ({ kept, deleteAfter = 0 }: SegmentRow): boolean => !kept && deleteAfter > deletionTime(clock);
    inShards.set('paused deletion', { against: ['delete'], of: () => this.isRetentionPaused && { ...pin, keeps } });
  }

  async briefPauseEnded(signal: AbortSignal): Promise<void> {
    while (this.isBrieflyPaused && !signal.aborted) await sleep({ clock: this.#clock, signal }, POLL_MS);
  }

  whenReleased<T>(append: () => Promise<T>): Promise<T> {
    const hold = this.#hold;
    if (hold === undefined) return append();
    return new Promise((resolve) => hold.appends.push(() => resolve((async () => append())())));
  }

  /** Handles a pause request on this node. `owned` returns the node's open shards. */
  answer(request: PauseRequest, owned: () => readonly PausedShard[]): PauseResponse {
    const { holder, briefMs } = request;
    if (briefMs === undefined && this.#isLeased && this.#lease?.holder !== holder) return { isBusy: true };
    switch (request.type) {
      case 'pause':
        if (briefMs !== undefined) this.#briefUntil = this.#clock.monotonic() + briefMs;
        else this.#lease = { holder, until: this.#clock.monotonic() + PAUSE_LEASE_MS, compaction: request.compaction };
        return {};
      case 'resume':
        if (briefMs !== undefined) this.#briefUntil = Number.NEGATIVE_INFINITY;
        else this.#lease = undefined;
        this.release();
        return {};
      case 'hold':
        this.#hold ??= { timer: this.#clock.timer(MAX_HOLD_MS, () => this.release()), appends: [] };
        return {};
      case 'release':
        this.release();
        return {};
      case 'ends':
        return { ends: owned().flatMap((log) => (log.topic.internal || !request.internalOnly ? endOf(log) : [])) };
    }
  }

  release(): void {
    const hold = this.#hold;
    this.#hold = undefined;
    hold?.timer.cancel();
    for (const append of hold?.appends ?? []) append();
  }
}

function endOf(log: PausedShard): ShardEnd {
  const { topic, index, logStart, committed, lastStable, epoch, rows, deleting, store, recorder } = log;
  const seqs = rows.reduce((sum, { seq, state }) => (state === 'LOST' ? sum : sum + seq), 0);
  const unlisted = deleting.filter(({ movedTo }) => movedTo !== undefined).length;
  const chain = `${rows.length} ${seqs} ${unlisted} ${topic.settings.engine} ${topic.settings.archive.to}`;
  return {
    topicId: topic.id,
    shard: index,
    logStart,
    end: committed,
    epoch,
    chain,
    ...(recorder.peak !== undefined && { peak: recorder.peak }),
    ...(store.head.trims && { trims: store.head.trims }),
    ...(store.head.cutAt !== undefined && { cutAt: store.head.cutAt }),
    ...(lastStable < committed && { openFrom: lastStable }),
  };
}
