import type { Shard, Topic } from '@robustmq/core';
import { rowsOf } from '@robustmq/core/internal/meta';
import { lruCache, type MemoryPool, Semaphore } from '@robustmq/core/internal/runtime';
import { shardKey } from '../log/shard-key.ts';
import { HEAD_PREFIX, headCodec } from './head-row.ts';
import { RunStore } from './run-store.ts';
import type { Shapes } from './shapes.ts';
import { ShardIndex, type ShardIndexOptions } from './shard-index.ts';

const MAX_SHARDS = 1024;
/** The limit on a shard's entries that are not in a run yet. Three merges of this many fill the largest run. */
const MAX_SHARD_ENTRIES = 16_384;
const BYTES_PER_ENTRY = 16;

export interface LogIndexOptions extends Omit<ShardIndexOptions, 'store' | 'merges' | 'shapes' | 'maxRecentEntries'> {
  readonly instance: string | undefined;
  /** Closes the index. */
  readonly signal: AbortSignal;
  /** Memory for stored pages, and for the entries that are not in a run yet. */
  readonly cacheBytes: number;
  readonly recentBytes: number;
  shapesOf(topic: string): Shapes;
}

/** A broker's indexes of the shards that its node owns (docs/decisions/103-name-index.md). */
export class LogIndex {
  readonly memory: MemoryPool;
  readonly #options: LogIndexOptions;
  readonly #store: RunStore;
  readonly #merges = new Semaphore(1);
  /** By topic id: the function that stops following its shards. */
  readonly #followed = new Map<string, () => void>();
  /** By {@link shardKey}. Only {@link open} counts as a use. */
  readonly #indexes = lruCache<string, ShardIndex>(MAX_SHARDS, (index) => index.close());

  constructor(options: LogIndexOptions) {
    this.#options = options;
    this.#store = new RunStore({ ...options, broker: options.meta && options.instance });
    const entries = (): number => [...this.#indexes.values()].reduce((sum, one) => sum + one.recentEntries, 0);
    const used = (): number => this.#store.cachedBytes + entries() * BYTES_PER_ENTRY;
    this.memory = { limit: options.cacheBytes + options.recentBytes, used };
    options.signal.addEventListener('abort', () => this.unfollow(() => true));
  }

  get lagSeconds(): number {
    return Math.max(0, ...[...this.#indexes.values()].map(({ lagMs }) => lagMs)) / 1000;
  }

  /** Indexes the topic's shards on this node, up to the limit. */
  follow(topic: Topic): void {
    if (this.#followed.has(topic.id) || this.#options.signal.aborted) return;
    const lost = (shard: Shard): void => this.#drop(shardKey(shard));
    const gained = (shard: Shard): void => {
      lost(shard);
      if (this.#indexes.size < MAX_SHARDS) this.open(shard);
    };
    this.#followed.set(topic.id, this.#options.storage.follow(topic, { gained, lost }));
  }

  unfollow(matches: (topicId: string) => boolean): void {
    for (const [id, stop] of this.#followed) {
      if (!matches(id)) continue;
      stop();
      this.#followed.delete(id);
      for (const source of [...this.#indexes.keys()]) if (source.startsWith(`${id}/`)) this.#drop(source);
    }
  }

  get(source: string): ShardIndex | undefined {
    return this.#indexes.peek(source);
  }

  /** The topic must be followed. At the limit, this closes the index that was used least recently. */
  open(shard: Shard): ShardIndex {
    const { recentBytes, shapesOf } = this.#options;
    const source = shardKey(shard);
    const index =
      this.#indexes.get(source) ??
      new ShardIndex(shard, {
        ...this.#options,
        store: this.#store,
        merges: this.#merges,
        shapes: () => shapesOf(shard.topic.name),
        maxRecentEntries: () => Math.min(MAX_SHARD_ENTRIES, recentBytes / BYTES_PER_ENTRY / this.#indexes.size),
      });
    this.#indexes.set(source, index);
    return index;
  }

  /** Deletes the stored indexes of deleted topics. `keeps` decides for other topics that are not followed. */
  async sweep(keeps: (topic: Topic, shard: number) => boolean): Promise<void> {
    const { storage, meta, random, signal } = this.#options;
    if (meta === undefined) return;
    for await (const { key, value, revision } of rowsOf(meta, HEAD_PREFIX)) {
      const source = key.slice(HEAD_PREFIX.length);
      const [id = '', shard] = source.split('/');
      const topic = storage.topicById(id);
      const isUnwanted = topic ? !this.#followed.has(id) && !keeps(topic, Number(shard)) : await storage.isDeleted(id);
      if (!isUnwanted || signal.aborted) continue;
      for (const run of headCodec.decode(value, key).runs) await this.#store.delete(source, run);
      await meta.commit({ id: random.uuid(), guards: [{ key, revision }], deletes: [key] });
    }
  }

  #drop(source: string): void {
    this.#indexes.peek(source)?.close();
    this.#indexes.delete(source);
  }
}
