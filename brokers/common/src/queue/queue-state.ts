/** The queues of one shard of `__queues`, in memory. */

import { DueTimes } from '../state/due-times.ts';
import type { StateRecord } from '../state/machine.ts';
import { keyOf } from '../state/record-format.ts';
import type { Entry } from './entries.ts';
import { type OffsetRange, OffsetRanges } from './offset-ranges.ts';
import {
  type DispatcherEpoch,
  headersRecord,
  nextRecord,
  pageRecord,
  readRecord,
  type Source,
  skippedRecord,
} from './records.ts';
import { type QueueSettings, settingsWith } from './settings.ts';
import { MAX_SKIPPED_RANGES } from './skipped.ts';
import { newQueueCounters, type QueueCounters } from './totals.ts';
import { type BacklogCount, WINDOW_SIZE, Window } from './window.ts';

/** A consumer that sends heartbeats. Not stored, because the next heartbeat restores it. */
export interface Member {
  readonly id: string;
  readonly clientId: string;
  readonly host: string;
  /** Topic names. */
  readonly topics: readonly string[];
}

export class Queue {
  readonly id: string;
  /** The settings that were set explicitly for this queue. Undefined for a queue that only counts failed deliveries. */
  own: Partial<QueueSettings> | undefined;
  /** The start offset in each shard, by topic id. */
  readonly starts: Map<string, readonly number[]> = new Map();
  readonly turns: Map<string, DispatcherEpoch> = new Map();
  readonly windows: Map<string, QueueWindow> = new Map();
  /** Not stored. */
  readonly counters: QueueCounters = newQueueCounters();
  readonly #members = new Map<string, Member & { readonly until: number }>();
  readonly #pollers = new Map<string, { readonly until: number }>();

  constructor(id: string) {
    this.id = id;
  }

  get settings(): QueueSettings {
    return settingsWith(this.own);
  }

  find({ topicId, shard }: Source): QueueWindow | undefined {
    return this.windows.get(keyOf(topicId, shard));
  }

  /** Creates the window on first use. */
  window({ topicId, shard }: Source): QueueWindow {
    const key = keyOf(topicId, shard);
    const window = this.windows.get(key) ?? new QueueWindow(this, { topicId, shard });
    this.windows.set(key, window);
    return window;
  }

  startOf({ topicId, shard }: Source): number {
    return this.starts.get(topicId)?.[shard] ?? 0;
  }

  /** The members that have not timed out, oldest heartbeat first. */
  members(now: number): Map<string, Member & { readonly until: number }> {
    return withoutExpired(this.#members, now);
  }

  /** The same for consumers that send no heartbeats. They are only counted, and block no reset or deletion. */
  pollers(now: number): Map<string, { readonly until: number }> {
    return withoutExpired(this.#pollers, now);
  }
}

export class QueueWindow extends Window {
  readonly queue: Queue;
  readonly source: Source;
  /** `next` as stored in the log. Undefined means the queue's start offset. */
  storedNext: number | undefined;
  storedLost = 0;
  backlog: BacklogCount | undefined;
  /** Messages whose dead letter is being written. Not stored. */
  readonly publishing: Set<number> = new Set();
  /** When to ask the host for dead letters again. Not stored. */
  deadLetterAt = 0;
  /** Where a consumer has found the log to begin, at the time `at` and in this turn of the topic. Not stored. */
  seen: { readonly logStart: number; readonly at: number; readonly turn: number | undefined } | undefined;
  /** The changed headers of unfinished messages, by offset. */
  readonly headers: Map<number, string> = new Map();
  /**
   * The offsets of finished messages whose headers are still stored. Ticks delete them, because the step that finishes
   * the messages may have no room for a record each.
   */
  readonly obsoleteHeaders: Set<number> = new Set();

  constructor(queue: Queue, source: Source) {
    super(queue.startOf(source));
    this.queue = queue;
    this.source = source;
  }

  override remove(offset: number): void {
    super.remove(offset);
    if (this.headers.delete(offset)) this.obsoleteHeaders.add(offset);
  }

  /** The records that delete obsolete headers. */
  headerDeletions(limit: number): StateRecord[] {
    const offsets = this.obsoleteHeaders.values().take(limit);
    return [...offsets].map((offset) => headersRecord(this.queue.id, this.source, offset, null));
  }

  /** Whether the log has a record of this window. */
  get isStored(): boolean {
    const { size, headers, obsoleteHeaders, skipped } = this;
    return size + headers.size + obsoleteHeaders.size > 0 || !skipped.isEmpty || this.storedNext !== undefined;
  }

  /** The field of an answer that lists the skipped offsets, if there are any. */
  get reportedSkips(): { readonly skipped: readonly OffsetRange[] } | undefined {
    return this.skipped.isEmpty ? undefined : { skipped: this.skipped.within() };
  }

  /** Pending dead letters that are not being written yet. */
  dying(limit: number): Entry[] {
    const found: Entry[] = [];
    for (const offset of this.dyingOffsets) {
      const entry = this.publishing.has(offset) ? undefined : this.get(offset);
      if (entry !== undefined && found.push(entry) === limit) break;
    }
    return found.sort((a, b) => a.offset - b.offset);
  }

  /** The records for the changes since the last call. */
  changes(backlog?: BacklogCount): StateRecord[] {
    const { queue, source, next, lost } = this;
    const records = [...this.changedPages].map((page) => pageRecord(queue.id, source, page, this.page(page)));
    this.changedPages.clear();
    if (backlog !== undefined || next !== (this.storedNext ?? queue.startOf(source)) || lost !== this.storedLost)
      records.push(nextRecord(queue.id, source, next, backlog, lost));
    const { skipped, skippedChange } = this;
    if (skippedChange === undefined) return records;
    this.skippedChange = undefined;
    skipped.coarsen(MAX_SKIPPED_RANGES);
    const record = skippedRecord(queue.id, source, skipped.within());
    // a crash in a divisible step must not lose the offsets that move between this record and the others
    return skippedChange === 'grown' ? [record, ...records] : [...records, record];
  }
}

export class QueueState {
  readonly queues: Map<string, Queue> = new Map();
  /** Dead letters that were retried or dropped: by topic id and shard, then by page. */
  readonly handled: Map<string, Map<number, bigint>> = new Map();
  /** Dead letters that are being retried. Not stored. */
  readonly retrying: Set<string> = new Set();
  readonly due: DueTimes<QueueWindow> = new DueTimes();
  /** The windows that use the shared budget. Dispatchers have limits of their own. */
  readonly large: Set<QueueWindow> = new Set();
  /** Windows whose due time may be out of date. */
  readonly #touched = new Set<QueueWindow>();

  queue(id: string): Queue {
    const queue = this.queues.get(id) ?? new Queue(id);
    this.queues.set(id, queue);
    return queue;
  }

  /** Records of a compacted log may come in any order. */
  apply(stored: StateRecord): void {
    const record = readRecord(stored);
    if (record.kind === 'handled') {
      const key = keyOf(record.source.topicId, record.source.shard);
      const pages = this.handled.get(key) ?? new Map<number, bigint>();
      if (record.marks === 0n) pages.delete(record.page);
      else pages.set(record.page, record.marks);
      if (pages.size === 0) this.handled.delete(key);
      else this.handled.set(key, pages);
      return;
    }
    const queue = this.queue(record.queue);
    if (record.kind === 'queue') queue.own = record.settings ?? undefined;
    else if (record.kind === 'topic') {
      if (record.starts === null) queue.starts.delete(record.topicId);
      else queue.starts.set(record.topicId, record.starts);
      if (record.turn === undefined) queue.turns.delete(record.topicId);
      else queue.turns.set(record.topicId, record.turn);
      for (const window of queue.windows.values()) window.next = window.storedNext ?? queue.startOf(window.source);
    } else {
      const window = queue.window(record.source);
      if (record.kind === 'page') window.restore(record.page, record.entries);
      else if (record.kind === 'skipped') window.skipped = new OffsetRanges(record.ranges);
      else if (record.kind === 'headers') {
        window.obsoleteHeaders.delete(record.offset);
        if (record.headers === null) window.headers.delete(record.offset);
        else window.headers.set(record.offset, record.headers);
      } else {
        window.backlog = record.backlog;
        window.lost = window.storedLost = record.lost;
        window.storedNext = record.next ?? undefined;
        window.next = record.next ?? queue.startOf(record.source);
      }
      if (window.size > WINDOW_SIZE && queue.id.startsWith('queue:')) this.large.add(window);
      else this.large.delete(window);
      if (window.isStored) this.touch(window);
      else this.#forget(window);
    }
    if (queue.own === undefined && queue.starts.size + queue.windows.size === 0) this.queues.delete(queue.id);
  }

  /** Finds the headers that the previous owner had yet to delete. */
  loaded(): void {
    for (const queue of this.queues.values())
      for (const window of queue.windows.values())
        for (const offset of window.headers.keys()) if (window.get(offset) === undefined) window.remove(offset);
  }

  touch(window: QueueWindow): void {
    this.#touched.add(window);
  }

  /** The earliest due time of any window. */
  next(): number {
    for (const window of this.#touched) {
      const at = Math.min(window.due, window.dying(1).length > 0 ? window.deadLetterAt : Number.POSITIVE_INFINITY);
      if (window.obsoleteHeaders.size > 0) this.due.set(window, 0);
      else if (at === Number.POSITIVE_INFINITY) this.due.delete(window);
      else this.due.set(window, at);
    }
    this.#touched.clear();
    return this.due.next;
  }

  #forget(window: QueueWindow): void {
    window.queue.windows.delete(keyOf(window.source.topicId, window.source.shard));
    this.#touched.delete(window);
    this.due.delete(window);
  }
}

function withoutExpired<T extends { readonly until: number }>(all: Map<string, T>, now: number): Map<string, T> {
  for (const [id, { until }] of all) {
    if (until > now) break;
    all.delete(id);
  }
  return all;
}
