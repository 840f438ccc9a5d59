import { randomUUID } from 'node:crypto';
import {
  type AlterTopicOptions,
  type AppendResult,
  type CreateTopicOptions,
  isStorageError,
  nextOffset,
  noopMetrics,
  type ProducerState,
  patchOffsetAndEpoch,
  type ReadOptions,
  readHeader,
  type SegmentInfo,
  type Shard,
  type ShardFollower,
  type ShardOffsets,
  type ShardRead,
  type StorageAdapter,
  StorageError,
  type StoragePlacement,
  type StoredOnInstance,
  systemClock,
  type Topic,
  type TopicEvent,
  type TopicOverrides,
  type TopicSettings,
} from '@robustmq/core';
import { checkBatch } from '@robustmq/core/internal/batch';
import { Readers } from '@robustmq/core/internal/shard';
import { flatName } from '@robustmq/core/internal/topics';
import type { TopicPolicy } from '../../../core/src/settings/policy.ts';

import { mergeOverrides } from '../../../core/src/settings/settings.ts';
import { type TopicRow, topicOf } from '../../../core/src/topics/table.ts';
import { checkShards } from '../../../core/src/topics/validate.ts';

const DEFAULTS: TopicSettings = {
  engine: 'fake',
  engineSettings: {},
  shards: 1,
  retention: { ms: 604_800_000, bytes: -1 },
  segment: { bytes: 1_073_741_824, ms: 604_800_000 },
  cleanup: 'delete',
  deleteRetentionMs: 86_400_000,
  minCompactionLagMs: 0,
  minDirtyRatio: 0.5,
  maxMessageBytes: 1_048_588,
  archive: { to: 'none', after: 600_000, keepLocal: 3_600_000 },
};

/** An in-memory `StorageAdapter`, with hooks to inject the failures and delays of a real store. */
export class FakeStorage implements StorageAdapter {
  autoCreate = true;
  readonly #topics = new Map<string, { row: TopicRow; topic: Topic; readonly shards: FakeShard[] }>();
  readonly #watchers = new Set<(event: TopicEvent) => void>();
  readonly #waiting = new Set<() => void>();
  #producerId = 1000;

  readonly services = {
    readers: new Readers({ clock: systemClock, metrics: noopMetrics, signal: new AbortController().signal }),
    mirrors: { reservedFor: () => undefined },
    keptTopics: { isOn: async () => false },
    brokers: {},
  };

  /** A standalone node with one engine. */
  readonly placement: StoragePlacement = {
    nodes: () => [],
    isIsolated: () => false,
    hasFormat: () => true,
    hasMixedEngines: () => false,
    outlivesNode: () => false,
    replicationOf: () => ({ brokers: [1], copies: 1, healthyCopies: 1 }),
    maxBatchBytes: () => Number.MAX_SAFE_INTEGER,
    isVolatile: () => false,
    isArchived: () => false,
    isFull: () => false,
    stored: async (topics) => this.#stored(topics),
    storedOnOwnShards: async () => this.#stored([...this.topics()]),
  };

  /** Number of callers currently waiting for records. */
  get waiting(): number {
    return this.#waiting.size;
  }

  async createTopic(name: string, options: CreateTopicOptions = {}): Promise<Topic> {
    if (!/^[a-zA-Z0-9._-]{1,249}$/.test(name) || name === '.' || name === '..')
      throw new StorageError('TOPIC_INVALID', `${name} is not a valid topic name`);
    if (this.#topics.has(name)) throw new StorageError('TOPIC_EXISTS', `topic ${name} exists`);
    const overrides = mergeOverrides({}, options.overrides ?? {});
    const row = { id: randomUUID(), name, shards: overrides.shards ?? DEFAULTS.shards, overrides };
    const topic = topicOf(row, this.#policy);
    if (options.validateOnly === true) return topic;
    const shards = Array.from({ length: topic.shards }, (_, i) => new FakeShard(topic, i, this.#waiting));
    this.#topics.set(name, { row, topic, shards });
    for (const notify of this.#watchers) notify({ type: 'created', topic });
    return topic;
  }

  async ensureTopic(name: string): Promise<Topic> {
    const known = this.topic(name);
    if (known !== undefined) return known;
    if (!this.autoCreate) throw new StorageError('TOPIC_UNKNOWN', `no topic ${name}`);
    return this.createTopic(name);
  }

  async alterTopic(name: string, changes: TopicOverrides, options: AlterTopicOptions = {}): Promise<Topic> {
    const known = this.#topics.get(name);
    if (known === undefined) throw new StorageError('TOPIC_UNKNOWN', `no topic ${name}`);
    checkShards(changes, known.topic);
    const overrides = mergeOverrides(known.row.overrides, changes);
    const row = { ...known.row, shards: changes.shards ?? known.row.shards, overrides };
    const topic = topicOf(row, this.#policy);
    if (options.validateOnly === true) return topic;
    for (const shard of known.shards) shard.topic = topic;
    for (let i = known.shards.length; i < topic.shards; i++) known.shards.push(new FakeShard(topic, i, this.#waiting));
    known.row = row;
    known.topic = topic;
    for (const notify of this.#watchers) notify({ type: 'altered', topic });
    return topic;
  }

  get topicDefaults(): StorageAdapter['topicDefaults'] {
    return { settings: DEFAULTS, autoCreate: this.autoCreate };
  }

  get #policy(): TopicPolicy {
    return { rules: [], defaults: DEFAULTS, autoCreate: this.autoCreate };
  }

  async deleteTopic(name: string): Promise<void> {
    const topic = this.topic(name);
    if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `no topic ${name}`);
    this.#topics.delete(name);
    for (const notify of this.#watchers) notify({ type: 'deleted', topic });
  }

  topic(name: string): Topic | undefined {
    return this.#topics.get(name)?.topic;
  }

  topicById(id: string): Topic | undefined {
    return [...this.topics()].find((topic) => topic.id === id);
  }

  topics(): Iterable<Topic> {
    return [...this.#topics.values()].map(({ topic }) => topic);
  }

  topicsAlike(name: string): Iterable<Topic> {
    return [...this.topics()].filter((topic) => flatName(topic.name) === flatName(name));
  }

  keptTopic(): undefined {}

  async isDeleted(topicId: string): Promise<boolean> {
    return this.topicById(topicId) === undefined;
  }

  async hasTopic(name: string): Promise<boolean> {
    return this.#topics.has(name);
  }

  /** No topic of this storage is guarded or archived. */
  guardAppends(): () => void {
    return () => {};
  }

  appendCapacity(): undefined {}

  noteLinkedTopics(): void {}

  async *watch(signal: AbortSignal): AsyncIterable<TopicEvent> {
    const events: TopicEvent[] = [...this.topics()].map((topic) => ({ type: 'created', topic }));
    let wake: () => void = () => {};
    const notify = (event: TopicEvent): void => {
      events.push(event);
      wake();
    };
    this.#watchers.add(notify);
    signal.addEventListener('abort', () => wake());
    while (!signal.aborted) {
      for (let event = events.shift(); event !== undefined; event = events.shift()) yield event;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
    this.#watchers.delete(notify);
  }

  shard(topic: Topic, index: number): FakeShard {
    const shard = this.shards(topic)[index];
    if (shard === undefined) throw new StorageError('SHARD_UNKNOWN', `${topic.name}/${index}`);
    return shard;
  }

  shards(topic: Topic): readonly FakeShard[] {
    return this.#topics.get(topic.name)?.shards ?? [];
  }

  ownerOf(topic: Topic, index: number): ShardOwner {
    const { owner, epoch, unavailable } = this.shard(topic, index);
    return { node: owner, epoch, unavailable };
  }

  async internalTopic(name: string): Promise<Topic> {
    return this.topic(name) ?? this.createTopic(name, { overrides: { shards: 16 } });
  }

  follow(topic: Topic, on: ShardFollower): () => void {
    for (const shard of this.shards(topic)) on.gained(shard);
    return () => {};
  }

  #stored(topics: readonly Topic[]): readonly StoredOnInstance[] {
    const bytes = (shard: FakeShard): number => shard.batches.reduce((sum, batch) => sum + batch.length, 0);
    const shards = topics.flatMap((topic) =>
      this.shards(topic).map((shard) => ({ topic, shard: shard.index, bytes: bytes(shard) })),
    );
    return [{ instance: DEFAULTS.engine, shards }];
  }

  async allocateProducerId(): Promise<number> {
    return this.#producerId++;
  }

  wait(
    positions: readonly { readonly shard: Shard; readonly from: number }[],
    options: { readonly maxWaitMs: number; readonly signal?: AbortSignal },
  ): Promise<void> {
    // all shards of this storage are fakes
    const hasNewRecords = (): boolean => positions.some(({ shard, from }) => (shard as FakeShard).end > from);
    return waitFor(hasNewRecords, this.#waiting, options);
  }
}

export class FakeShard implements Shard {
  topic: Topic;
  readonly index: number;
  owner = 1;
  unavailable: StorageError | undefined;
  epoch = 5;
  logStart = 0;
  keptFrom: number | undefined;
  end = 0;
  /** The next appends fail with these errors, one each. */
  failures: StorageError[] = [];
  /** If set, appends wait for this promise before they take effect. */
  gate: Promise<void> | undefined;
  /** The value that `ready` returns. */
  credit: Promise<void> | undefined;
  /** Offsets below this count as archived. */
  coldBelow = 0;
  /** If set, each read waits for the promise that this function returns. */
  readGate: (() => Promise<void>) | undefined;
  /** Number of reads so far. */
  reads = 0;
  /** The stored batches. */
  readonly batches: Buffer[] = [];
  /** The original buffers passed to `append`, including those still waiting for `gate`. */
  readonly given: Uint8Array[] = [];
  readonly #sequences = new Map<number, number>();
  readonly #waiting: Set<() => void>;

  constructor(topic: Topic, index: number, waiting: Set<() => void>) {
    this.topic = topic;
    this.index = index;
    this.#waiting = waiting;
  }

  async own(): Promise<void> {}

  confirm(): undefined {}

  async endTransaction(): Promise<void> {}

  producers(): readonly ProducerState[] {
    return [];
  }

  expectAgain(): void {}

  async append(batches: readonly Uint8Array[]): Promise<AppendResult> {
    for (const batch of batches) checkBatch(batch);
    this.given.push(...batches);
    const failure = this.failures.shift();
    if (this.gate !== undefined) await this.gate;
    // an append that fails with an unknown outcome is still applied
    if (failure !== undefined && !(isStorageError(failure) && failure.outcome === 'unknown')) throw failure;
    const base = this.end;
    for (const batch of batches) if (!this.#storeBatch(batch)) return { base, next: base, duplicate: true };
    const next = this.end;
    for (const check of [...this.#waiting]) check();
    if (failure !== undefined) throw failure;
    return { base, next, duplicate: false };
  }

  /** Returns false for a batch that its producer has sent before. */
  #storeBatch(batch: Uint8Array): boolean {
    const { producerId, baseSequence, recordCount, lastOffsetDelta } = readHeader(batch);
    if (producerId >= 0) {
      const expected = this.#sequences.get(producerId) ?? 0;
      if (baseSequence > expected) throw new StorageError('SEQUENCE_GAP', `${baseSequence}, not ${expected}`);
      if (baseSequence < expected) return false;
      this.#sequences.set(producerId, baseSequence + recordCount);
    }
    patchOffsetAndEpoch(batch, this.end, this.epoch);
    this.end += lastOffsetDelta + 1;
    this.batches.push(Buffer.from(batch));
    return true;
  }

  ready(): Promise<void> | undefined {
    return this.credit;
  }

  async read(from: number, { maxBytes, maxWaitMs = 0, signal }: ReadOptions): Promise<ShardRead> {
    this.reads++;
    await this.readGate?.();
    const known = { offsets: { start: this.logStart, end: this.end } };
    if (from < this.logStart) throw new StorageError('OFFSET_TRIMMED', `${from}`, known);
    if (from > this.end) throw new StorageError('OFFSET_BEYOND_END', `${from}`, known);
    if (maxWaitMs > 0)
      await waitFor(() => this.end > from, this.#waiting, signal === undefined ? { maxWaitMs } : { maxWaitMs, signal });
    const chunks: Buffer[] = [];
    let bytes = 0;
    let next = from;
    for (const batch of this.batches) {
      const header = readHeader(batch);
      if (nextOffset(header) <= from) continue;
      if (bytes > 0 && bytes + batch.length > maxBytes) break;
      chunks.push(batch);
      bytes += batch.length;
      next = nextOffset(header);
    }
    return { chunks, bytes, next, offsets: this.#offsets(), aborted: [] };
  }

  isNear(from: number): boolean {
    return from >= this.coldBelow;
  }

  async offsets(): Promise<ShardOffsets> {
    return { ...this.#offsets(), ...(this.keptFrom !== undefined && { keptFrom: this.keptFrom }) };
  }

  async offsetForTimestamp(timestamp: number): Promise<{ offset: number; timestamp: number } | undefined> {
    const found = this.batches.map((batch) => readHeader(batch)).find((header) => header.maxTimestamp >= timestamp);
    return found === undefined ? undefined : { offset: found.baseOffset, timestamp: found.maxTimestamp };
  }

  async endOffsetForEpoch(epoch: number): Promise<{ epoch: number; end: number }> {
    return { epoch: Math.min(epoch, this.epoch), end: this.end };
  }

  async trim(before: number): Promise<number> {
    this.logStart = before;
    return before;
  }

  async segments(): Promise<readonly SegmentInfo[]> {
    return [];
  }

  #offsets(): ShardOffsets {
    return { logStart: this.logStart, committed: this.end, lastStable: this.end, epoch: this.epoch };
  }
}

/**
 * Waits until `condition` is true, the timeout expires or the signal is aborted. `waiting` holds the callbacks that
 * each append runs.
 */
async function waitFor(
  condition: () => boolean,
  waiting: Set<() => void>,
  { maxWaitMs, signal }: { readonly maxWaitMs: number; readonly signal?: AbortSignal },
): Promise<void> {
  if (condition() || signal?.aborted) return;
  await new Promise<void>((resolve) => {
    const done = (): void => {
      clearTimeout(timer);
      waiting.delete(check);
      resolve();
    };
    const check = (): void => {
      if (condition()) done();
    };
    const timer = setTimeout(done, maxWaitMs);
    waiting.add(check);
    signal?.addEventListener('abort', done, { once: true });
  });
}
