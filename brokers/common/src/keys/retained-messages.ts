import {
  type Clock,
  type Counter,
  deletionTime,
  isStorageError,
  type Logger,
  type Metrics,
  type Nodes,
  Pace,
  type Shard,
  type StorageAdapter,
  StorageError,
  type StoredRecord,
  sleep,
  type Timer,
  type Topic,
} from '@robustmq/core';
import type { Filterable } from '../filter/record-filter.ts';
import { type Message, secondsLeft, withExpiry } from '../message/message.ts';
import { toRecord } from '../message/record.ts';
import type { TopicMapping } from '../topics/mapping.ts';
import { shardOf } from '../topics/partitioner.ts';
import { CopiesElsewhere, type WantedCopies } from './copies-elsewhere.ts';
import { type About, KeyIndex, nameIn } from './key-index.ts';
import { recordsAt } from './records-at.ts';
import { RETAINED_SINCE, RetainedCopy } from './retained-copy.ts';
import {
  meaningOf,
  type RetainedMessage,
  reachedIn,
  retainedMessage,
  type SourceId,
  sourceText,
} from './retained-records.ts';
import { sweepRetained } from './retained-sweep.ts';

/** On a topic whose retained messages are copied. All others are never decoded for them. */
const ANNOTATION = 'mqtt.retained';
const RETRY_MS = 100;
const SWEEP_MS = 60_000;
const MAX_NAMES = 1_000_000;
const SLACK = 1.1;
const NO_BYTES = new Uint8Array(0);
/** A node may hear of it later than others that a topic takes part. */
const HEARSAY_MS = 2000;
const LOOK_MS = 10;
/** How long a shard is waited for that another node takes over. */
const FAILOVER_MS = 15_000;

export interface RetainedMessagesOptions {
  readonly storage: StorageAdapter;
  readonly mapping: TopicMapping;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Topic names that may have one; a million unless said otherwise, which need 0.1 GB of memory. */
  readonly maxNames?: number;
  /** Told of each message that is left out because it has expired. */
  readonly expired?: () => void;
  /** In a cluster: the same broker on the other nodes, and what begins the names of services. */
  readonly cluster?: { readonly nodes: Nodes; readonly broker: string } | undefined;
}

/** The newest message with the retain flag of each topic name. They are copied from the log into `__retained`: publishing writes nothing beside the message. */
export class RetainedMessages {
  readonly #options: RetainedMessagesOptions;
  readonly #index: KeyIndex;
  readonly #topic: Topic;
  readonly #maxNames: number;
  readonly #refused: Counter;
  /** Those of this node, by the index of their shard. */
  readonly #copies = new Map<number, RetainedCopy>();
  readonly #elsewhere: CopiesElsewhere | undefined;
  /** Topics that take part, by id. */
  readonly #topics = new Map<string, Topic>();
  readonly #joining = new Map<string, Promise<void>>();
  /** By topic id: looks at whether all is in the index that was there when they began. */
  readonly #looks = new Map<string, { readonly now: Promise<void>; next: Promise<void> | undefined }>();
  /** How far each source has been copied, as the log says. */
  readonly #reached = new Map<string, number>();
  /** Names that were deleted, and sources where: their records have no payload. */
  readonly #deleted = new Set<string>();
  readonly #unfollow: () => void;
  readonly #stop = new AbortController();
  #sweep: Timer | undefined;

  /** What is stored is read behind that. @throws META_UNAVAILABLE */
  static async open(options: RetainedMessagesOptions): Promise<RetainedMessages> {
    return new RetainedMessages(options, await options.storage.internalTopic('__retained'));
  }

  private constructor(options: RetainedMessagesOptions, topic: Topic) {
    const { storage, metrics } = options;
    this.#options = options;
    this.#topic = topic;
    this.#maxNames = options.maxNames ?? MAX_NAMES;
    this.#refused = metrics.counter(
      'robust_retained_refused_total',
      'Retained messages refused because too many topic names have one',
    );
    this.#index = new KeyIndex(storage.shards(topic), { ...options, about: (record) => this.#about(record) });
    const { cluster } = options;
    this.#elsewhere =
      cluster &&
      new CopiesElsewhere({
        ...{ ...options, ...cluster, topic },
        service: `${cluster.broker}.retained`,
        passedHere: (wanted) => this.#passedHere(wanted),
      });
    this.#unfollow = storage.follow(topic, {
      gained: (shard) => this.#gain(shard),
      lost: ({ index }) => {
        this.#copies.get(index)?.stop();
        this.#copies.delete(index);
      },
    });
    metrics.gauge('robust_retained_messages', 'Retained messages of MQTT', () => this.count);
    for (const known of storage.topics()) this.#changed(known);
    void this.#follow();
    this.#sweepLater();
  }

  get count(): number {
    return this.#index.size - this.#deleted.size;
  }

  /**
   * To be called before a message with the retain flag is appended to a topic. `undefined`: it takes part already; else it does when this resolves.
   * @throws BACKPRESSURE when the message would be one too many; what replaces or deletes one is always taken
   */
  takePart(topic: Topic, message?: Pick<Message, 'topic' | 'payload'>): Promise<void> | undefined {
    if (
      this.count >= this.#maxNames &&
      message !== undefined &&
      message.payload.length > 0 &&
      !this.#has(message.topic)
    )
      return Promise.reject(tooMany(this.#maxNames));
    if (this.#topics.has(topic.id)) return undefined;
    let joining = this.#joining.get(topic.id);
    if (joining === undefined) {
      joining = this.#join(topic).finally(() => this.#joining.delete(topic.id));
      this.#joining.set(topic.id, joining);
    }
    return joining;
  }

  /**
   * What a topic filter matches, in pieces, with everything that could be read when this was called. Expired messages are
   * left out, and those whose record `keeps` does not want. With `after`, only names above it come, sorted; '' gives all.
   */
  async *find(
    filter: string,
    keeps?: (record: Filterable) => boolean,
    after?: string,
  ): AsyncGenerator<readonly RetainedMessage[]> {
    const { mapping, storage, clock } = this.#options;
    await this.#copied((topic) => mapping.mayHold(topic, filter));
    const pace = new Pace(clock);
    // most records come from the same source as the one before
    let last = { topicId: '', shard: 0, home: 0 };
    const homeOf = (source: SourceId): number => {
      if (source.topicId !== last.topicId || source.shard !== last.shard)
        last = { ...source, home: this.#homeOf(source) };
      return last.home;
    };
    const matching = after === undefined ? this.#index.match(filter) : this.#index.matchSorted(filter, after);
    for await (const records of matching) {
      const now = deletionTime(clock);
      const messages: RetainedMessage[] = [];
      for (const record of records) {
        const turn = pace.step();
        if (turn !== undefined) await turn;
        const found = retainedMessage(record, homeOf);
        const topic = found && storage.topicById(found.topicId);
        if (found === undefined || topic === undefined) continue;
        const message = withExpiry(found.message, record, topic.settings);
        // the copy has another key than the record had
        const original = () =>
          toRecord(
            message,
            mapping.destination(message.topic, (name) => name === topic.name),
          );
        if (keeps !== undefined && !keeps(original())) continue;
        if ((secondsLeft(message, now) ?? 1) > 0) messages.push(message);
        else this.#options.expired?.();
      }
      if (messages.length > 0) yield messages;
    }
  }

  /**
   * A message that {@link find} gave, also when it has been replaced or cleared since. `undefined`: compaction has removed it.
   * @throws when it cannot be read for now
   */
  async at([home, offset]: NonNullable<RetainedMessage['copy']>): Promise<RetainedMessage | undefined> {
    const { storage, clock } = this.#options;
    const shard = storage.shard(this.#topic, home);
    for await (const [record] of recordsAt(shard, [offset], { clock, patienceMs: FAILOVER_MS, gone: () => {} }))
      if (record !== undefined) return retainedMessage(record, () => home)?.message;
    return undefined;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#sweep?.cancel();
    this.#elsewhere?.close();
    this.#unfollow();
    for (const copy of this.#copies.values()) copy.stop();
    this.#index.close();
  }

  #has(name: string): boolean {
    return this.#index.sourcesOf(nameIn(Buffer.from(name))).length > 0;
  }

  /** Resolves when what is stable in these topics now is in the index. */
  async #copied(isWanted: (topic: Topic) => boolean): Promise<void> {
    const topics = [...this.#topics.values()].filter(isWanted);
    await Promise.all(topics.map(({ id }) => this.#settled(id)));
  }

  /** A look at ten thousand shards takes a while: whoever comes meanwhile shares the next one. */
  #settled(topicId: string): Promise<void> {
    const look = this.#looks.get(topicId);
    if (look !== undefined) {
      look.next ??= look.now.then(() => this.#settled(topicId));
      return look.next;
    }
    const now = this.#look(topicId).finally(() => this.#looks.delete(topicId));
    this.#looks.set(topicId, { now, next: undefined });
    return now;
  }

  async #look(topicId: string): Promise<void> {
    const done = new Set<number>();
    for (let left = this.#homesOf(topicId); left.length > 0; left = left.filter((home) => !done.has(home)))
      await Promise.all(
        left.map(async (home) => {
          const copy = this.#copies.get(home);
          await (copy === undefined ? this.#elsewhere?.passed({ topicId, homes: [home] }) : copy.passed(topicId));
          // else it has come here meanwhile, or gone
          if (this.#copies.get(home) === copy) done.add(home);
        }),
      );
    await this.#index.caughtUp();
  }

  /** Shards of `__retained` that a topic is copied to. */
  #homesOf(topicId: string): number[] {
    const shards = this.#topics.get(topicId)?.shards ?? 0;
    return [...new Set(Array.from({ length: shards }, (_, shard) => this.#homeOf({ topicId, shard })))];
  }

  /** @throws NOT_OWNER */
  async #passedHere({ topicId, homes }: WantedCopies): Promise<void> {
    const { clock } = this.#options;
    const until = clock.monotonic() + HEARSAY_MS;
    while (!this.#topics.has(topicId) && clock.monotonic() < until) await sleep({ clock }, LOOK_MS);
    for (const home of homes) {
      const copy = this.#copies.get(home);
      await copy?.passed(topicId);
      if (copy === undefined || this.#copies.get(home) !== copy)
        throw new StorageError('NOT_OWNER', `__retained/${home} is not copied here`);
    }
  }

  /** Called for each record of `__retained`, in order. */
  #about(record: StoredRecord): About | undefined {
    const { value } = record;
    const key = nameIn(record.key ?? NO_BYTES);
    const meaning = meaningOf(key);
    if (meaning === undefined) return undefined;
    const { name, source } = meaning;
    if (name === undefined) {
      if (value === null) this.#reached.delete(source);
      else this.#reached.set(source, reachedIn(record));
      return undefined;
    }
    if (value?.length === 0) this.#deleted.add(key);
    else if (this.#deleted.size > 0) this.#deleted.delete(key);
    return { name, source };
  }

  #sweepLater(): void {
    const { clock, logger, storage } = this.#options;
    if (this.#stop.signal.aborted) return;
    this.#sweep = clock.timer(SWEEP_MS, () => {
      sweepRetained({
        storage,
        index: this.#index,
        deleted: this.#deleted,
        sources: this.#reached.keys(),
        copyTo: (source) => this.#copies.get(this.#homeOf(source)),
        settled: async () => {
          await this.#copied(() => true);
          return ![...this.#copies.values()].some(({ isFailing }) => isFailing);
        },
      })
        .catch((err: unknown) => {
          if (!this.#stop.signal.aborted) logger.warn({ err }, 'deleted retained messages are cleared away later');
        })
        .finally(() => this.#sweepLater());
    });
  }

  /** The shard of `__retained` that a source is copied to. */
  #homeOf({ topicId, shard }: SourceId): number {
    return shardOf(Buffer.from(`${topicId}/${shard}`), this.#topic.shards);
  }

  #gain(shard: Shard): void {
    const reached = (source: SourceId): number | undefined => this.#reached.get(sourceText(source));
    // what was acknowledged just before it was full is kept
    const isFull = (): boolean => this.#index.size >= SLACK * this.#maxNames;
    const refused = this.#refused;
    const copy = new RetainedCopy(shard, this.#index, { ...this.#options, reached, isFull, refused });
    this.#copies.set(shard.index, copy);
    for (const topic of this.#topics.values()) this.#addTo(topic, copy);
  }

  async #join({ name }: Topic): Promise<void> {
    const { storage, clock } = this.#options;
    for (;;)
      try {
        const annotations = { [ANNOTATION]: 'true', [RETAINED_SINCE]: String(clock.wall()) };
        this.#changed(await storage.alterTopic(name, { annotations }));
        return;
      } catch (error) {
        // somebody else has changed the topic at the same time
        if (!isStorageError(error, 'META_GUARD_FAILED')) throw error;
        await sleep({ clock }, RETRY_MS);
      }
  }

  /** The topic may take part now, or have more shards than before. */
  #changed(topic: Topic): void {
    if (topic.annotations?.[ANNOTATION] === undefined || this.#topics.get(topic.id)?.shards === topic.shards) return;
    this.#topics.set(topic.id, topic);
    for (const copy of this.#copies.values()) this.#addTo(topic, copy);
  }

  #addTo(topic: Topic, copy: RetainedCopy): void {
    for (let shard = 0; shard < topic.shards; shard++)
      if (this.#homeOf({ topicId: topic.id, shard }) === copy.shard.index)
        copy.add(this.#options.storage.shard(topic, shard));
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stop;
    const { storage, clock, logger } = this.#options;
    while (!signal.aborted)
      try {
        for await (const { type, topic } of storage.watch(signal)) {
          if (type !== 'deleted') this.#changed(topic);
          else if (this.#topics.delete(topic.id)) for (const copy of this.#copies.values()) copy.drop(topic.id);
        }
        return;
      } catch (err) {
        if (signal.aborted) return;
        logger.warn({ err }, 'the list of topics cannot be followed; trying again');
        await sleep({ clock }, RETRY_MS);
      }
  }
}

function tooMany(most: number): StorageError {
  return new StorageError('BACKPRESSURE', `${most} topic names have a retained message, no more can`, {
    hint: 'Delete some: an empty message with the retain flag does it',
  });
}
