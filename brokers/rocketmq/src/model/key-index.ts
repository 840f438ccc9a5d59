import { type Candidates, LogIndex, type Query } from '@robustmq/broker-common/internal/log';
import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import type { BrokerContext, Shard, Topic } from '@robustmq/core';
import { MAX_DECOMPRESSED_BYTES } from '@robustmq/core/internal/batch';
import type { Service } from '@robustmq/core/internal/cluster';
import { Loop, loopUtilization, registerPools, settlesWithin } from '@robustmq/core/internal/runtime';
import { DEFAULT_KEY_INDEX_BYTES, type RocketSettings } from '../settings.ts';
import { hashesFor, hashRecord } from './key-hashes.ts';

/** A topic is indexed once a node's producers have sent it this much. A lookup indexes a smaller one quickly. */
const MIN_SENT_BYTES = 4 * 1024 * 1024;
/** The approximate size of a record without its body. */
const RECORD_OVERHEAD_BYTES = 256;
/** Indexing pauses while producers keep the event loop busier than this. */
const MAX_UTILIZATION = 0.7;
const SAMPLE_MS = 500;
const LOOKUP_TIMEOUT_MS = 3000;
const SYNC_INTERVAL_MS = 60_000;
/** Keys are indexed whole, so all runs have the same shape. */
const SHAPES = [1];

/** Without a query, it only starts the topic's index. */
interface Request {
  readonly topicId: string;
  readonly query?: Query & { readonly shard: number };
}

/**
 * Maps the keys and ids of messages to offsets (docs/decisions/103-name-index.md). The owner of a shard indexes it and
 * answers the lookups of all nodes. A topic stays indexed until it is deleted.
 */
export class KeyIndex {
  readonly #ctx: BrokerContext;
  readonly #index: LogIndex;
  readonly #service: Service<Request, Candidates | null>;
  readonly #stopServing: () => void;
  readonly #stop = new AbortController();
  readonly #loop: Loop;
  readonly #sentBytes = new WeakMap<Topic, number>();
  readonly #utilization = loopUtilization();
  #load = { sampledAt: 0, isPeak: false, hasSent: false };

  constructor(ctx: BrokerContext<RocketSettings>) {
    const { clock, logger, metrics } = ctx;
    const { keyIndexBytes = DEFAULT_KEY_INDEX_BYTES } = ctx.config;
    const recentBytes = Math.floor(keyIndexBytes / 3);
    this.#ctx = ctx;
    this.#index = new LogIndex({
      ...ctx,
      meta: ctx.meta,
      signal: this.#stop.signal,
      cacheBytes: keyIndexBytes - recentBytes,
      recentBytes,
      maxDecompressedBytes: MAX_DECOMPRESSED_BYTES,
      startMargin: Number.POSITIVE_INFINITY,
      hashRecord,
      isPaused: () => this.#isAtPeak(),
      shapesOf: () => SHAPES,
    });
    this.#service = valueService(ctx.nodes, `${ctx.instance}.key-index`);
    this.#stopServing = this.#service.serve((request) => this.#answer(request));
    registerPools(metrics, `brokers.${ctx.instance}`, { 'key-index': this.#index.memory });
    metrics.gauge(
      'robust_rocketmq_key_index_lag_seconds',
      "How long the index of keys and ids has been paused, catching up or failing, in the worst of this node's shards",
      () => this.#index.lagSeconds,
    );
    const round = (): Promise<void> =>
      this.#sync().catch((err: unknown) => logger.debug({ err }, 'cannot read which topics are indexed by key'));
    this.#loop = new Loop({ name: 'key index', intervalMs: SYNC_INTERVAL_MS, clock, logger, round });
    this.#loop.run();
  }

  /** Counts a message that a producer sends. The request is repeated, because a node may have missed it. */
  sent(topic: Topic, bodyBytes: number): void {
    this.#load.hasSent = true;
    const bytes = (this.#sentBytes.get(topic) ?? 0) + bodyBytes + RECORD_OVERHEAD_BYTES;
    this.#sentBytes.set(topic, bytes % MIN_SENT_BYTES);
    if (bytes < MIN_SENT_BYTES) return;
    const { storage, node } = this.#ctx;
    this.#index.follow(topic);
    void this.#service.callAll(otherNodeIds(storage, node.id), { topicId: topic.id });
  }

  /** Null if the owner fails or is late. */
  async find(shard: Shard, from: number, end: number, keyOrId: string): Promise<Candidates | null> {
    const { clock, nodes, node } = this.#ctx;
    const query = { shard: shard.index, from, end, shapes: SHAPES, hashes: hashesFor(keyOrId) };
    const request = { topicId: shard.topic.id, query };
    const isLocal = nodes === undefined || shard.owner === node.id;
    const answer = (isLocal ? this.#answer(request) : this.#service.call(shard.owner, request)).catch(() => null);
    return (await settlesWithin(clock, LOOKUP_TIMEOUT_MS, answer)) ? await answer : null;
  }

  close(): void {
    this.#stop.abort();
    this.#stopServing();
    void this.#loop.stop();
  }

  async #answer({ topicId, query }: Request): Promise<Candidates | null> {
    const { storage, nodes, node } = this.#ctx;
    const topic = storage.topicById(topicId);
    if (topic === undefined || this.#stop.signal.aborted) return null;
    this.#index.follow(topic);
    if (query === undefined) return null;
    const shard = storage.shard(topic, query.shard);
    return nodes === undefined || shard.owner === node.id ? await this.#index.open(shard).find(query) : null;
  }

  /** Continues the stored indexes, and deletes those of deleted topics. */
  async #sync(): Promise<void> {
    this.#index.unfollow((id) => this.#ctx.storage.topicById(id) === undefined);
    await this.#index.sweep((topic) => {
      this.#index.follow(topic);
      return true;
    });
  }

  #isAtPeak(): boolean {
    const now = this.#ctx.clock.monotonic();
    const { sampledAt, hasSent } = this.#load;
    if (now - sampledAt >= SAMPLE_MS)
      this.#load = { sampledAt: now, isPeak: this.#utilization() > MAX_UTILIZATION && hasSent, hasSent: false };
    return this.#load.isPeak;
  }
}
