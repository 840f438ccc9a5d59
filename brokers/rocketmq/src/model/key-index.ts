import {
  type Candidates,
  HEAD_PREFIX,
  headCodec,
  type Query,
  RunStore,
  ShardIndex,
  shardKey,
  valueService,
} from '@robustmq/broker-common/internal';
import { type BrokerContext, MAX_DECOMPRESSED_BYTES, type Shard, type Topic } from '@robustmq/core';
import {
  Loop,
  loopUtilization,
  registerPools,
  rowsOf,
  Semaphore,
  type Service,
  settlesWithin,
} from '@robustmq/core/internal';
import { hashesFor, hashRecord } from './key-hashes.ts';

/** Beyond this, a lookup closes the index that was used least recently. */
const MAX_SHARDS = 1024;
/** Limits on the entries that are not in a run yet. Three merges of 16,384 entries fill the largest run. */
const MAX_SHARD_ENTRIES = 16_384;
const MAX_NODE_ENTRIES = 2 ** 20;
const BYTES_PER_ENTRY = 16;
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
  readonly #store: RunStore;
  readonly #service: Service<Request, Candidates | null>;
  readonly #stopServing: () => void;
  readonly #stop = new AbortController();
  readonly #merges = new Semaphore(1);
  readonly #loop: Loop;
  /** By topic id: the function that stops following its shards. */
  readonly #followed = new Map<string, () => void>();
  /** By {@link shardKey}, in order of last use. */
  readonly #indexes = new Map<string, ShardIndex>();
  readonly #sentBytes = new WeakMap<Topic, number>();
  readonly #utilization = loopUtilization();
  #load = { sampledAt: 0, isPeak: false, hasSent: false };

  constructor(ctx: BrokerContext) {
    const { storage, clock, logger } = ctx;
    this.#ctx = ctx;
    this.#store = new RunStore({ storage, clock, signal: this.#stop.signal, broker: ctx.meta && ctx.instance });
    this.#service = valueService(ctx.nodes, `${ctx.instance}.key-index`);
    this.#stopServing = this.#service.serve((request) => this.#answer(request));
    const { limit = 0, used } = this.#store.memory;
    registerPools(ctx.metrics, `brokers.${ctx.instance}`, {
      'key-index': {
        limit: limit + MAX_NODE_ENTRIES * BYTES_PER_ENTRY,
        used: () => [...this.#indexes.values()].reduce((sum, one) => sum + one.recentEntries * BYTES_PER_ENTRY, used()),
      },
    });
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
    this.#follow(topic);
    const others = (storage.nodes?.() ?? []).flatMap(({ id }) => (id === node.id ? [] : id));
    void this.#service.callAll(others, { topicId: topic.id });
  }

  /** Null if the owner fails, is late or runs a release without the index. */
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
    for (const id of this.#followed.keys()) this.#unfollow(id);
  }

  async #answer({ topicId, query }: Request): Promise<Candidates | null> {
    const { storage, nodes, node } = this.#ctx;
    const topic = storage.topicById(topicId);
    if (topic === undefined || this.#stop.signal.aborted) return null;
    this.#follow(topic);
    if (query === undefined) return null;
    const shard = storage.shard(topic, query.shard);
    return nodes === undefined || shard.owner === node.id ? await this.#open(shard).find(query) : null;
  }

  /** Continues the stored indexes, and deletes those of deleted topics. */
  async #sync(): Promise<void> {
    const { storage, meta, random } = this.#ctx;
    for (const id of this.#followed.keys()) if (storage.topicById(id) === undefined) this.#unfollow(id);
    if (meta === undefined) return;
    for await (const { key, value, revision } of rowsOf(meta, HEAD_PREFIX)) {
      const source = key.slice(HEAD_PREFIX.length);
      const [topicId = ''] = source.split('/');
      const topic = storage.topicById(topicId);
      if (topic !== undefined) this.#follow(topic);
      else if (await storage.isDeleted?.(topicId)) {
        for (const run of headCodec.decode(value, key).runs) await this.#store.delete(source, run);
        await meta.commit({ id: random.uuid(), guards: [{ key, revision }], deletes: [key] });
      }
    }
  }

  #follow(topic: Topic): void {
    if (this.#followed.has(topic.id) || this.#stop.signal.aborted) return;
    const unfollow = this.#ctx.storage.follow(topic, {
      gained: (shard) => {
        if (this.#indexes.size < MAX_SHARDS) this.#open(shard);
      },
      lost: (shard) => this.#drop(shardKey(shard)),
    });
    this.#followed.set(topic.id, unfollow);
  }

  #unfollow(topicId: string): void {
    this.#followed.get(topicId)?.();
    this.#followed.delete(topicId);
    for (const source of this.#indexes.keys()) if (source.startsWith(`${topicId}/`)) this.#drop(source);
  }

  #open(shard: Shard): ShardIndex {
    const source = shardKey(shard);
    const index =
      this.#indexes.get(source) ??
      new ShardIndex(shard, {
        ...this.#ctx,
        meta: this.#ctx.meta,
        store: this.#store,
        merges: this.#merges,
        maxDecompressedBytes: MAX_DECOMPRESSED_BYTES,
        startMargin: Number.POSITIVE_INFINITY,
        hashRecord,
        isPaused: () => this.#isAtPeak(),
        shapes: () => SHAPES,
        maxRecentEntries: () => Math.min(MAX_SHARD_ENTRIES, MAX_NODE_ENTRIES / this.#indexes.size),
      });
    this.#indexes.delete(source);
    this.#indexes.set(source, index);
    const [oldest = source] = this.#indexes.keys();
    if (this.#indexes.size > MAX_SHARDS) this.#drop(oldest);
    return index;
  }

  #isAtPeak(): boolean {
    const now = this.#ctx.clock.monotonic();
    const { sampledAt, hasSent } = this.#load;
    if (now - sampledAt >= SAMPLE_MS)
      this.#load = { sampledAt: now, isPeak: this.#utilization() > MAX_UTILIZATION && hasSent, hasSent: false };
    return this.#load.isPeak;
  }

  #drop(source: string): void {
    this.#indexes.get(source)?.close();
    this.#indexes.delete(source);
  }
}
