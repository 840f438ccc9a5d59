import type { Shard, StoredRecord, Topic, TopicEvent } from '@robustmq/core';
import { TailReader, type TailStart } from '../../log/tail-reader.ts';
import { hasWildcard } from '../mapping/names.ts';
import type { FeedRecord } from './feed-reader.ts';
import type { LiveFeedOptions } from './live-feed-options.ts';
import { NameIndex, NameIndexes } from './name-index.ts';

interface FilterEntry {
  count: number;
  readonly tails: Set<TailEntry>;
}

interface TailEntry {
  readonly id: string;
  readonly topicId: string;
  readonly reader: TailReader;
  uses: number;
  /** Set while subscribers of this shard are offline. Indexes the messages since they left. */
  held?: { readonly index: NameIndex; to: number; until: number } | undefined;
}

export interface TailEvents {
  records(tail: TailReader, records: readonly StoredRecord[], next: number): void;
  began(tail: TailReader): void;
  stopped(tail: TailReader): void;
}

/**
 * The tail readers of a live feed, one per shard. A reader runs while a subscribed filter may match its shard, or while
 * an offline subscriber of the shard may return.
 */
export class FeedTails {
  readonly #options: LiveFeedOptions;
  readonly #events: TailEvents;
  readonly #filters = new Map<string, FilterEntry>();
  readonly #tails = new Map<string, TailEntry>();
  readonly #indexes = new NameIndexes();
  /** Topics that did not exist when a subscriber to them disconnected, with the time until which it may return. */
  readonly #awaitedTopics = new Map<string, number>();
  /** The last known shard count of each topic, by topic id. */
  readonly #shardCounts = new Map<string, number>();

  constructor(options: LiveFeedOptions, events: TailEvents) {
    this.#options = options;
    this.#events = events;
  }

  get size(): number {
    return this.#tails.size;
  }

  ofFilter(filter: string): TailReader[] {
    const readers: TailReader[] = [];
    for (const { reader } of this.#filters.get(filter)?.tails ?? []) readers.push(reader);
    return readers;
  }

  ofShard(shard: Shard): TailReader | undefined {
    return this.#entryOf(shard)?.reader;
  }

  /** The index of the shard's messages, if some of its subscribers are offline. */
  indexOf({ shard }: TailReader): NameIndex | undefined {
    return this.#entryOf(shard)?.held?.index;
  }

  /** Adds a subscription to the filter, and starts the tail readers that it needs. */
  acquire(filter: string): void {
    const known = this.#filters.get(filter);
    if (known !== undefined) {
      known.count++;
      return;
    }
    const use: FilterEntry = { count: 1, tails: new Set() };
    this.#filters.set(filter, use);
    for (const topic of this.#candidateTopics(filter))
      if (this.#options.mapping.mayHold(topic, filter)) this.#addTopic(use, topic, 'end');
  }

  release(filter: string): void {
    const use = this.#filters.get(filter);
    if (use === undefined || --use.count > 0) return;
    this.#filters.delete(filter);
    for (const tail of use.tails) this.#releaseTail(tail);
  }

  /** Keeps reading the shards of these filters for `forMs`, and indexes their messages. */
  hold(filters: Iterable<string>, forMs: number): void {
    const until = this.#options.clock.monotonic() + forMs;
    for (const filter of filters) {
      if (!this.#indexes.enableFor(filter)) continue;
      for (const tail of this.#filters.get(filter)?.tails ?? []) this.#hold(tail, tail.reader.position, until);
      const { storage, mapping } = this.#options;
      for (const name of mapping.configured(filter))
        if (storage.topic(name) === undefined) this.#awaitedTopics.set(name, until);
    }
  }

  /** Adds the messages that were read up to `next` to the shard's index, if it has one. */
  addToIndex({ shard }: TailReader, messages: readonly FeedRecord[], next: number): void {
    const use = this.#entryOf(shard);
    if (use?.held === undefined) return;
    const { index, to, until } = use.held;
    index.add(
      to,
      next,
      messages.map(({ offset, message }) => ({ offset, name: message.topic })),
    );
    use.held.to = next;
    if (until < this.#options.clock.monotonic()) this.#endHold(use);
  }

  /** Existing subscriptions read new topics and added shards from the beginning. */
  onTopic({ type, topic }: TopicEvent): void {
    const known = this.#shardCounts.get(topic.id);
    if (type === 'deleted') this.#shardCounts.delete(topic.id);
    else this.#shardCounts.set(topic.id, topic.shards);
    if (type === 'altered' && known === topic.shards) return;
    const until = this.#awaitedTopics.get(topic.name);
    if (type === 'created' && until !== undefined) {
      this.#awaitedTopics.delete(topic.name);
      const use: FilterEntry = { count: 1, tails: new Set() };
      this.#addTopic(use, topic, 0);
      for (const tail of use.tails) {
        this.#hold(tail, 0, until);
        this.#releaseTail(tail);
      }
    }
    for (const filter of this.#filtersThatMayRead(topic)) {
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

  close(): void {
    for (const { reader } of this.#tails.values()) reader.stop();
    this.#tails.clear();
    this.#filters.clear();
  }

  #entryOf(shard: Shard): TailEntry | undefined {
    return this.#tails.get(`${shard.topic.id}/${shard.index}`);
  }

  #hold(tail: TailEntry, from: number, until: number): void {
    if (tail.held === undefined) tail.uses++;
    tail.held ??= { index: new NameIndex(this.#indexes), to: from, until };
    tail.held.until = Math.max(tail.held.until, until);
  }

  /** The shard's offline subscribers have either returned or expired by now. */
  #endHold(tail: TailEntry): void {
    if (tail.held === undefined) return;
    this.#indexes.forget(tail.held.index);
    tail.held = undefined;
    this.#releaseTail(tail);
  }

  #began(tail: TailReader): void {
    const held = this.#entryOf(tail.shard)?.held;
    // otherwise the index would claim that all earlier offsets hold no matches
    if (held !== undefined) held.to = tail.first;
    this.#events.began(tail);
  }

  /** Topics that the filter may read. A topic's name is a single level, so most filters match at most one. */
  #candidateTopics(filter: string): Iterable<Topic> {
    const { storage, mapping } = this.#options;
    const [first = ''] = filter.split('/', 1);
    if (hasWildcard(first)) return storage.topics();
    const names = new Set([first, ...mapping.configured(filter)]);
    return [...names].map((name) => storage.topic(name)).filter((topic) => topic !== undefined);
  }

  #addTopic(use: FilterEntry, topic: Topic, start: TailStart): void {
    for (const shard of this.#options.storage.shards(topic)) {
      const id = `${topic.id}/${shard.index}`;
      let tail = this.#tails.get(id);
      if (tail === undefined) {
        const reader = new TailReader(shard, start, {
          ...this.#options,
          records: (from, records, next) => this.#events.records(from, records, next),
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

  #releaseTail(tail: TailEntry): void {
    if (--tail.uses > 0) return;
    tail.reader.stop();
    this.#tails.delete(tail.id);
    this.#events.stopped(tail.reader);
  }

  /**
   * Filters that may read the topic. Unless the mapping mentions the topic, its name is a single level, which few
   * filters match.
   */
  #filtersThatMayRead({ name }: Topic): Iterable<string> {
    const { rules, catchAll } = this.#options.mapping;
    if (name === catchAll || rules.some(({ topic }) => topic === name)) return this.#filters.keys();
    return [name, `${name}/#`, '+', '+/#', '#'];
  }
}
