import {
  type Clock,
  type Counter,
  deletionTime,
  isStorageError,
  type Logger,
  type Metrics,
  Pace,
  type Shard,
  type StorageAdapter,
  type StoredRecord,
  sleep,
  type Topic,
  type TopicEvent,
} from '@robustmq/core';
import type { Filterable } from '../../filter/record-filter.ts';
import { RecordReader, sliceEnd } from '../../log/records-in.ts';
import { TailReader, type TailStart } from '../../log/tail-reader.ts';
import { retried } from '../../state/retried.ts';
import type { TopicMapping } from '../mapping/mapping.ts';
import { hasWildcard } from '../mapping/names.ts';
import { SubscriptionTrie } from '../mapping/trie.ts';
import { type Message, secondsLeft, withExpiry } from '../message/message.ts';
import { fromRecord } from '../message/record.ts';
import type { Inbox } from './inbox.ts';
import { NameIndex, NameIndexes } from './name-index.ts';
import { RecentReads } from './recent-reads.ts';
import { SharedScan } from './shared-scan.ts';
import { Match, NO_FIELDS, type Subscription, wants } from './subscription.ts';
import { followTopics } from '../../topics/follow-topics.ts';
import { offsetAfterTrim } from '../../log/read-shard.ts';

export interface LiveFeedOptions {
  readonly protocol: string;
  readonly storage: StorageAdapter;
  readonly mapping: TopicMapping;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Size of one read, at the tail or at a subscriber's own cursor. */
  readonly readBytes: number;
  readonly maxDecompressedBytes: number;
  /** A subscriber that lags by more than this loses QoS 0 messages. Defaults to one minute. */
  readonly maxLagMs?: number;
}

/** Where a subscription starts to read existing messages: an offset in each shard, or a wall time in ms. */
export type HistoryStart = { readonly offset: number } | { readonly timestamp: number };

/** A record converted for delivery over MQTT. */
export interface FeedRecord {
  readonly offset: number;
  readonly message: Message;
  readonly client: string | undefined;
  /** Key and headers, for filters. */
  readonly stored?: Filterable;
}

/**
 * Feeds this node's live subscribers. Each shard has one tail reader, which starts with the first subscription that may
 * match it and stops with the last. Messages fan out through the subscription trie.
 */
export class LiveFeed {
  readonly droppedSlow: Counter;
  readonly fellBehind: Counter;
  readonly skipped: Counter;
  readonly expired: Counter;
  readonly #unnamed: Counter;
  readonly #options: LiveFeedOptions;
  readonly #trie = new SubscriptionTrie<Inbox, Subscription>();
  readonly #filters = new Map<string, FilterUse>();
  readonly #tails = new Map<string, TailUse>();
  readonly #indexes = new NameIndexes();
  /** Topics that did not exist when a subscriber to them disconnected, with the time until which it may return. */
  readonly #awaited = new Map<string, number>();
  readonly #scans = new Map<TailReader, SharedScan>();
  /** The last known shard count of each topic, by topic id. */
  readonly #shardsOf = new Map<string, number>();
  readonly #recent: RecentReads;
  readonly #stop = new AbortController();
  #last: LastMatch = { name: '', client: undefined, changes: -1, found: new Map(), filtered: new Map() };

  constructor(options: LiveFeedOptions) {
    this.#options = options;
    this.#recent = new RecentReads(options.clock);
    const { metrics, protocol } = options;
    const labels = { protocol };
    this.droppedSlow = metrics.counter(
      'robust_subscriber_dropped_total',
      'QoS 0 messages not delivered because the subscriber did not keep up',
      labels,
    );
    this.fellBehind = metrics.counter(
      'robust_subscriber_fell_behind_total',
      'Times a subscriber fell behind the shared tail of a shard and switched to its own cursor',
      labels,
    );
    this.skipped = metrics.counter(
      'robust_subscriber_skipped_total',
      'Offsets that retention removed before a slow subscriber had read them',
      labels,
    );
    this.#unnamed = metrics.counter(
      'robust_records_without_mqtt_name_total',
      'Records not delivered to MQTT because the key is not a valid topic name or a header is not a valid property',
      labels,
    );
    this.expired = metrics.counter(
      'robust_messages_expired_total',
      'Messages not delivered because they had expired',
      labels,
    );
    metrics.gauge('robust_subscriptions', 'Subscriptions of live subscribers', () => this.#trie.size, labels);
    metrics.gauge('robust_tail_readers', 'Shards read for live subscribers', () => this.#tails.size, labels);
    void followTopics(options, { signal: this.#stop.signal, retryMs: RETRY_MS }, (event) => this.#onTopic(event));
  }

  get tails(): number {
    return this.#tails.size;
  }

  get subscriptions(): number {
    return this.#trie.size;
  }

  /** Whether any subscription on this node matches the name. */
  hasSubscriber(name: string): boolean {
    return this.#trie.has(name);
  }

  /**
   * Resolves when the subscription is active. The subscriber then gets every message committed from now on, and none
   * committed before the call unless `from` asks for it.
   * @returns false if this replaced a subscription with the same filter
   */
  async subscribe(inbox: Inbox, subscription: Subscription, from?: HistoryStart): Promise<boolean> {
    const { filter } = subscription;
    const use = this.#acquire(filter);
    const tails = [...use.tails].map(({ reader }) => reader);
    await Promise.all(tails.map((tail) => tail.caughtUp(TRANSACTION_WAIT_MS)));
    const starts = from === undefined ? [] : await Promise.all(tails.map((tail) => startIn(tail.shard, from)));
    const before = inbox.closed ? undefined : this.#trie.set(filter, inbox, subscription);
    if (inbox.closed || before !== undefined) this.#releaseFilter(filter);
    if (inbox.closed) return false;
    inbox.joined(subscription);
    for (const [at, start] of starts.entries()) {
      const tail = tails[at];
      if (tail !== undefined && !tail.stopped) inbox.rewind(tail, start, subscription);
    }
    return before === undefined;
  }

  /**
   * Restores a returning subscriber's subscriptions and positions, and resolves when they are active. A shard without a
   * position is read from the beginning. `startOf` gives a subscription's own start offsets, where those may be later.
   */
  async resume(
    inbox: Inbox,
    subscriptions: readonly Subscription[],
    positionOf: (shard: Shard) => number | undefined,
    startOf?: (subscription: Subscription) => ReadonlyMap<Shard, number> | undefined,
  ): Promise<void> {
    const tails = new Set(subscriptions.flatMap(({ filter }) => [...this.#acquire(filter).tails]));
    await Promise.all([...tails].map(({ reader }) => reader.caughtUp()));
    if (inbox.closed) {
      for (const { filter } of subscriptions) this.#releaseFilter(filter);
      return;
    }
    for (const subscription of subscriptions) {
      this.#trie.set(subscription.filter, inbox, subscription);
      inbox.joined(subscription);
    }
    for (const { reader } of tails) inbox.resume(reader, positionOf(reader.shard) ?? 0);
    for (const subscription of subscriptions)
      for (const [shard, start] of startOf?.(subscription) ?? []) {
        const reader = this.#tails.get(`${shard.topic.id}/${shard.index}`)?.reader;
        if (reader !== undefined && !inbox.isPast(reader, start)) inbox.rewind(reader, start, subscription);
      }
  }

  /** The start offset of a new subscription in each shard that it reads. */
  starts(inbox: Inbox, subscription: Subscription): Map<Shard, number> {
    const found = new Map<Shard, number>();
    for (const { reader } of this.#filters.get(subscription.filter)?.tails ?? []) {
      const start = inbox.startOf(reader, subscription);
      if (Number.isFinite(start)) found.set(reader.shard, start);
    }
    return found;
  }

  /** Delivers, or redelivers, the messages from these positions on. */
  rewind(inbox: Inbox, positions: ReadonlyMap<Shard, number>): void {
    for (const [filter, subscription] of inbox.subscriptions)
      for (const { reader } of this.#filters.get(filter)?.tails ?? []) {
        const from = positions.get(reader.shard) ?? 0;
        if (!reader.stopped && inbox.isPast(reader, from)) inbox.rewind(reader, from, subscription);
      }
  }

  /** The subscriber's position in each shard that it reads. Everything below was offered to it. */
  positions(inbox: Inbox): Map<Shard, number> {
    const found = new Map<Shard, number>();
    for (const filter of inbox.subscriptions.keys())
      for (const { reader } of this.#filters.get(filter)?.tails ?? []) found.set(reader.shard, inbox.position(reader));
    return found;
  }

  /** @returns whether there was such a subscription. */
  unsubscribe(inbox: Inbox, filter: string): boolean {
    if (this.#trie.delete(filter, inbox) === undefined) return false;
    inbox.left(filter);
    this.#releaseFilter(filter);
    return true;
  }

  /** Removes the subscriber. */
  leave(inbox: Inbox): void {
    for (const filter of [...inbox.subscriptions.keys()]) this.unsubscribe(inbox, filter);
    inbox.close();
  }

  /** For a subscriber that reads behind the tail. */
  async readBehind(
    tail: TailReader,
    from: number,
    maxBytes: number = this.#options.readBytes,
    pace: Pace = new Pace(this.#options.clock),
  ): Promise<{ records: FeedRecord[]; next: number }> {
    const { signal } = this.#stop;
    let rest = this.#recent.takeRest(tail.shard, from);
    if (rest === undefined) {
      const read = await tail.shard.read(from, { maxBytes, isolation: 'stable', signal });
      rest = { reader: new RecordReader(read, from, this.#options), end: read.next };
    }
    const stored = await rest.reader.take(pace);
    const next = rest.reader.next ?? rest.end;
    const records: FeedRecord[] = [];
    for (let at = 0, end = 0; at < stored.length; at = end) {
      end = sliceEnd(stored, at, RECORDS_PER_CLOCK_CHECK);
      records.push(...this.#toMessages(tail.shard, stored.slice(at, end)));
      await pace.turn();
    }
    if (next < rest.end && !signal.aborted) this.#recent.keepRest(tail.shard, rest);
    return { records, next };
  }

  /**
   * For a subscriber that disconnects and may return within `forMs`: until then, the offsets of its messages are
   * indexed so that it can skip the others. Call this before {@link leave}.
   */
  hold(inbox: Inbox, forMs: number): void {
    const until = this.#options.clock.monotonic() + forMs;
    for (const filter of inbox.subscriptions.keys()) {
      if (!this.#indexes.expect(filter)) continue;
      for (const tail of this.#filters.get(filter)?.tails ?? []) this.#hold(tail, tail.reader.position, until);
      const { storage, mapping } = this.#options;
      for (const name of mapping.configured(filter))
        if (storage.topic(name) === undefined) this.#awaited.set(name, until);
    }
  }

  /**
   * Reads one record for redelivery, even if it has expired since. Resolves to `undefined` if it no longer exists.
   * @throws if it is temporarily unreadable
   */
  async recordAt(shard: Shard, offset: number): Promise<FeedRecord | undefined> {
    const { logger } = this.#options;
    try {
      const record = this.#recent.record(shard, offset) ?? (await this.#readAt(shard, offset));
      const known = record && fromRecord(shard.topic, record, this.#options.mapping);
      if (record === undefined || known === undefined) return undefined;
      const message = withExpiry(known.message, record, shard.topic.settings);
      return { offset, message, client: known.client, stored: record };
    } catch (err) {
      // an unavailable store or a stopping node does not mean that the record is gone
      if (isStorageError(err) && (err.retryable || this.#stop.signal.aborted)) throw err;
      logger.debug(
        { err, topic: shard.topic.name, shard: shard.index, offset },
        'cannot reread a message for redelivery',
      );
      return undefined;
    }
  }

  /** The shared scan for subscribers behind this tail. */
  scan(tail: TailReader): SharedScan {
    let scan = this.#scans.get(tail);
    if (scan === undefined) {
      const { clock, maxLagMs = MAX_LAG_MS } = this.#options;
      scan = new SharedScan(tail, {
        clock,
        maxLagMs,
        skip: (from, filters) =>
          this.#useOf(tail)?.held?.index.next(from, tail.position, filters) ?? { at: from, isAlone: false },
        read: (from, amount, pace) => {
          const { readBytes } = this.#options;
          return this.#readOn(tail, from, { batch: 1, piece: readBytes, much: 8 * readBytes }[amount], pace);
        },
        dropped: () => void this.droppedSlow.value++,
        failed: (inbox, error) => this.failed(inbox, error),
      });
      this.#scans.set(tail, scan);
    }
    return scan;
  }

  /** Removes a subscriber whose session threw, which is a bug. */
  failed(inbox: Inbox, err: unknown): void {
    this.#options.logger.error(
      { err, client: inbox.sink.clientId },
      'dropping a subscriber because of an internal broker error',
    );
    this.leave(inbox);
  }

  pause(): Promise<void> {
    return sleep({ clock: this.#options.clock }, RETRY_MS);
  }

  close(): void {
    this.#stop.abort();
    for (const { reader } of this.#tails.values()) reader.stop();
    for (const scan of this.#scans.values()) scan.close();
    this.#tails.clear();
    this.#filters.clear();
    this.#recent.clear();
  }

  async #readAt(shard: Shard, offset: number): Promise<StoredRecord | undefined> {
    const { clock } = this.#options;
    const { signal } = this.#stop;
    const maxBytes = this.#recent.isContinuedBy(shard, offset) ? READ_AHEAD_BYTES : 1;
    const options = { maxBytes, isolation: 'stable' as const, signal };
    const read = await retried(clock, clock.monotonic() + RECORD_TIMEOUT_MS, () => shard.read(offset, options));
    const reader = new RecordReader(read, offset, this.#options);
    const stored = await reader.take(new Pace(clock));
    if (!signal.aborted) this.#recent.keep(shard, stored, reader.next ?? read.next);
    return stored.find((one) => one.offset === offset);
  }

  async #readOn(
    tail: TailReader,
    from: number,
    maxBytes: number,
    pace: Pace,
  ): Promise<{ records: FeedRecord[]; next: number } | undefined> {
    try {
      return await this.readBehind(tail, from, maxBytes, pace);
    } catch (error) {
      const next = offsetAfterTrim(error);
      if (next === undefined) return undefined;
      // retention removed the records before these subscribers read them
      this.skipped.value += next - from;
      return { records: [], next };
    }
  }

  #useOf({ shard }: TailReader): TailUse | undefined {
    return this.#tails.get(`${shard.topic.id}/${shard.index}`);
  }

  #hold(tail: TailUse, from: number, until: number): void {
    if (tail.held === undefined) tail.uses++;
    tail.held ??= { index: new NameIndex(this.#indexes), to: from, until };
    tail.held.until = Math.max(tail.held.until, until);
  }

  /** The shard's offline subscribers have either returned or expired by now. */
  #release(tail: TailUse): void {
    if (tail.held === undefined) return;
    this.#indexes.forget(tail.held.index);
    tail.held = undefined;
    this.#releaseTail(tail);
  }

  #began(tail: TailReader): void {
    const held = this.#useOf(tail)?.held;
    // otherwise the index would claim that all earlier offsets hold no matches
    if (held !== undefined) held.to = tail.first;
    this.#scans.get(tail)?.tailBegan();
  }

  #fanOut(tail: TailReader, stored: readonly StoredRecord[], next: number): void {
    const messages = this.#toMessages(tail.shard, stored);
    const use = this.#useOf(tail);
    if (use?.held !== undefined) {
      const { index, to, until } = use.held;
      index.add(
        to,
        next,
        messages.map(({ offset, message }) => ({ offset, name: message.topic })),
      );
      use.held.to = next;
      if (until < this.#options.clock.monotonic()) this.#release(use);
    }
    for (const record of messages) {
      const { found, filtered } = this.#matching(record.message.topic, record.client);
      for (const [inbox, match] of found) this.#offer(inbox, match, tail, record);
      if (filtered.size > 0) this.#offerFiltered(filtered, tail, record);
    }
  }

  #offerFiltered(filtered: LastMatch['filtered'], tail: TailReader, record: FeedRecord): void {
    for (const [inbox, { plain, subscriptions }] of filtered) {
      let match: Match | undefined;
      for (const subscription of subscriptions) {
        if (!wants(subscription, record.stored ?? NO_FIELDS)) continue;
        match ??= plain?.copy() ?? new Match();
        match.add(subscription);
      }
      match ??= plain;
      if (match !== undefined) this.#offer(inbox, match, tail, record);
    }
  }

  #offer(inbox: Inbox, match: Match, tail: TailReader, { offset, message }: FeedRecord): void {
    try {
      inbox.offer(match.delivery(tail, offset, message));
    } catch (error) {
      this.failed(inbox, error); // one subscriber's error must not affect the others
    }
  }

  /**
   * Finds the matching subscribers. The last result is cached, because consecutive messages often have the same name.
   */
  #matching(name: string, client: string | undefined): LastMatch {
    const { changes } = this.#trie;
    const last = this.#last;
    if (last.name === name && last.client === client && last.changes === changes) return last;
    const matches = new Map<Inbox, Match>();
    const filtered = new Map<Inbox, FilteredMatch>();
    this.#trie.match(name, (inbox, subscription) => {
      // [MQTT-3.8.3-3]
      if (subscription.noLocal && client === inbox.sink.clientId) return;
      if (subscription.where !== undefined) {
        const known = filtered.get(inbox);
        if (known === undefined) filtered.set(inbox, { plain: undefined, subscriptions: [subscription] });
        else known.subscriptions.push(subscription);
        return;
      }
      let match = matches.get(inbox);
      if (match === undefined) {
        match = new Match();
        matches.set(inbox, match);
      }
      match.add(subscription);
    });
    for (const [inbox, each] of filtered) {
      each.plain = matches.get(inbox);
      matches.delete(inbox);
    }
    this.#last = { name, client, changes, found: matches, filtered };
    return this.#last;
  }

  #toMessages(shard: Shard, stored: readonly StoredRecord[]): FeedRecord[] {
    const found: FeedRecord[] = [];
    const now = deletionTime(this.#options.clock);
    const { topic } = shard;
    for (const record of stored) {
      const known = fromRecord(topic, record, this.#options.mapping);
      const message = known && withExpiry(known.message, record, topic.settings);
      if (message === undefined) this.#unnamed.value++;
      else if ((secondsLeft(message, now) ?? 1) <= 0) this.expired.value++;
      else found.push({ offset: record.offset, message, client: known?.client, stored: record });
    }
    return found;
  }

  #acquire(filter: string): FilterUse {
    const known = this.#filters.get(filter);
    if (known !== undefined) {
      known.count++;
      return known;
    }
    const use: FilterUse = { count: 1, tails: new Set() };
    this.#filters.set(filter, use);
    for (const topic of this.#candidates(filter))
      if (this.#options.mapping.mayHold(topic, filter)) this.#addTopic(use, topic, 'end');
    return use;
  }

  /** Topics that the filter may read. A topic's name is a single level, so most filters match at most one. */
  #candidates(filter: string): Iterable<Topic> {
    const { storage, mapping } = this.#options;
    const [first = ''] = filter.split('/', 1);
    if (hasWildcard(first)) return storage.topics();
    const names = new Set([first, ...mapping.configured(filter)]);
    return [...names].map((name) => storage.topic(name)).filter((topic) => topic !== undefined);
  }

  #releaseFilter(filter: string): void {
    const use = this.#filters.get(filter);
    if (use === undefined || --use.count > 0) return;
    this.#filters.delete(filter);
    for (const tail of use.tails) this.#releaseTail(tail);
  }

  #addTopic(use: FilterUse, topic: Topic, start: TailStart): void {
    for (const shard of this.#options.storage.shards(topic)) {
      const id = `${topic.id}/${shard.index}`;
      let tail = this.#tails.get(id);
      if (tail === undefined) {
        const reader = new TailReader(shard, start, {
          ...this.#options,
          records: (from, records, next) => this.#fanOut(from, records, next),
          began: (one) => this.#began(one),
        });
        tail = { id, topicId: topic.id, reader, uses: 0 };
        this.#tails.set(id, tail);
      }
      if (use.tails.has(tail)) continue;
      use.tails.add(tail);
      tail.uses++;
    }
  }

  #releaseTail(tail: TailUse): void {
    if (--tail.uses > 0) return;
    tail.reader.stop();
    this.#tails.delete(tail.id);
    this.#scans.get(tail.reader)?.close();
    this.#scans.delete(tail.reader);
  }

  /** Existing subscriptions read new topics and added shards from the beginning. */
  #onTopic({ type, topic }: TopicEvent): void {
    const known = this.#shardsOf.get(topic.id);
    if (type === 'deleted') this.#shardsOf.delete(topic.id);
    else this.#shardsOf.set(topic.id, topic.shards);
    if (type === 'altered' && known === topic.shards) return;
    const until = this.#awaited.get(topic.name);
    if (type === 'created' && until !== undefined) {
      this.#awaited.delete(topic.name);
      const use: FilterUse = { count: 1, tails: new Set() };
      this.#addTopic(use, topic, 0);
      for (const tail of use.tails) {
        this.#hold(tail, 0, until);
        this.#releaseTail(tail);
      }
    }
    for (const filter of this.#readersOf(topic)) {
      const use = this.#filters.get(filter);
      if (use === undefined || !this.#options.mapping.mayHold(topic, filter)) continue;
      // shards that are already being read keep their position
      if (type !== 'deleted') this.#addTopic(use, topic, 0);
      else
        for (let index = 0; index < topic.shards; index++) {
          const tail = this.#tails.get(`${topic.id}/${index}`);
          if (tail !== undefined && use.tails.delete(tail)) this.#releaseTail(tail);
        }
    }
  }

  /**
   * Filters that may read the topic. Unless the mapping mentions the topic, its name is a single level, which few
   * filters match.
   */
  #readersOf({ name }: Topic): Iterable<string> {
    const { rules, catchAll } = this.#options.mapping;
    if (name === catchAll || rules.some(({ topic }) => topic === name)) return this.#filters.keys();
    return [name, `${name}/#`, '+', '+/#', '#'];
  }
}

/** The last lookup, valid until the subscriptions change. */
interface LastMatch {
  readonly name: string;
  readonly client: string | undefined;
  readonly changes: number;
  readonly found: ReadonlyMap<Inbox, Match>;
  /** Subscribers whose match depends on the record. They are not in `found`. */
  readonly filtered: ReadonlyMap<Inbox, FilteredMatch>;
}

interface FilteredMatch {
  /** The combined match of the subscriptions without a record filter. */
  plain: Match | undefined;
  readonly subscriptions: Subscription[];
}

interface FilterUse {
  count: number;
  readonly tails: Set<TailUse>;
}

interface TailUse {
  readonly id: string;
  readonly topicId: string;
  readonly reader: TailReader;
  uses: number;
  /** Set while subscribers of this shard are offline. Indexes the messages since they left. */
  held?: { readonly index: NameIndex; to: number; until: number } | undefined;
}

/** The offset of a shard at which history begins. */
async function startIn(shard: Shard, from: HistoryStart): Promise<number> {
  const { logStart, lastStable } = await shard.offsets();
  if ('offset' in from) return Math.min(Math.max(from.offset, logStart), lastStable);
  return (await shard.offsetForTimestamp(from.timestamp))?.offset ?? lastStable;
}

const RETRY_MS = 100;
/**
 * An open transaction, such as that of a will, hides the acknowledged messages after it. A new subscription waits this
 * long so that it starts after them.
 */
const TRANSACTION_WAIT_MS = 500;
/** How long to wait for a shard that another node is taking over. */
const RECORD_TIMEOUT_MS = 15_000;
/** Records between checks of the clock. */
const RECORDS_PER_CLOCK_CHECK = 64;
/** For redelivered messages. */
const READ_AHEAD_BYTES = 32 * 1024;
const MAX_LAG_MS = 60_000;
