import {
  type Candidates,
  hasShapes,
  LogIndex,
  type Query,
  type Shapes,
  shardKey,
  unindexed,
} from '@robustmq/broker-common/internal/log';
import { valueService } from '@robustmq/broker-common/internal/state';
import { type Counter, type Random, type Shard, systemRandom, type TopicEvent } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { Loop, registerPools, Semaphore, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { LiveFeedOptions } from '../fanout/live-feed-options.ts';
import { hashPrefixes, prefixesOf } from './prefixes.ts';
import { WANTED_KEY, type Want, wantedCodec } from './wanted-row.ts';

export const DEFAULT_NAME_INDEX_BYTES: number = 64 * 1024 * 1024;
/** A new index begins this far before the end, because the owner learns of a subscription with a delay. */
const START_MARGIN = 16_384;
/** With more filters, reading the log is faster. */
const MAX_FILTERS = 256;
/** Each shape costs an entry per record. A topic with this many gets no further shapes that leave out a level. */
const MAX_SHAPES = 8;
const MAX_LOOKUPS_PER_SHARD = 16;
const LOOKUP_TIMEOUT_MS = 3000;
/** After a timeout, the shard's subscribers read without asking for this long. */
const LOOKUP_PAUSE_MS = 10_000;
/** Added to a session's expiry, so that the row in Meta changes about once a day. */
const WANT_MARGIN_MS = 86_400_000;
const SYNC_INTERVAL_MS = 60_000;
const SYNC_RETRY_MS = 1000;

/** Without a query, it says that the row of wanted indexes has changed. */
interface Request {
  readonly query?: Query & { readonly source: string };
}

/**
 * Finds a returning subscriber's messages without reading the others (docs/decisions/103-name-index.md). The owner of a
 * shard indexes it while any node's sessions may need that, and answers their lookups.
 */
export class NameIndex {
  readonly #options: LiveFeedOptions;
  readonly #random: Random;
  readonly #index: LogIndex;
  readonly #service: Service<Request, Candidates>;
  readonly #stopServing: () => void;
  readonly #stop = new AbortController();
  readonly #loop: Loop;
  readonly #covered: Counter;
  /** By topic name and shape. */
  readonly #wants = new Map<string, Want>();
  readonly #lookups = new WeakMap<Shard, { readonly limit: Semaphore; pausedUntil: number }>();

  constructor(options: LiveFeedOptions) {
    const { clock, logger, metrics, protocol, broker, nameIndexBytes = DEFAULT_NAME_INDEX_BYTES } = options;
    this.#options = options;
    this.#random = broker?.random ?? systemRandom;
    this.#index = new LogIndex({
      ...options,
      instance: broker?.instance,
      meta: broker?.meta,
      random: this.#random,
      signal: this.#stop.signal,
      cacheBytes: nameIndexBytes / 2,
      recentBytes: nameIndexBytes / 2,
      startMargin: START_MARGIN,
      hashRecord: ({ key }, hashes, shapes) => key && hashPrefixes(key, shapes, hashes),
      shapesOf: (topic) => this.#shapesOf(topic),
    });
    this.#service = valueService(broker?.nodes, `${broker?.instance}.name-index`);
    this.#stopServing = this.#service.serve(({ query }) => {
      if (query !== undefined) return this.#findHere(query.source, query);
      this.#loop.run();
      return { from: 0, to: 0 };
    });
    registerPools(metrics, `brokers.${protocol}`, { 'name-index': this.#index.memory });
    metrics.gauge(
      'robust_session_index_lag_seconds',
      "How long the index for offline sessions has been catching up or failing, in the worst of this node's shards",
      () => this.#index.lagSeconds,
      { protocol },
    );
    this.#covered = metrics.counter(
      'robust_session_index_covered_total',
      'Offsets in which the index for offline sessions located the messages of a subscriber, summed over its lookups',
      { protocol },
    );
    this.#loop = new Loop({
      name: 'name index',
      intervalMs: SYNC_INTERVAL_MS,
      clock,
      logger,
      round: () => this.#sync(),
    });
    if (broker !== undefined) this.#loop.run();
  }

  /** Keeps the topics of these filters indexed for at least `forMs`. */
  want(filters: Iterable<string>, forMs: number): void {
    const { mapping, storage, clock } = this.#options;
    const until = Math.min(clock.wall() + forMs, Number.MAX_SAFE_INTEGER);
    for (const filter of filters)
      for (const topic of mapping.configured(filter)) {
        const indexed = this.#shapesOf(topic);
        const allows = (shape: number): boolean => indexed.length < MAX_SHAPES || indexed.includes(shape);
        const named = storage.topic(topic) ?? { name: topic, internal: false };
        const shapes = prefixesOf(mapping, named, [filter], allows)?.shapes ?? [];
        if (hasShapes(this.#shapesOf(topic, until), shapes)) continue;
        for (const shape of shapes) this.#addWant([topic, shape, until + WANT_MARGIN_MS]);
        this.#followWanted();
        this.#loop.run();
      }
  }

  /** Returns `undefined` if no index can serve these filters. Never rejects. */
  find(shard: Shard, from: number, end: number, filters: ReadonlySet<string>): Promise<Candidates> | undefined {
    const { mapping, clock } = this.#options;
    const indexed = this.#shapesOf(shard.topic.name);
    if (filters.size > MAX_FILTERS || indexed.length === 0) return undefined;
    const prefixes = prefixesOf(mapping, shard.topic, filters, (shape) => indexed.includes(shape));
    if (prefixes === undefined) return undefined;
    const query = { ...prefixes, from, end };
    const lookups = this.#lookups.get(shard) ?? { limit: new Semaphore(MAX_LOOKUPS_PER_SHARD), pausedUntil: 0 };
    this.#lookups.set(shard, lookups);
    return lookups.limit.run(async () => {
      const began = clock.monotonic();
      if (began < lookups.pausedUntil) return unindexed(query);
      const answer = this.#askOwner(shard, query).catch(() => undefined);
      const found = (await settlesWithin(clock, LOOKUP_TIMEOUT_MS, answer)) ? await answer : undefined;
      if (found === undefined && clock.monotonic() - began > LOOKUP_TIMEOUT_MS / 2)
        lookups.pausedUntil = clock.monotonic() + LOOKUP_PAUSE_MS;
      if (found?.offsets !== undefined) this.#covered.value += found.to - from;
      return found ?? unindexed(query);
    });
  }

  onTopic({ topic }: TopicEvent): void {
    if (this.#shapesOf(topic.name).length > 0) this.#followWanted();
  }

  close(): void {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort();
    this.#stopServing();
    void this.#loop.stop();
  }

  /** @throws if the owner is down */
  async #askOwner(shard: Shard, query: Query): Promise<Candidates> {
    const { broker } = this.#options;
    const source = shardKey(shard);
    if (broker?.nodes === undefined || shard.owner === broker.node.id) return await this.#findHere(source, query);
    return await this.#service.call(shard.owner, { query: { ...query, source } });
  }

  async #findHere(source: string, query: Query): Promise<Candidates> {
    return (await this.#index.get(source)?.find(query)) ?? unindexed(query);
  }

  #shapesOf(topic: string, at: number = this.#options.clock.wall()): Shapes {
    const all: number[] = [];
    for (const [name, shape, until] of this.#wants.values()) if (name === topic && until >= at) all.push(shape);
    return all;
  }

  #addWant(want: Want): void {
    const [topic, shape, until] = want;
    const key = `${topic}/${shape}`;
    if (until >= (this.#wants.get(key)?.[2] ?? 0)) this.#wants.set(key, want);
  }

  async #sync(): Promise<void> {
    const { clock, logger } = this.#options;
    try {
      await this.#exchangeWants();
    } catch (err) {
      logger.debug({ err }, 'cannot read or store which topics are indexed for offline sessions; retrying');
      await sleep({ clock, signal: this.#stop.signal }, SYNC_RETRY_MS);
      this.#loop.run();
    }
  }

  /** Merges this node's wants with those in Meta, in both directions. */
  async #exchangeWants(): Promise<void> {
    const { broker, storage, clock } = this.#options;
    const row = await broker?.meta.get(WANTED_KEY);
    const stored = row === undefined ? [] : wantedCodec.decode(row.value, row.key).wants;
    for (const want of stored) this.#addWant(want);
    for (const [key, [, , until]] of this.#wants) if (until < clock.wall()) this.#wants.delete(key);
    this.#followWanted();
    if (broker === undefined || this.#stop.signal.aborted) return;
    const wants = [...this.#wants.values()];
    if (wants.every((want) => stored.includes(want)))
      return row && (await this.#index.sweep((topic, shard) => storage.ownerOf(topic, shard).node !== broker.node.id));
    const { ok } = await broker.meta.commit({
      id: this.#random.uuid(),
      guards: [{ key: WANTED_KEY, revision: row?.revision ?? 0 }],
      puts: [{ key: WANTED_KEY, value: wantedCodec.encode({ wants }) }],
    });
    if (!ok) throw new Error('another node has changed the row');
    const others = storage.placement.nodes().flatMap(({ id }) => (id === broker.node.id ? [] : id));
    void this.#service.callAll(others, {});
  }

  #followWanted(): void {
    if (this.#stop.signal.aborted) return;
    const { storage } = this.#options;
    const topics = [...this.#wants.values()].flatMap(([name]) => storage.topic(name) ?? []);
    this.#index.unfollow((id) => !topics.some((topic) => topic.id === id));
    for (const topic of topics) this.#index.follow(topic);
  }
}
