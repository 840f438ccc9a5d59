import type { KeyIndex } from '@robustmq/broker-common/internal/log';
import { followTopics, RETAINED_ANNOTATION, shardOf, waitForTopic } from '@robustmq/broker-common/internal/topics';
import { isStorageError, type Nodes, type Shard, StorageError, type Topic, type TopicEvent } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { type CopyWaitRequest, RemoteCopies } from './remote-copies.ts';
import { RetainedCopy, type RetainedCopyOptions } from './retained-copy.ts';
import type { SourceId } from './retained-records.ts';
import { RETAINED_SINCE } from './retained-source.ts';

const RETRY_MS = 100;
/**
 * How long to wait for this node to learn that a topic is enrolled for copying, since other nodes may learn it first.
 */
const METADATA_LAG_MS = 2000;
const POLL_INTERVAL_MS = 10;

interface Options extends RetainedCopyOptions {
  readonly cluster?: { readonly nodes: Nodes; readonly broker: string } | undefined;
}

export function isEnrolled({ annotations }: Topic): boolean {
  return annotations?.[RETAINED_ANNOTATION] !== undefined;
}

/** The topics whose retained messages are copied into `__retained`, and the jobs that copy them. */
export class EnrolledTopics {
  readonly #options: Options;
  readonly #index: KeyIndex;
  readonly #topic: Topic;
  /** This node's copy jobs, by shard index. */
  readonly #copies = new Map<number, RetainedCopy>();
  readonly #remote: RemoteCopies | undefined;
  /** Enrolled topics, by id. */
  readonly #topics = new Map<string, Topic>();
  readonly #enrolling = new Map<string, Promise<void>>();
  /** By topic id: the running and the next check that the index has caught up. */
  readonly #checks = new Map<string, { readonly now: Promise<void>; next: Promise<void> | undefined }>();
  readonly #unfollow: () => void;
  readonly #stop = new AbortController();

  constructor(topic: Topic, index: KeyIndex, options: Options) {
    this.#options = options;
    this.#index = index;
    this.#topic = topic;
    const { cluster, storage } = options;
    this.#remote =
      cluster &&
      new RemoteCopies({
        ...options,
        ...cluster,
        topic,
        service: `${cluster.broker}.retained`,
        waitForLocalCopies: (wanted) => this.#waitForLocalCopies(wanted),
      });
    this.#unfollow = storage.follow(topic, {
      gained: (shard) => this.#startCopy(shard),
      lost: ({ index }) => {
        this.#copies.get(index)?.stop();
        this.#copies.delete(index);
      },
    });
    for (const known of storage.topics()) this.#onTopicChanged(known);
    void followTopics(this.#options, { signal: this.#stop.signal, retryMs: RETRY_MS }, (event) => this.#onTopic(event));
  }

  get all(): Topic[] {
    return [...this.#topics.values()];
  }

  get isFailing(): boolean {
    return [...this.#copies.values()].some(({ isFailing }) => isFailing);
  }

  /** Returns `undefined` if the topic is already enrolled. */
  add(topic: Topic): Promise<void> | undefined {
    if (this.#topics.has(topic.id)) return undefined;
    let joining = this.#enrolling.get(topic.id);
    if (joining === undefined) {
      joining = this.#annotateTopic(topic).finally(() => this.#enrolling.delete(topic.id));
      this.#enrolling.set(topic.id, joining);
    }
    return joining;
  }

  /** The shard of `__retained` that a source is copied to. */
  retainedShardOf({ topicId, shard }: SourceId): number {
    return shardOf(Buffer.from(`${topicId}/${shard}`), this.#topic.shards);
  }

  /** Undefined if another node copies the source. */
  copyOf(source: SourceId): RetainedCopy | undefined {
    return this.#copies.get(this.retainedShardOf(source));
  }

  retry(topicId: string): void {
    for (const copy of this.#copies.values()) copy.retry(topicId);
  }

  close(): void {
    this.#stop.abort();
    this.#remote?.close();
    this.#unfollow();
    for (const copy of this.#copies.values()) copy.stop();
  }

  /** Resolves when everything now stable in these topics is in the index. */
  async waitUntilIndexed(isWanted: (topic: Topic) => boolean): Promise<void> {
    await Promise.all(this.all.filter(isWanted).map(({ id }) => this.waitForTopicIndexed(id)));
  }

  /**
   * Resolves when the topic's retained messages are in the index. Checking ten thousand shards takes a while, so
   * callers that arrive during a check share the next one.
   */
  waitForTopicIndexed(topicId: string): Promise<void> {
    const check = this.#checks.get(topicId);
    if (check !== undefined) {
      check.next ??= check.now.then(() => this.waitForTopicIndexed(topicId));
      return check.next;
    }
    const now = this.#checkTopicIndexed(topicId).finally(() => this.#checks.delete(topicId));
    this.#checks.set(topicId, { now, next: undefined });
    return now;
  }

  async #checkTopicIndexed(topicId: string): Promise<void> {
    const done = new Set<number>();
    for (let left = this.#retainedShardsOf(topicId); left.length > 0; left = left.filter((home) => !done.has(home)))
      await Promise.all(
        left.map(async (home) => {
          const copy = this.#copies.get(home);
          await (copy === undefined
            ? this.#remote?.caughtUp({ topicId, homes: [home] })
            : copy.waitUntilCopied(topicId));
          // if the copy job changed, the shard has moved to or from this node meanwhile and is checked again
          if (this.#copies.get(home) === copy) done.add(home);
        }),
      );
    await this.#index.caughtUp();
  }

  /** Shards of `__retained` that a topic is copied to. */
  #retainedShardsOf(topicId: string): number[] {
    const shards = this.#topics.get(topicId)?.shards ?? 0;
    return [...new Set(Array.from({ length: shards }, (_, shard) => this.retainedShardOf({ topicId, shard })))];
  }

  /** @throws NOT_OWNER */
  async #waitForLocalCopies({ topicId, homes }: CopyWaitRequest): Promise<void> {
    const wait = { timeoutMs: METADATA_LAG_MS, pollIntervalMs: POLL_INTERVAL_MS };
    await waitForTopic(this.#options.clock, wait, () => this.#topics.get(topicId));
    for (const home of homes) {
      const copy = this.#copies.get(home);
      await copy?.waitUntilCopied(topicId);
      if (copy === undefined || this.#copies.get(home) !== copy)
        throw new StorageError('NOT_OWNER', `__retained/${home} is not copied here`);
    }
  }

  #startCopy(shard: Shard): void {
    const copy = new RetainedCopy(shard, this.#index, this.#options);
    this.#copies.set(shard.index, copy);
    for (const topic of this.#topics.values()) this.#addTo(topic, copy);
  }

  async #annotateTopic({ name }: Topic): Promise<void> {
    const { storage, clock } = this.#options;
    for (;;)
      try {
        const annotations = { [RETAINED_ANNOTATION]: 'true', [RETAINED_SINCE]: String(clock.wall()) };
        this.#onTopicChanged(await storage.alterTopic(name, { annotations }));
        return;
      } catch (error) {
        // the topic was changed concurrently
        if (!isStorageError(error, 'META_GUARD_FAILED')) throw error;
        await sleep({ clock }, RETRY_MS);
      }
  }

  /** Called when a topic may have been enrolled or gained shards. */
  #onTopicChanged(topic: Topic): void {
    if (!isEnrolled(topic) || this.#topics.get(topic.id)?.shards === topic.shards) return;
    this.#topics.set(topic.id, topic);
    for (const copy of this.#copies.values()) this.#addTo(topic, copy);
  }

  #addTo(topic: Topic, copy: RetainedCopy): void {
    for (let shard = 0; shard < topic.shards; shard++)
      if (this.retainedShardOf({ topicId: topic.id, shard }) === copy.shard.index)
        copy.add(this.#options.storage.shard(topic, shard));
  }

  #onTopic({ type, topic }: TopicEvent): void {
    if (type !== 'deleted') this.#onTopicChanged(topic);
    else if (this.#topics.delete(topic.id)) for (const copy of this.#copies.values()) copy.drop(topic.id);
  }
}
