/**
 * The ready list for one shard of a queue's topic:
 *
 *     finished or unacked | in memory | counted | not read yet
 *                       next        readTo   countedTo         end
 *
 * Offsets cannot be used to count messages, since transaction markers and aborted records have offsets too. The count
 * of a long list is stored with its progress. Only one reading method may run at a time.
 */

import { recordsAt } from '@robustmq/broker-common/internal/log';
import {
  type BacklogCount,
  isKeptIn,
  type QueueAdvance,
  type QueueChange,
} from '@robustmq/broker-common/internal/queue';
import type { BatchHeader, Clock, Shard, ShardOffsets, UnreadRange } from '@robustmq/core';
import { InFlightMap, type MemoryShare } from '@robustmq/core/internal/runtime';
import type { Message } from '../model/message.ts';
import { copyOf } from '../record/record.ts';
import { restoreHeaders, takeChangedHeaders } from './added-headers.ts';
import type { QueueServices } from './backing.ts';
import { DEATH_REASONS, type DeathReason } from './death.ts';
import { expiryOf } from './expiry.ts';
import { ItemReader } from './item-reader.ts';
import type { Ownership } from './ownership.ts';
import { readLog } from './read-log.ts';
import { ITEM_OVERHEAD_BYTES, type Item, ReadyList } from './ready-list.ts';
import { NEVER } from './rules.ts';
import { SkippedOffsets } from './skipped-offsets.ts';
import type { QueueSpec } from './spec.ts';
import { canStoreCount, isCountValid } from './stored-count.ts';

const READ_BYTES = 256 * 1024;
const COUNT_BYTES = 1024 * 1024;
/** A count is stored once it saves the next dispatcher about this much reading. */
const STORED_COUNT_WEIGHT = 256 * 1024;
/** The read-ahead target. One read may add as much again, and a compressed batch adds at most `MAX_READ_WEIGHT`. */
const READ_AHEAD_WEIGHT = 1024 * 1024;
const MAX_READ_WEIGHT = 8 * 1024 * 1024;
/**
 * An idle queue does not keep its first message in memory if it is larger than this, unless the message may expire or
 * be dropped on overflow.
 */
const MAX_IDLE_WEIGHT = 64 * 1024;
const UNLOADED: Message = { exchange: '', routingKey: '', properties: {}, body: new Uint8Array() };

export class LogReadyList extends ReadyList {
  readonly shard: Shard;
  /** The end offset of the shard, as far as it is known. */
  end = 0;
  /** Everything below this offset is stored as finished. */
  floor = 0;
  /** Messages that were taken from the list and are not finished, by offset, and their total weight. */
  readonly unfinished: InFlightMap<number, Item> = new InFlightMap();
  unfinishedWeight = 0;
  /**
   * Set when the first message is too large to keep in memory while the queue is idle. It is not read again until a
   * client asks for it.
   */
  isHeadOnDisk = false;
  readonly #spec: QueueSpec;
  readonly #storage: QueueServices['storage'];
  readonly #ownership: Ownership;
  readonly #readAhead: MemoryShare;
  #skipped = new SkippedOffsets();
  #readTo = 0;
  #countedTo = 0;
  readonly #counted = { count: 0, bytes: 0 };
  #anchor: BacklogCount['anchor'] | undefined;
  /** The weight of the messages that were counted since the last report to the progress log. */
  #unreportedWeight = 0;
  /** The start of the log and the number of its lost offsets, as last seen. */
  #logStart = 0;
  #lostOffsets = 0;
  #freshWeight = 0;
  #freshBytes = 0;
  /** An earlier dispatcher may have delivered messages below this offset. */
  #maybeDeliveredTo = 0;
  /** Messages below this offset were already in the shard when this node last confirmed that it serves the queue. */
  #confirmedTo = 0;
  /**
   * Unfinished messages below `#copiedTo` have their own copy of their bytes. Those below `#agedTo` were already
   * unfinished at the previous `copyOld`.
   */
  #copiedTo = 0;
  #agedTo = 0;
  /** The highest value of `next` that may have been stored in the progress log. */
  #reportedNext = 0;
  /** Changes not yet reported to the progress log, by offset. */
  #changes = new Map<number, QueueChange>();
  /** Those of the changed messages that wait to be dead-lettered. */
  #held = new Map<number, DeathReason>();
  /**
   * Offsets that were taken from the list since the last report. Most are finished before they
   * need to be reported.
   */
  #taken: number[] = [];

  constructor(shard: Shard, spec: QueueSpec, ownership: Ownership, { readAhead, storage }: QueueServices) {
    super();
    this.#storage = storage;
    this.#readAhead = readAhead;
    this.shard = shard;
    this.#spec = spec;
    this.#ownership = ownership;
  }

  override get isStarved(): boolean {
    return this.first === undefined && this.#readTo < this.end;
  }

  get freshWeight(): number {
    return this.#freshWeight;
  }

  /** The messages from this offset on are not in memory. */
  get readTo(): number {
    return this.#readTo;
  }

  /** What `count` and `first` do not cover. Undefined if they cover everything. */
  get unread(): UnreadRange | undefined {
    if (this.#countedTo >= this.end && !this.isStarved) return undefined;
    const oldest = this.isStarved ? this.#readTo : undefined;
    return { topicId: this.shard.topic.id, shard: this.shard.index, from: this.#countedTo, oldest };
  }

  /** Whether an undo would bring back messages, or has done so and they are not all taken yet. */
  get hasSkipped(): boolean {
    return !this.#skipped.isEmpty;
  }

  /** For an offset from `readTo` on. After an undo, some of those are finished or unacked. */
  isUnread(offset: number): boolean {
    const skipped = this.#skipped;
    return offset >= skipped.passed || (skipped.firstUnread(offset) === offset && !this.unfinished.has(offset));
  }

  isCountedTo(offset: number): boolean {
    return this.#countedTo >= Math.min(offset, this.end);
  }

  /** Where to wait for new records. */
  get tail(): number {
    return Math.max(this.end, this.#countedTo);
  }

  /** No message at or after this offset has ever been delivered. */
  get untouched(): number {
    return Math.max(this.#next, this.#skipped.passed, this.#maybeDeliveredTo);
  }

  get hasChanges(): boolean {
    const next = this.#next;
    return (
      this.#changes.size > 0 ||
      Math.max(next, this.#skipped.passed) > this.#reportedNext ||
      this.#skipped.hasChanges(next)
    );
  }

  /** Whether the count is worth storing even without {@link hasChanges}. */
  get hasNewCount(): boolean {
    return this.#unreportedWeight >= STORED_COUNT_WEIGHT;
  }

  /** Whether to count before a client asks. Archived messages are left alone, because deliveries wait for each read. */
  get wantsCount(): boolean {
    return this.#countedTo < this.end && canStoreCount(this.shard) && this.shard.isNear(this.#countedTo);
  }

  /**
   * Takes the shard's current offsets. Skips the ready messages that were removed, and returns to those that are back.
   * Drops a count that either makes wrong.
   */
  update(offsets: ShardOffsets): void {
    const { logStart, lastStable, gaps = [] } = offsets;
    this.#skipped.advance(this.#next);
    for (let item = this.first; item !== undefined && this.hasReturned && item.offset < logStart; item = this.first) {
      this.shift();
      this.#skip(item, offsets);
    }
    const position = this.#skipped.follow(offsets);
    if (position !== this.#next) this.#seek(position);
    const lost = gaps.reduce((sum, { base, end }) => sum + end - base, 0);
    if (lost > this.#lostOffsets) this.#resetCount();
    this.#logStart = logStart;
    this.#lostOffsets = lost;
    this.end = Math.max(this.end, lastStable);
  }

  /** Whether the count is exact for a shard with these offsets. */
  isCurrent({ logStart, lastStable }: ShardOffsets): boolean {
    if (this.hasSkipped && logStart < this.#logStart) return false;
    return this.#countedTo >= lastStable && logStart <= (this.first?.offset ?? this.#readTo);
  }

  /**
   * Resumes from the stored progress. `untouched` is the first offset that no earlier dispatcher can have delivered.
   * Messages that wait to be dead-lettered are passed to `onHeld`.
   */
  async resume(
    stored: {
      readonly floor: number;
      readonly next: number;
      readonly unfinished: readonly (readonly [number, number])[];
      readonly held?: QueueAdvance['held'];
      readonly headers: ReadonlyMap<number, string>;
      readonly backlog?: BacklogCount | undefined;
      readonly skipped?: QueueAdvance['skipped'];
    },
    untouched: number,
    clock: Clock,
    onHeld: (item: Item, reason: DeathReason) => void,
  ): Promise<void> {
    const offsets = await this.shard.offsets();
    this.floor = stored.floor;
    this.#reportedNext = this.#readTo = this.#countedTo = stored.next;
    this.#skipped = new SkippedOffsets(stored.next, stored.skipped);
    this.update(offsets);
    this.#maybeDeliveredTo = Math.min(untouched, offsets.committed);
    const backlog = this.#readTo === stored.next ? stored.backlog : undefined;
    if (backlog !== undefined && (await isCountValid(this.shard, offsets, stored.next, backlog))) {
      this.#addCounted(backlog.count, backlog.bytes);
      this.#countedTo = backlog.to;
      this.#anchor = backlog.anchor;
    }
    const reader = new ItemReader(this.shard, this.#spec, this.#storage);
    this.#copiedTo = this.#agedTo = stored.next;
    const returns = new Map(stored.unfinished);
    const held = new Map(stored.held);
    const missing: number[] = [];
    const gone = (offset: number): void => void missing.push(offset);
    for await (const records of recordsAt(this.shard, [...returns.keys()], { clock, gone }))
      for (const record of records) {
        const item = reader.ofRecord(record);
        item.message = copyOf(item.message);
        const headers = stored.headers.get(record.offset);
        if (headers !== undefined) restoreHeaders(item, headers);
        item.returns = returns.get(record.offset) ?? 0;
        item.isRedelivered = true;
        this.#trackUnfinished(item);
        const reason = DEATH_REASONS.find((each) => each === held.get(record.offset));
        if (reason === undefined) this.requeue(item);
        else onHeld(item, reason);
      }
    const later = missing.length > 0 ? await this.shard.offsets() : offsets;
    for (const offset of missing) {
      this.#changes.set(offset, [offset]);
      if (isKeptIn(offsets, offset) || isKeptIn(later, offset)) this.#skipped.add(offset, offset + 1);
    }
  }

  /**
   * Whether more messages should be read into memory. Without consumers (`isWanted` is false) only the first message is
   * needed, to see when it expires.
   */
  wantsMore(isWanted: boolean): boolean {
    if (this.isHeadOnDisk && !isWanted) return false;
    const hasCapacity = this.#freshWeight < READ_AHEAD_WEIGHT && this.#readAhead.used < this.#readAhead.limit;
    return this.#readTo < this.end && (this.fresh.size === 0 || (isWanted && hasCapacity));
  }

  /**
   * Reads more messages into memory. `isBusy`: the queue is being consumed, so more than the first message is kept.
   * `isLimited`: the queue has a maximum length.
   */
  async fill(isBusy: boolean, isLimited: boolean): Promise<void> {
    const items: Item[] = [];
    const reader = new ItemReader(this.shard, this.#spec, this.#storage);
    let weight = 0;
    const from = this.#skipped.firstUnread(this.#readTo);
    const maybeDeliveredTo = Math.max(this.#maybeDeliveredTo, this.#skipped.passed);
    const { next, end } = await readLog(this.shard, from, isBusy ? READ_BYTES : 1, (cursor) => {
      if (!this.isUnread(cursor.offset)) return true;
      if (weight >= (isBusy ? MAX_READ_WEIGHT : 1)) return false;
      const item = reader.at(cursor);
      item.isRedelivered = item.offset < maybeDeliveredTo;
      items.push(item);
      weight += item.weight;
      return true;
    });
    if (end === undefined) {
      // an undo may have lowered the log start again, which the next update finds
      const offsets = await this.shard.offsets();
      const keptFrom = offsets.keptFrom ?? offsets.logStart;
      return this.update({ ...offsets, keptFrom, logStart: Math.max(offsets.logStart, next) });
    }
    const neverExpires = items[0] !== undefined && expiryOf(this.#spec, items[0]) === NEVER;
    this.isHeadOnDisk = !isBusy && !isLimited && weight > MAX_IDLE_WEIGHT && neverExpires;
    if (this.isHeadOnDisk) return;
    if (this.shard.index > 0 && items.length > 0 && next > this.#confirmedTo) {
      if (await this.#ownership.confirm()) this.#confirmedTo = Math.max(next, end);
      // ownership is unconfirmed, so a new owner may be delivering these messages too
      else for (const item of items) item.isRedelivered ||= item.offset >= this.#confirmedTo;
    }
    for (const item of items) {
      if (item.offset < this.#countedTo) this.#addCounted(-1, -item.message.body.length);
      this.push(item);
      this.#freshBytes += item.message.body.length;
    }
    this.#freshWeight += weight;
    this.#updateEnd(next, end, from);
    this.#readTo = next;
    // retention or compaction may have removed some of the counted messages
    if (next >= this.#countedTo) this.#resetCount();
  }

  async countMore(): Promise<void> {
    let count = 0;
    let bytes = 0;
    let last: BatchHeader | undefined;
    const from = this.#skipped.firstUnread(this.#countedTo);
    const { next, end } = await readLog(this.shard, from, COUNT_BYTES, (cursor) => {
      if (!this.isUnread(cursor.offset)) return true;
      count++;
      last = cursor.header;
      bytes += cursor.value?.length ?? 0;
      return true;
    });
    this.#addCounted(count, bytes);
    if (last !== undefined && canStoreCount(this.shard)) {
      this.#anchor = [last.baseOffset, last.crc];
      this.#unreportedWeight += bytes + count * ITEM_OVERHEAD_BYTES;
    }
    this.#updateEnd(next, end, from);
    this.#countedTo = next;
  }

  /** Discards the read-ahead. The messages stay counted. */
  shrink(): void {
    if (this.fresh.size > 1) this.#discardFresh();
  }

  /**
   * Copies messages that have long been unfinished, so that a few of them do not pin the whole buffers they were read
   * into. Called periodically.
   */
  copyOld(): void {
    const old = [...this.unfinished.values()].filter(({ offset }) => offset >= this.#copiedTo && offset < this.#agedTo);
    // copy only if few messages of the range are still unfinished; otherwise copying frees little memory
    if (4 * old.length <= this.#agedTo - this.#copiedTo) {
      for (const item of old) if (item.message !== UNLOADED) item.message = copyOf(item.message);
      this.#copiedTo = this.#agedTo;
    }
    this.#agedTo = this.#next;
  }

  /** Drops all ready and counted messages. @returns how many */
  purge(): number {
    const { count } = this;
    for (let item = this.shift(); item !== undefined; item = this.shift()) this.finish(item);
    this.#readTo = this.#countedTo;
    this.isHeadOnDisk = false;
    this.#resetCount();
    return count;
  }

  /**
   * Marks the message as finished. If a reason is given, the message is only stored as finished once it has been
   * written to the topic's dead-letter topic.
   */
  finish({ offset, weight, returns }: Item, reason?: 'rejected' | 'released'): void {
    if (!this.unfinished.delete(offset)) return;
    this.unfinishedWeight -= weight;
    this.#held.delete(offset);
    if (reason !== undefined) this.#changes.set(offset, [offset, returns + 1, reason]);
    else if (offset < this.#reportedNext) this.#changes.set(offset, [offset]);
  }

  returned({ offset, returns }: Item): void {
    if (offset < this.#reportedNext) this.#changes.set(offset, [offset, returns]);
  }

  /** Marks the message as waiting to be dead-lettered, so that a later dispatcher does not deliver it again. */
  hold(item: Item, reason: DeathReason): void {
    this.returned(item);
    this.#held.set(item.offset, reason);
  }

  /** Frees the content of an unfinished message. `weight` is the memory that it still needs. */
  unload(offset: number, weight: number): void {
    const item = this.unfinished.get(offset);
    if (item === undefined) return;
    this.unfinishedWeight -= item.weight;
    this.#trackUnfinished({ ...item, message: UNLOADED, weight });
  }

  /** Reads unloaded messages, by offset, except those whose records were deleted. May run during other reads. */
  async reload(offsets: readonly number[], clock: Clock): Promise<Map<number, Message>> {
    const reader = new ItemReader(this.shard, this.#spec, this.#storage);
    const messages = new Map<number, Message>();
    const sorted = offsets.toSorted((a, b) => a - b);
    for await (const records of recordsAt(this.shard, sorted, { clock, gone() {} }))
      for (const record of records) messages.set(record.offset, copyOf(reader.ofRecord(record).message));
    const missing = offsets.flatMap((offset) => (messages.has(offset) ? [] : (this.unfinished.get(offset) ?? [])));
    const current = missing.length > 0 ? await this.shard.offsets() : undefined;
    this.#skipped.advance(this.#next);
    for (const item of missing) if (current && isKeptIn(current, item.offset)) this.#skip(item, current);
    return messages;
  }

  /** Returns the changes to report to the progress log. They must be stored before the next call. */
  takeChanges(): QueueAdvance & { readonly backlog: BacklogCount | undefined } {
    const from = this.#reportedNext;
    const changes = [...this.#changes.values()];
    for (const offset of this.#taken) {
      const item = this.unfinished.get(offset);
      if (item !== undefined) changes.push([offset, item.returns]);
    }
    const held = [...this.#held];
    this.#held = new Map();
    this.#changes = new Map();
    this.#taken = [];
    this.#skipped.advance(this.#next);
    this.#reportedNext = this.#skipped.passed;
    this.#unreportedWeight = 0;
    return {
      from,
      next: this.#reportedNext,
      changes,
      held,
      headers: this.#takeHeaders(changes),
      backlog: this.#backlog,
      ...this.#skipped.takeChanges(),
    };
  }

  protected override takeFresh(item: Item): void {
    super.takeFresh(item);
    this.#freshWeight -= item.weight;
    this.#freshBytes -= item.message.body.length;
    this.#trackUnfinished(item);
    // the report that it was skipped may not have been sent yet
    if (item.offset < this.#reportedNext) this.#changes.delete(item.offset);
    // finished messages must not accumulate while the log accepts no writes
    if (this.#taken.length > 2 * this.unfinished.size + 4096)
      this.#taken = this.#taken.filter((offset) => this.unfinished.has(offset));
    this.#taken.push(item.offset);
  }

  /** For a message whose record was removed. */
  #skip(item: Item, offsets: ShardOffsets): void {
    this.finish(item);
    if (isKeptIn(offsets, item.offset)) this.#skipped.add(item.offset, item.offset + 1);
  }

  #seek(offset: number): void {
    this.#discardFresh();
    this.#readTo = offset;
    this.isHeadOnDisk = false;
    this.#resetCount();
  }

  #discardFresh(): void {
    this.#readTo = this.#next;
    this.#freshWeight = this.#freshBytes = 0;
    for (let item = this.fresh.shift(); item !== undefined; item = this.fresh.shift()) {
      this.#counted.count++;
      this.#counted.bytes += item.message.body.length;
    }
  }

  #takeHeaders(changes: readonly QueueChange[]): QueueAdvance['headers'] {
    if (!this.#storage.placement.hasFormat(2)) return undefined;
    const found: [number, string][] = [];
    for (const [offset] of changes) {
      const item = this.unfinished.get(offset);
      const headers = item && takeChangedHeaders(item);
      if (headers !== undefined) found.push([offset, headers]);
    }
    return found;
  }

  get #next(): number {
    return this.fresh.first?.offset ?? this.#readTo;
  }

  get #backlog(): BacklogCount | undefined {
    if (this.#anchor === undefined || !canStoreCount(this.shard) || this.#next < this.#skipped.passed) return undefined;
    const count = this.#counted.count + this.fresh.size;
    return { to: this.#countedTo, count, bytes: this.#counted.bytes + this.#freshBytes, anchor: this.#anchor };
  }

  #trackUnfinished(item: Item): void {
    this.unfinished.set(item.offset, item);
    this.unfinishedWeight += item.weight;
  }

  #updateEnd(next: number, end: number | undefined, from: number): void {
    // if the read returned nothing, the shard ends here, even if a higher end was known before
    this.end = next === from ? from : Math.max(this.end, next, end ?? 0);
  }

  #resetCount(): void {
    this.#addCounted(-this.#counted.count, -this.#counted.bytes);
    this.#countedTo = this.#readTo;
    this.#anchor = undefined;
    this.#unreportedWeight = 0;
  }

  #addCounted(count: number, bytes: number): void {
    this.#counted.count += count;
    this.#counted.bytes += bytes;
    this.count += count;
    this.bytes += bytes;
  }
}
