import type { TailReader } from '@robustmq/broker-common/internal/log';
import { type Message, SubscriptionTrie } from '@robustmq/broker-common/internal/mqtt';
import type { Clock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { CatchUpCursor, CursorLimit } from './catch-up-cursor.ts';
import type { FeedRecord } from './feed-reader.ts';
import type { Inbox } from './inbox.ts';
import { type LookUp, type NextMatch, ScanHints } from './scan-hints.ts';
import { type ReaderKind, ScanScheduler } from './scan-scheduler.ts';
import { Match, NO_FIELDS, type Subscription, subscriptionWants } from './subscription.ts';

export interface ScanRead {
  readonly records: readonly FeedRecord[];
  readonly next: number;
  /** The read began below the log start, which is `next`. */
  readonly isRemoved?: true;
}

export interface SharedScanOptions {
  readonly clock: Clock;
  /** QoS 0 messages older than this are dropped. */
  readonly maxLagMs: number;
  readonly lookUp: LookUp;
  /** Of a `batch`, decodes one record. Resolves to `undefined` if the shard cannot be read now. Never rejects. */
  read(from: number, amount: 'batch' | 'piece' | 'much', pace: Pace): Promise<ScanRead | undefined>;
  dropped(): void;
  failed(inbox: Inbox, error: unknown): void;
}

/** Subscribers that share readers. */
interface Lane {
  /** Those that have capacity and are not attached to a reader. */
  readonly waiting: Map<Inbox, CatchUpCursor>;
  readonly readers: Set<Reader>;
  readonly scheduler: ScanScheduler;
}

/** One pass through the log, and the subscribers attached to it. */
interface Reader {
  readonly lane: Lane;
  position: number;
  readonly attached: Set<Inbox>;
  /** Subscribers that detached because their queue filled up while the current records were delivered. */
  readonly detached: Set<Inbox>;
  /** Started for a connected subscriber that just fell behind. */
  readonly isForLive: boolean;
  /** Offsets below this existed when the reader started. */
  readonly newFrom: number;
}

/** Records delivered without yielding. */
const RECORDS_PER_PIECE = 8;
/**
 * How long delivery may block the event loop. Writing the messages and handling their acknowledgements takes several
 * times as long.
 */
const TIME_SLICE_MS = 0.25;
const MAX_TIME_SLICE_MS = 2;
/** The time slice for records that arrived after the reader started, where it has to outpace the producers. */
const LIVE_TIME_SLICE_MS = 5;
/** A backlog of this many records counts as long. */
const LONG_BACKLOG = 16_384;
/** A returning subscriber reads a shorter backlog without a lookup. */
const SHORT_BACKLOG = 64;
/** More subscribers than this share one pass in larger pieces, unless their messages are sparse. */
const MANY_SUBSCRIBERS = 256;
/** How long records are kept for subscribers with full queues while others wait for the next records. */
const GRACE_MS = 10;
/** How long records are kept for subscribers with full queues when no other subscriber is waiting. */
const LONE_GRACE_MS = 5000;

/**
 * Reads a shard's log for the subscribers behind its tail, sharing each read among as many as possible. A reader runs
 * from the lowest cursor to the tail, and attaches each subscriber whose cursor it reaches. A subscriber with a full
 * queue detaches, and is attached again when it has capacity.
 */
export class SharedScan {
  readonly #tail: TailReader;
  readonly #options: SharedScanOptions;
  readonly #cursors = new Map<Inbox, CatchUpCursor>();
  readonly #limits = new Map<Inbox, CursorLimit>();
  /** Returning subscribers with little to read have their own lane, so that no long backlog delays them. */
  readonly #quick: Lane;
  readonly #slow: Lane;
  readonly #laneOf = new WeakMap<CatchUpCursor, Lane>();
  /** Returning subscribers that get no reader until the name index has answered. */
  readonly #lookingUp = new Set<CatchUpCursor>();
  readonly #hints: ScanHints;
  readonly #trie = new SubscriptionTrie<Inbox, Subscription>();
  /** Reused from message to message. */
  readonly #matches = new Map<Inbox, Match>();
  /** Wakes the readers that are waiting for a subscriber to have capacity. */
  readonly #wake = new Set<() => void>();

  constructor(tail: TailReader, options: SharedScanOptions) {
    this.#tail = tail;
    this.#options = options;
    this.#hints = new ScanHints(tail, options.lookUp);
    this.#quick = this.#newLane();
    this.#slow = this.#newLane();
  }

  join(inbox: Inbox, behind: CatchUpCursor): void {
    this.#cursors.set(inbox, behind);
    if (behind.limit !== undefined) this.#limits.set(inbox, behind.limit);
    for (const subscription of inbox.subscriptions.values()) this.subscribed(inbox, subscription);
    if (behind.full || behind.ahead) return;
    const lookup = behind.isLive ? undefined : this.#fetchHint(inbox);
    if (lookup === undefined) this.#wait(inbox, behind);
    else void this.#waitAfter(lookup, inbox, behind);
  }

  leave(inbox: Inbox): void {
    if (!this.#cursors.delete(inbox)) return;
    this.#limits.delete(inbox);
    this.#hints.forget(inbox);
    for (const { waiting, readers } of [this.#quick, this.#slow]) {
      waiting.delete(inbox);
      for (const { attached, detached } of readers) {
        attached.delete(inbox);
        detached.delete(inbox);
      }
    }
    for (const filter of inbox.subscriptions.keys()) this.unsubscribed(inbox, filter);
  }

  subscribed(inbox: Inbox, subscription: Subscription): void {
    this.#hints.subscribed(inbox, subscription.filter);
    if (this.#cursors.has(inbox)) this.#trie.set(subscription.filter, inbox, subscription);
  }

  unsubscribed(inbox: Inbox, filter: string): void {
    this.#hints.unsubscribed(inbox, filter);
    this.#trie.delete(filter, inbox);
  }

  /** Called when a subscriber whose queue was full has capacity again. */
  hasRoom(inbox: Inbox): void {
    const behind = this.#cursors.get(inbox);
    if (behind === undefined || this.#lookingUp.has(behind)) return;
    behind.full = false;
    for (const wake of this.#wake) wake();
    this.#wait(inbox, behind);
  }

  tailBegan(): void {
    for (const inbox of [...this.#cursors.keys()]) inbox.tailBegan(this.#tail);
  }

  /** Called when the tail stops. */
  close(): void {
    this.#quick.scheduler.close();
    this.#slow.scheduler.close();
    for (const wake of this.#wake) wake();
    for (const inbox of this.#cursors.keys()) inbox.backlogEnded();
  }

  #newLane(): Lane {
    const waiting = new Map<Inbox, CatchUpCursor>();
    const readers = new Set<Reader>();
    const scheduler = new ScanScheduler({
      clock: this.#options.clock,
      readers,
      waiting,
      isLong: (from) => this.#isLong(lane, from),
      start: (from, kind) => void this.#run(lane, from, kind),
    });
    const lane: Lane = { waiting, readers, scheduler };
    return lane;
  }

  #wait(inbox: Inbox, behind: CatchUpCursor): void {
    const before = this.#laneOf.get(behind);
    const isShort = this.#tail.position - this.#hints.knownTo(inbox, behind.cursor) < LONG_BACKLOG;
    const lane = isShort && !behind.isLive && before !== this.#slow ? this.#quick : this.#slow;
    if (lane !== before) {
      this.#laneOf.set(behind, lane);
      lane.scheduler.subscriberJoined(behind);
      for (const { detached } of before?.readers ?? []) detached.delete(inbox);
    }
    lane.waiting.set(inbox, behind);
    lane.scheduler.subscriberWaiting(behind);
  }

  async #waitAfter(lookup: Promise<void>, inbox: Inbox, behind: CatchUpCursor): Promise<void> {
    this.#lookingUp.add(behind);
    await lookup;
    this.#lookingUp.delete(behind);
    if (this.#cursors.get(inbox) === behind && !this.#tail.stopped) this.#wait(inbox, behind);
  }

  #fetchHint(inbox: Inbox): Promise<void> | undefined {
    const behind = this.#cursors.get(inbox);
    if (behind === undefined) return undefined;
    const isShort = this.#tail.position - behind.cursor < (behind.isLive ? LONG_BACKLOG : SHORT_BACKLOG);
    return isShort ? undefined : this.#hints.fetch(inbox, behind);
  }

  /** Renews the hints that end at the reader's position. */
  #renewHints({ lane, attached, position }: Reader): Promise<unknown> | undefined {
    if (this.#isDenseCrowd()) return undefined;
    const inboxes = [...attached];
    for (const [inbox, { cursor }] of lane.waiting) if (cursor === position) inboxes.push(inbox);
    const lookups = inboxes.flatMap((inbox) => this.#fetchHint(inbox) ?? []);
    return lookups.length === 0 ? undefined : Promise.all(lookups);
  }

  #isDenseCrowd(): boolean {
    return this.#cursors.size > MANY_SUBSCRIBERS && this.#hints.areDense();
  }

  /** Whether the scan would be long, and so is worth delaying for more subscribers. */
  #isLong(lane: Lane, from: number): boolean {
    if (this.#tail.position - from < LONG_BACKLOG) return false;
    const { at, isAlone } = this.#nextMatch(lane, from, []);
    return !isAlone && this.#tail.position - at >= LONG_BACKLOG;
  }

  async #run(lane: Lane, from: number, kind: ReaderKind): Promise<void> {
    const began = this.#options.clock.monotonic();
    const isForLive = kind === 'live';
    const newFrom = isForLive ? 0 : this.#tail.position;
    const reader: Reader = { lane, position: from, attached: new Set(), detached: new Set(), isForLive, newFrom };
    lane.readers.add(reader);
    let renewedAt = -1;
    while (!this.#tail.stopped) {
      const next = this.#skip(reader);
      if (next === undefined) break;
      const renewal = next.isAlone || renewedAt === reader.position ? undefined : this.#renewHints(reader);
      if (renewal !== undefined) {
        renewedAt = reader.position;
        await renewal;
        continue;
      }
      // many more subscribers have reconnected and would need a second reader, so stop this one and let a single new
      // reader serve them all
      if (
        kind === 'few' &&
        !next.isAlone &&
        this.#cursors.size > MANY_SUBSCRIBERS &&
        this.#tail.position - reader.position >= LONG_BACKLOG
      )
        break;
      const begin = reader.position;
      const amount = next.isAlone ? 'batch' : this.#cursors.size > MANY_SUBSCRIBERS ? 'much' : 'piece';
      const pace = this.#paceOf(reader);
      const read = await this.#options.read(begin, amount, pace);
      if (this.#tail.stopped) break;
      if (read?.isRemoved) this.#reportRemoved(reader, read.next);
      if (read === undefined || (read.next <= begin && begin < this.#tail.position)) {
        // the shard is unreadable; the tail reader gets the same error, so wait and retry
        await this.#tail.caughtUp();
        await this.#waitForCapacity(100);
      } else await this.#serveInPieces(reader, read.records, Math.max(read.next, begin), pace);
      if (this.#hasReachedOtherReader(reader, begin)) break;
    }
    lane.readers.delete(reader);
    for (const inbox of reader.attached) this.#detach(reader, inbox, reader.position);
    if (!this.#tail.stopped) lane.scheduler.readerEnded(began);
  }

  /** Tells the subscribers that the reader is about to move over removed records. */
  #reportRemoved({ lane, attached, position }: Reader, next: number): void {
    for (const inbox of [...attached, ...lane.waiting.keys()]) {
      const behind = this.#cursors.get(inbox);
      if (behind === undefined || behind.cursor < position || behind.cursor >= next) continue;
      if (behind.limit === undefined) inbox.skipRemoved(this.#tail, next);
      else behind.limit.ended();
    }
  }

  /** Whether this reader has caught up with another one, which then takes over. */
  #hasReachedOtherReader(reader: Reader, begin: number): boolean {
    for (const other of reader.lane.readers)
      if (other !== reader && other.position > begin && other.position <= reader.position) return true;
    return false;
  }

  /** Advances the reader past records that no waiting subscriber wants. Returns `undefined` if none is waiting. */
  #skip(reader: Reader): NextMatch | undefined {
    for (;;) {
      if (reader.attached.size === 0) {
        let lowest = Number.POSITIVE_INFINITY;
        for (const { cursor } of reader.lane.waiting.values())
          if (cursor >= reader.position && cursor < lowest) lowest = cursor;
        if (lowest === Number.POSITIVE_INFINITY) return undefined;
        reader.position = lowest;
      }
      const at = reader.position;
      const next = this.#nextMatch(reader.lane, at, reader.attached);
      if (next.at > at) this.#advance(reader, at, next.at);
      if (next.at <= at || next.isAlone) return next;
    }
  }

  #nextMatch(lane: Lane, at: number, attachedInboxes: Iterable<Inbox>): NextMatch {
    if (this.#isDenseCrowd()) return { at, isAlone: false };
    let first: NextMatch = { at: this.#tail.position, isAlone: false };
    const add = (next: NextMatch): void => {
      if (next.at < first.at || (next.at === first.at && !next.isAlone)) first = next;
    };
    for (const inbox of attachedInboxes) add(this.#hints.next(inbox, at));
    for (const [inbox, { cursor }] of lane.waiting) if (cursor >= at) add(this.#hints.next(inbox, cursor));
    return first;
  }

  #paceOf({ position, newFrom }: Reader): Pace {
    const { clock } = this.#options;
    return position < newFrom ? new Pace(clock, TIME_SLICE_MS, MAX_TIME_SLICE_MS) : new Pace(clock, LIVE_TIME_SLICE_MS);
  }

  /** Yields to the event loop between pieces. */
  async #serveInPieces(reader: Reader, records: readonly FeedRecord[], next: number, pace: Pace): Promise<void> {
    for (let at = 0; at === 0 || at < records.length; at += RECORDS_PER_PIECE) {
      await this.#serve(
        reader,
        records.slice(at, at + RECORDS_PER_PIECE),
        records[at + RECORDS_PER_PIECE]?.offset ?? next,
      );
      await pace.turn();
      if (this.#tail.stopped) return;
    }
  }

  /**
   * Delivers the records, and retries for subscribers whose queues were briefly full, which is cheaper than reading
   * again.
   */
  async #serve(reader: Reader, records: readonly FeedRecord[], next: number): Promise<void> {
    const { clock } = this.#options;
    const from = reader.position;
    this.#deliver(reader, records, from, next);
    if (reader.detached.size === 0) return;
    const since = clock.monotonic();
    while (reader.detached.size > 0 && !this.#tail.stopped) {
      // a single record is cheap to read again
      const isBrief = reader.attached.size > 0 || (reader.lane === this.#quick && records.length === 1);
      const left = since + (isBrief ? GRACE_MS : LONE_GRACE_MS) - clock.monotonic();
      if (left <= 0 || !(await this.#waitForCapacity(left))) break;
      if ([...reader.detached].some((inbox) => reader.lane.waiting.has(inbox)))
        this.#deliver(reader, records, from, next);
    }
    reader.detached.clear();
  }

  /** @returns false if no subscriber had capacity in time */
  #waitForCapacity(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const done = (hasRoom: boolean): void => {
        timer.cancel();
        this.#wake.delete(wake);
        resolve(hasRoom);
      };
      const wake = (): void => done(true);
      const timer = this.#options.clock.timer(ms, () => done(false));
      this.#wake.add(wake);
    });
  }

  /** Delivers to the subscribers attached to the reader at `from`, and to those waiting between there and `next`. */
  #deliver(reader: Reader, records: readonly FeedRecord[], from: number, next: number): void {
    const accepts = ({ cursor, full, ahead, limit, reader: currentReader }: CatchUpCursor, offset: number): boolean =>
      !full &&
      !ahead &&
      cursor >= from &&
      cursor <= offset &&
      (limit === undefined || offset < limit.to) &&
      (currentReader === undefined || currentReader === reader);
    for (const { offset, message, client, stored = NO_FIELDS } of records) {
      this.#trie.match(message.topic, (inbox, subscription) => {
        const behind = this.#cursors.get(inbox);
        if (behind === undefined || !accepts(behind, offset) || offset < (behind.since.get(subscription) ?? 0)) return;
        if (this.#laneOf.get(behind) !== reader.lane) return;
        if (subscription.noLocal && client === inbox.sink.clientId) return;
        if (!subscriptionWants(subscription, stored)) return;
        let match = this.#matches.get(inbox);
        if (match === undefined) {
          match = new Match();
          this.#matches.set(inbox, match);
        }
        match.add(subscription);
      });
      for (const [inbox, match] of this.#matches) this.#deliverTo(reader, inbox, match, offset, message);
      this.#matches.clear();
    }
    this.#advance(reader, from, next);
  }

  /**
   * Advances the reader and attaches the subscribers waiting between `from` and `next`, which have now received
   * everything below `next`.
   */
  #advance(reader: Reader, from: number, next: number): void {
    reader.position = next;
    for (const [inbox, behind] of reader.lane.waiting) {
      if (behind.cursor < from || behind.cursor > next) continue;
      reader.lane.waiting.delete(inbox);
      reader.detached.delete(inbox);
      behind.attach(reader);
      reader.attached.add(inbox);
    }
    for (const [inbox, limit] of this.#limits) if (next >= limit.to && reader.attached.has(inbox)) limit.ended();
    if (next < this.#tail.position) return;
    for (const inbox of reader.attached) {
      const behind = this.#cursors.get(inbox);
      behind?.detach(next);
      if (behind !== undefined) behind.ahead = true; // the tail delivers the rest
      if (next === this.#tail.position) inbox.caughtUp(this.#tail);
      inbox.backlogEnded();
    }
    reader.attached.clear();
  }

  #deliverTo(reader: Reader, inbox: Inbox, match: Match, offset: number, message: Message): void {
    const behind = this.#cursors.get(inbox);
    if (behind === undefined) return; // the subscriber left during an earlier delivery
    const delivery = match.delivery(this.#tail, offset, message);
    const mayDrop = delivery.qos === 0 && !inbox.sink.needsAck?.(message) && !inbox.sink.replacesRetained?.(delivery);
    if (mayDrop && this.#shouldDrop(behind, offset, message)) {
      const { droppedTo } = inbox.sink;
      if (offset < (droppedTo?.get(this.#tail.shard) ?? 0)) return;
      droppedTo?.set(this.#tail.shard, offset + 1);
      inbox.sink.onDropped?.(message.topic);
      return;
    }
    try {
      if (inbox.mayTake(delivery)) inbox.sink.take(delivery);
      else {
        behind.full = true;
        this.#detach(reader, inbox, offset);
        reader.detached.add(inbox);
      }
    } catch (error) {
      this.#options.failed(inbox, error);
    }
  }

  #detach(reader: Reader, inbox: Inbox, cursor: number): void {
    const behind = this.#cursors.get(inbox);
    behind?.detach(cursor);
    reader.attached.delete(inbox);
    if (behind === undefined || behind.full) reader.lane.waiting.delete(inbox);
    else reader.lane.waiting.set(inbox, behind);
  }

  #shouldDrop({ awayUntil }: CatchUpCursor, offset: number, { timestamp }: Message): boolean {
    if (offset < awayUntil) return true;
    if (this.#options.clock.wall() - timestamp <= this.#options.maxLagMs) return false;
    this.#options.dropped();
    return true;
  }
}
