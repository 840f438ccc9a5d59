import { isOfDeletedTopic, type TailReader } from '@robustmq/broker-common/internal/log';
import type { OffsetRange } from '@robustmq/broker-common/internal/queue';
import type { Clock, Shard, ShardOffsets } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { type DeliverySink, Inbox, type InboxFeed } from './inbox.ts';
import type { SkippedMessages } from './skipped-messages.ts';
import type { Delivery, Subscription } from './subscription.ts';

/** No event says that a shard on another node has applied an undo, or has given up its removed records. */
const CHECK_INTERVAL_MS = 1000;

export interface ReplaysOptions {
  readonly feed: InboxFeed;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  tailOf(shard: Shard): TailReader | undefined;
}

/**
 * Delivers skipped messages once an undo has brought them back, and forgets those that no undo can. Each range is read
 * by a temporary inbox, so the subscriber keeps its own position, and subscribers share their reads as usual.
 */
export class Replays {
  readonly #options: ReplaysOptions;
  readonly #watched = new Map<Shard, Set<Inbox>>();

  constructor(options: ReplaysOptions) {
    this.#options = options;
  }

  /** Call it when the inbox has skipped offsets of the shard. */
  watch(inbox: Inbox, shard: Shard): void {
    if (this.#watched.get(shard)?.add(inbox) === undefined) void this.#follow(shard, new Set([inbox]));
  }

  async #follow(shard: Shard, inboxes: Set<Inbox>): Promise<void> {
    this.#watched.set(shard, inboxes);
    while (inboxes.size > 0 && !this.#options.signal.aborted) {
      const offsets = isOfDeletedTopic(shard) ? undefined : await shard.offsets().catch(() => undefined);
      for (const inbox of inboxes) if (!this.#check(inbox, shard, offsets)) inboxes.delete(inbox);
      if (inboxes.size > 0) await sleep(this.#options, CHECK_INTERVAL_MS);
    }
    this.#watched.delete(shard);
  }

  /** @returns whether the inbox still has skipped offsets */
  #check(inbox: Inbox, shard: Shard, offsets: ShardOffsets | undefined): boolean {
    const skipped = inbox.skipped.get(shard);
    const tail = this.#options.tailOf(shard);
    if (offsets !== undefined) skipped?.ranges.delete(0, offsets.keptFrom ?? offsets.logStart);
    if (skipped === undefined || skipped.ranges.isEmpty || tail === undefined) {
      skipped?.replay?.stop();
      inbox.skipped.delete(shard);
      return false;
    }
    if (offsets === undefined || skipped.replay !== undefined) return true;
    // a range above the tail is from a log that has lost its last records
    const [range] = skipped.ranges.within(offsets.logStart, tail.position);
    if (range !== undefined) this.#replay(inbox, tail, skipped, range, () => this.#check(inbox, shard, offsets));
    return true;
  }

  #replay(owner: Inbox, tail: TailReader, skipped: SkippedMessages, [from, to]: OffsetRange, next: () => void): void {
    const { sink } = owner;
    let unread = from;
    const passTo = (offset: number): void => {
      skipped.ranges.delete(unread, offset);
      unread = Math.max(unread, offset);
    };
    const replaySink: DeliverySink = {
      clientId: sink.clientId,
      needsAck: sink.needsAck,
      onDropped: sink.onDropped,
      hasRoom: (shard) => sink.hasRoom(shard),
      take: (delivery) => {
        passTo(delivery.offset + 1);
        sink.take(restored(delivery));
      },
    };
    const inbox = new Inbox(replaySink, this.#options.feed);
    const stop = (): void => {
      if (!tail.stopped) passTo(Math.min(inbox.position(tail), to));
      skipped.replay = undefined;
      inbox.close();
    };
    skipped.replay = { stop, pump: () => inbox.pump() };
    const since = new Map<Subscription, number>();
    for (const subscription of owner.subscriptions.values()) {
      inbox.joined(subscription);
      since.set(subscription, skipped.since.get(subscription.filter) ?? 0);
    }
    const ended = (): void => {
      stop();
      // otherwise its records were removed again, and the next check finds out what is left
      if (unread === to) queueMicrotask(next);
    };
    inbox.readRange(tail, from, since, { to, ended });
  }
}

/** It arrives after newer messages, and with the retain flag it would replace them in a bridge's other broker. */
function restored(delivery: Delivery): Delivery {
  return { ...delivery, message: { ...delivery.message, retain: false }, retain: false, isRestored: true };
}
