import { KeyIndex, keyToName, type RecordIdentity, recordsAt } from '@robustmq/broker-common/internal/log';
import {
  type Message,
  secondsLeft,
  type TopicMapping,
  toRecord,
  withExpiry,
} from '@robustmq/broker-common/internal/mqtt';
import type { Filterable } from '@robustmq/broker-common/internal/topics';
import {
  type Clock,
  type Logger,
  type Metrics,
  type Nodes,
  type RetainedBranch,
  type StorageAdapter,
  StorageError,
  type StoredRecord,
  type Topic,
} from '@robustmq/core';
import { deletionTime, Loop, Pace } from '@robustmq/core/internal/runtime';
import { EnrolledTopics } from './enrolled-topics.ts';
import { LateTopics, type LookupScope } from './late-topics.ts';
import { isRecreated, type RecreatedStarts, RecreatedTopics } from './recreated-topics.ts';
import {
  checkpointOffsetOf,
  parseRetainedKey,
  parseSource,
  type RetainedMessage,
  retainedMessage,
  type SourceId,
  sourceText,
} from './retained-records.ts';
import { sweepRetained } from './retained-sweep.ts';
import { childrenOf, type TreeQuery } from './retained-tree.ts';

const SLASH = 0x2f;
const SWEEP_MS = 60_000;
const MAX_NAMES = 1_000_000;
const HEADROOM_FACTOR = 1.1;
const NO_BYTES = new Uint8Array(0);
/** How long to wait for a shard that another node is taking over. */
const FAILOVER_TIMEOUT_MS = 15_000;

export interface RetainedMessagesOptions {
  readonly storage: StorageAdapter;
  readonly mapping: TopicMapping;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Maximum topic names with a retained message. Defaults to a million, which needs 0.1 GB of memory. */
  readonly maxNames?: number;
  /** Called for each message that is omitted because it has expired. */
  readonly expired?: () => void;
  /** In a cluster: the same broker on the other nodes, and the prefix of its service names. */
  readonly cluster?: { readonly nodes: Nodes; readonly broker: string } | undefined;
}

/**
 * The latest message with the retain flag for each topic name. These are copied from the log into `__retained` in the
 * background, so publishing writes only the message itself.
 */
export class RetainedMessages {
  readonly #options: RetainedMessagesOptions;
  readonly #index: KeyIndex;
  readonly #topic: Topic;
  readonly #maxNames: number;
  readonly #enrolled: EnrolledTopics;
  readonly #lateTopics: LateTopics;
  /** How far each source (a shard of an enrolled topic) has been copied, according to `__retained`. */
  readonly #copiedOffsets = new Map<string, number>();
  /** Keys (name and source) of deleted retained messages. Their records have an empty payload. */
  readonly #deleted = new Set<string>();
  readonly #recreatedStarts: RecreatedStarts = new WeakMap();
  readonly #sweptAt = new Map<string, number>();
  readonly #sweeps: Loop;
  #isClosed = false;

  /** Stored messages are loaded in the background. @throws META_UNAVAILABLE */
  static async open(options: RetainedMessagesOptions): Promise<RetainedMessages> {
    return new RetainedMessages(options, await options.storage.internalTopic('__retained'));
  }

  private constructor(options: RetainedMessagesOptions, topic: Topic) {
    const { storage, metrics, clock, logger } = options;
    this.#options = options;
    this.#topic = topic;
    this.#maxNames = options.maxNames ?? MAX_NAMES;
    const refused = metrics.counter(
      'robust_retained_refused_total',
      'Retained messages refused because too many topic names have one',
    );
    this.#index = new KeyIndex(storage.shards(topic), { ...options, about: (record) => this.#indexRecord(record) });
    this.#lateTopics = new LateTopics({
      ...options,
      indexed: (topicId) => this.#enrolled.waitForTopicIndexed(topicId),
      opened: (topicId) => this.#enrolled.retry(topicId),
    });
    this.#enrolled = new EnrolledTopics(topic, this.#index, {
      ...options,
      reached: (source) => this.#copiedOffsets.get(sourceText(source)),
      // the headroom keeps messages that were acknowledged just before the limit was reached
      isFull: () => this.#index.size >= HEADROOM_FACTOR * this.#maxNames,
      refused,
    });
    metrics.gauge('robust_retained_messages', 'Retained messages of MQTT', () => this.count);
    this.#sweeps = new Loop({
      name: 'retained-sweep',
      intervalMs: SWEEP_MS,
      clock,
      logger,
      round: () => this.#sweep(),
    });
    this.#sweeps.start();
  }

  get count(): number {
    return this.#index.size - this.#deleted.size;
  }

  /**
   * Enrols a topic for copying. Call this before appending a message with the retain flag to it. Returns `undefined` if
   * it is already enrolled.
   * @throws BACKPRESSURE if the message would exceed the limit on names; replacing or deleting a message is always
   * allowed
   */
  enroll(topic: Topic, message?: Pick<Message, 'topic' | 'payload'>): Promise<void> | undefined {
    if (message !== undefined && !this.hasRoomFor(message)) return Promise.reject(tooManyNamesError(this.#maxNames));
    return this.#enrolled.add(topic);
  }

  /**
   * The messages that match a topic filter, in pieces, including everything that was readable at the time of the call.
   * Omits expired messages and those that `keeps` rejects. With `after`, returns only the names after it, sorted; ''
   * returns all.
   */
  async *find(
    filter: string,
    keeps?: (record: Filterable) => boolean,
    after?: string,
    scope?: LookupScope,
  ): AsyncGenerator<readonly RetainedMessage[]> {
    const { mapping, storage, clock } = this.#options;
    const topics = this.#enrolled.all.filter((topic) => mapping.mayHold(topic, filter));
    const isIncluded = await this.#lateTopics.wait(topics, scope);
    const pace = new Pace(clock);
    const recreated = new RecreatedTopics(storage, this.#recreatedStarts);
    // most records come from the same source as the one before
    let last = { topicId: '', shard: 0, home: 0 };
    const homeOf = (source: SourceId): number => {
      if (source.topicId !== last.topicId || source.shard !== last.shard)
        last = { ...source, home: this.#enrolled.retainedShardOf(source) };
      return last.home;
    };
    const matching = after === undefined ? this.#index.match(filter) : this.#index.matchSorted(filter, after);
    for await (const records of matching) {
      const now = deletionTime(clock);
      const messages: RetainedMessage[] = [];
      for (const newest of records) {
        const turn = pace.step();
        if (turn !== undefined) await turn;
        const lookup = scope?.mayReadFrom && this.#newestReadable(newest, scope.mayReadFrom);
        const record = lookup === undefined ? newest : await lookup;
        if (record === undefined) continue;
        const found = retainedMessage(record, homeOf);
        const topic = found && storage.topicById(found.topicId);
        if (found === undefined || topic === undefined || !isIncluded(topic.id)) continue;
        if (isRecreated(topic) && (await recreated.hides(found.message, topic))) continue;
        if (scope?.mayReadFrom?.(found.message.topic, topic) === false) continue;
        const message = withExpiry(found.message, record, topic.settings);
        // the copy has a different key from the original record
        const original = () =>
          toRecord(
            message,
            mapping.current.destination(message.topic, (name) => name === topic.name),
          );
        if (keeps !== undefined && !keeps(original())) continue;
        if ((secondsLeft(message, now) ?? 1) > 0) messages.push(message);
        else this.#options.expired?.();
      }
      if (messages.length > 0) yield messages;
    }
  }

  /** Yields the messages and branches directly below a prefix, in the order of their names. */
  async *children(prefix: string, query: TreeQuery): AsyncGenerator<RetainedMessage | RetainedBranch> {
    const { mapping, storage, clock } = this.#options;
    await this.#enrolled.waitUntilIndexed((topic) => mapping.mayHold(topic, `${prefix}#`));
    const homeOf = (source: SourceId): number => this.#enrolled.retainedShardOf(source);
    const recreated = new RecreatedTopics(storage, this.#recreatedStarts);
    yield* childrenOf({ index: this.#index, deleted: this.#deleted, recreated, storage, clock, homeOf }, prefix, query);
  }

  /**
   * Rereads a message that {@link find} returned, even if it has been replaced or cleared since. Resolves to
   * `undefined` if compaction has removed it.
   * @throws if the message is temporarily unreadable
   */
  async at(
    [home, offset]: NonNullable<RetainedMessage['copy']>,
    scope?: Pick<LookupScope, 'mayReadFrom'>,
  ): Promise<RetainedMessage | undefined> {
    const { storage, clock } = this.#options;
    const shard = storage.shard(this.#topic, home);
    for await (const [record] of recordsAt(shard, [offset], {
      clock,
      timeoutMs: FAILOVER_TIMEOUT_MS,
      gone: () => {},
    })) {
      const found = record && retainedMessage(record, () => home);
      if (found === undefined) continue;
      const topic = storage.topicById(found.topicId);
      if (topic === undefined || scope?.mayReadFrom?.(found.message.topic, topic) !== false) return found.message;
    }
    return undefined;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    void this.#sweeps.stop();
    this.#enrolled.close();
    this.#index.close();
  }

  /** Looks the record's name up again if it is or was a topic's name, since another topic may have a readable one. */
  #newestReadable(
    { key }: StoredRecord,
    mayReadFrom: NonNullable<LookupScope['mayReadFrom']>,
  ): Promise<StoredRecord | undefined> | undefined {
    const { storage, mapping } = this.#options;
    if (key === null || key.includes(SLASH)) return undefined;
    const { name, source: newest = '' } = parseRetainedKey(keyToName(key)) ?? {};
    const isOfDeletedTopic = storage.topicById(parseSource(newest).topicId) === undefined;
    if (name === undefined || (storage.topic(name) === undefined && !isOfDeletedTopic)) return undefined;
    return this.#index.newestOf(name, (source) => {
      const topic = storage.topicById(parseSource(source).topicId);
      return topic !== undefined && mapping.mayHold(topic, name) && mayReadFrom(name, topic);
    });
  }

  /** Called for each record of `__retained`, in order. */
  #indexRecord(record: StoredRecord): RecordIdentity | undefined {
    const { value } = record;
    const key = keyToName(record.key ?? NO_BYTES);
    const meaning = parseRetainedKey(key);
    if (meaning === undefined) return undefined;
    const { name, source } = meaning;
    if (name === undefined) {
      if (value === null) this.#copiedOffsets.delete(source);
      else this.#copiedOffsets.set(source, checkpointOffsetOf(record));
      return undefined;
    }
    if (value?.length === 0) this.#deleted.add(key);
    else if (this.#deleted.size > 0) this.#deleted.delete(key);
    return { name, source };
  }

  /** Never rejects. */
  #sweep(): Promise<void> {
    const { logger, storage } = this.#options;
    return sweepRetained({
      storage,
      index: this.#index,
      deleted: this.#deleted,
      sources: [...this.#copiedOffsets.keys()],
      recreated: new RecreatedTopics(storage, this.#recreatedStarts),
      sweptAt: this.#sweptAt,
      homeOf: (source) => this.#enrolled.retainedShardOf(source),
      copyTo: (source) => this.#enrolled.copyOf(source),
      settled: async () => {
        await this.#enrolled.waitUntilIndexed(() => true);
        return !this.#enrolled.isFailing;
      },
    }).catch((err: unknown) => {
      if (!this.#isClosed) logger.warn({ err }, 'cannot clean up deleted retained messages; retrying later');
    });
  }

  /** Whether the limit on names allows this message to be retained. */
  hasRoomFor({ topic, payload }: Pick<Message, 'topic' | 'payload'>): boolean {
    if (this.count < this.#maxNames || payload.length === 0) return true;
    return this.#index.sourcesOf(keyToName(Buffer.from(topic))).length > 0;
  }
}

function tooManyNamesError(most: number): StorageError {
  return new StorageError('BACKPRESSURE', `${most} topic names have a retained message, which is the limit`, {
    hint: 'Delete some by publishing an empty message with the retain flag',
  });
}
