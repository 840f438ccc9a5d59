import {
  endOfDeleted,
  isOfDeletedTopic,
  shardKey,
  startOfEpoch,
  type TailReader,
} from '@robustmq/broker-common/internal/log';
import { isStorageError, type Shard, type Topic } from '@robustmq/core';
import { STORE_WAITS } from '@robustmq/core/internal/broker';
import { hasOtherStores, isRemote, readWithDeadline } from '@robustmq/core/internal/cluster';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { isOpeningHere, sealedEnd } from '@robustmq/core/internal/shard';
import type { Inbox } from './inbox.ts';
import type { LiveFeedOptions } from './live-feed-options.ts';
import type { HistoryStart, StartEpochs } from './subscription.ts';

/** Finds where a subscription starts in each shard, without letting one store delay the shards on the others. */
export class SubscriptionStarts {
  readonly #options: Pick<LiveFeedOptions, 'clock' | 'storage'>;
  /** Tails whose shard did not open in time. Later subscriptions do not wait for it again. */
  readonly #lateTails = new WeakSet<TailReader>();
  /** For the tails whose owner was down before they began. */
  readonly #minOffsets = new WeakMap<TailReader, { offset: number; readonly read: Promise<unknown> }>();
  /** For the tails whose read at `position` was late: where their shard ended for the latest subscription. */
  readonly #lateReads = new WeakMap<TailReader, { readonly position: number; readonly end: number }>();
  /** For the tails of deleted topics. `topic` tells one deletion from the next. */
  readonly #deletedEnds = new WeakMap<
    TailReader,
    { readonly topic: Topic; end: number; readonly read: Promise<void> }
  >();

  constructor(options: Pick<LiveFeedOptions, 'clock' | 'storage'>) {
    this.#options = options;
  }

  /**
   * With several instances, a subscriber does not wait long for a shard that its owner is opening, since its store may
   * hang. Until the shard is open, it commits nothing that the subscriber could miss. Nor does it wait long for a
   * tail to read older records: it starts at {@link unreadEnd} instead.
   */
  caughtUp(tails: readonly TailReader[], transactionMs: number): Promise<unknown> {
    const { clock } = this.#options;
    const unlessLate = (tail: TailReader): Promise<void> =>
      tail.caughtUp(transactionMs, (end, read) => this.#waitForRead(tail, end, read));
    const unlessOpening = async (tail: TailReader): Promise<void> => {
      if (this.#lateTails.has(tail) && (await tail.isOpening())) return;
      this.#lateTails.delete(tail);
      const caughtUp = unlessLate(tail);
      while (!(await settlesWithin(clock, STORE_WAITS.step, caughtUp)) && !tail.stopped) {
        if (!hasOtherStores(this.#options)) return caughtUp;
        if (await Promise.race([caughtUp, tail.isOpening()])) return void this.#lateTails.add(tail);
      }
    };
    return Promise.all(
      tails.map((tail) => {
        if (isOfDeletedTopic(tail.shard)) return this.#noteDeletedEnd(tail);
        if (isOpeningHere(tail.shard) || isRemote(tail.shard))
          // the owner may have seen a deletion first
          return unlessOpening(tail).then(() =>
            isOfDeletedTopic(tail.shard) ? this.#noteDeletedEnd(tail) : this.#noteOwnerDown(tail),
          );
        this.#lateTails.delete(tail);
        return unlessLate(tail);
      }),
    );
  }

  /** Where a new subscription starts, if the tail is late or its topic is deleted, and it has yet to get there. */
  unreadEnd(tail: TailReader): number | undefined {
    const end = Math.max(this.#lateReads.get(tail)?.end ?? 0, this.#deletedEnds.get(tail)?.end ?? 0);
    return end > tail.position ? end : undefined;
  }

  /** The offset at which history begins in each shard, or `undefined` where a store is late. */
  history(tails: readonly TailReader[], from: HistoryStart): Promise<(number | undefined)[]> {
    const unlessLate = async (tail: TailReader): Promise<number | undefined> => {
      if (isOfDeletedTopic(tail.shard)) return undefined;
      if (this.#lateTails.has(tail) || this.unreadEnd(tail) !== undefined) return undefined;
      const found = readWithDeadline(this.#options, tail.shard, startIn(tail.shard, from));
      const start = await found.catch((error: unknown) => {
        if (!(isStorageError(error) && error.retryable && hasOtherStores(this.#options, tail.shard))) throw error;
      });
      return typeof start === 'number' ? start : undefined;
    };
    return Promise.all(tails.map(unlessLate));
  }

  /** Whatever is published from now on has at least the shard's current epoch. */
  startEpochs(tails: readonly TailReader[]): StartEpochs | undefined {
    const epochs = tails
      .filter((tail) => (!tail.hasBegun || this.unreadEnd(tail) !== undefined) && !tail.stopped)
      .map((tail) => {
        const { shard } = tail;
        const end = this.unreadEnd(tail);
        if (end !== undefined) return [shardKey(shard), { epoch: 0, minOffset: end }];
        const { epoch } = this.#options.storage.ownerOf(shard.topic, shard.index);
        const minOffset = this.#minOffsets.get(tail)?.offset ?? 0;
        return [shardKey(shard), minOffset === 0 ? epoch : { epoch, minOffset }];
      });
    return epochs.length === 0 ? undefined : Object.fromEntries(epochs);
  }

  /** The lowest offset that a subscription may receive from a shard that was late. Waits for the store. */
  async resolve(inbox: Inbox, filter: string, tail: TailReader): Promise<number> {
    const { shard } = tail;
    const key = shardKey(shard);
    const history = inbox.lateHistory(filter);
    const start = inbox.startEpochs(filter)?.[key] ?? 0;
    const { epoch, minOffset } = typeof start === 'number' ? { epoch: start, minOffset: 0 } : start;
    const epochStart = Math.max(minOffset, await startOfEpoch(shard, epoch));
    const end = history?.ends[key];
    if (history === undefined || end === undefined) return epochStart;
    // the messages that were published since are due whatever their timestamps are
    const live = Math.max(end, epochStart);
    return inbox.position(tail) >= live ? live : Math.min(live, await startIn(shard, history.from));
  }

  /** @returns false if the read is late. Later subscriptions do not wait for the same read again. */
  async #waitForRead(tail: TailReader, end: number, read: () => Promise<void>): Promise<boolean> {
    const wasLate = this.#lateReads.get(tail)?.position === tail.position;
    if (!wasLate && (await readWithDeadline(this.#options, tail.shard, read())) !== 'late') return true;
    this.#lateReads.set(tail, { position: tail.position, end: Math.max(end, this.unreadEnd(tail) ?? 0) });
    return false;
  }

  /** The tail cannot ask a deleted shard for its end, and by the time that it can, the shard may have new records. */
  #noteDeletedEnd(tail: TailReader): Promise<void> {
    const { topic, index } = tail.shard;
    const earlier = this.#deletedEnds.get(tail);
    if (earlier?.topic === topic) return earlier.read;
    const { clock, storage } = this.#options;
    const { epoch } = storage.ownerOf(topic, index);
    const read = async (): Promise<void> => {
      const found = endOfDeleted(tail.shard).catch(() => undefined);
      const end = (await settlesWithin(clock, STORE_WAITS.step, found)) ? await found : undefined;
      // the epoch has older records too, but loses none
      if (end === undefined) return tail.includeEpoch(epoch);
      known.end = end;
      tail.includeOffset(end);
    };
    const known = { topic, end: 0, read: read() };
    this.#deletedEnds.set(tail, known);
    return known.read;
  }

  /** Takes from Meta what it knows about the end of a shard whose owner cannot be asked. */
  #noteOwnerDown(tail: TailReader): Promise<unknown> | undefined {
    if (tail.hasBegun || tail.stopped) return undefined;
    if (this.#minOffsets.has(tail)) return this.#minOffsets.get(tail)?.read;
    const { clock, storage } = this.#options;
    const { epoch, unavailable } = storage.ownerOf(tail.shard.topic, tail.shard.index);
    if (unavailable?.code !== 'NODE_DOWN') return undefined;
    // a restarted owner may append before the tail tries again
    tail.includeEpoch(epoch + 1);
    const found: Promise<void> = sealedEnd(tail.shard).then(
      (end) => {
        known.offset = end;
      },
      () => {}, // the epoch alone loses no message
    );
    const known = { offset: 0, read: settlesWithin(clock, STORE_WAITS.step, found) };
    this.#minOffsets.set(tail, known);
    return known.read;
  }
}

/** The offset of a shard at which history begins. */
async function startIn(shard: Shard, from: HistoryStart): Promise<number> {
  const { logStart, lastStable } = await shard.offsets();
  if ('offset' in from) return Math.min(Math.max(from.offset, logStart), lastStable);
  return (await shard.offsetForTimestamp(from.timestamp))?.offset ?? lastStable;
}
