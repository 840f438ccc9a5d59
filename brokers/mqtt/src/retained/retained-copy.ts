import {
  type KeyIndex,
  keyToName,
  maxRecordBytes,
  type RecordIdentity,
  smallBatches,
} from '@robustmq/broker-common/internal/log';
import { ShardOutage } from '@robustmq/broker-common/internal/runtime';
import type { Counter, RecordToWrite, Shard, StorageAdapter } from '@robustmq/core';
import { LateReads, withInstances } from '@robustmq/core/internal/cluster';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import type { FoundMessage } from './retained-in.ts';
import { checkpointRecord, type KeyedRecord, messageRecord, sourceText } from './retained-records.ts';
import { RetainedSource, type RetainedSourceOptions, type SourceRead } from './retained-source.ts';

/** Limit of one append. A single message may be larger. */
const APPEND_BYTES = 1024 * 1024;
/** Bytes of an append kept free for other records, such as checkpoints, beside a message of the maximum size. */
const SPARE_BYTES = 65_536;
/**
 * A source's position is stored whenever messages are copied, and otherwise after this many records. A restart rereads
 * the records after the stored position.
 */
const CHECKPOINT_EVERY = 100_000;
/** Pause between rounds when everything is copied and no caller is waiting, so that messages can share an append. */
const LINGER_MS = 20;
const MAX_WAIT_MS = 60_000;
/** Retry delay for an unreadable source. */
const FAILING_WAIT_MS = 1000;
const RETRY_MS = 200;

export interface RetainedCopyOptions extends RetainedSourceOptions {
  readonly storage: StorageAdapter;
  /** When true, new names are refused. */
  isFull(): boolean;
  readonly refused: Counter;
}

/** A caller waiting for these sources to be copied up to where they ended at the time of the call. */
interface Waiter {
  readonly until: readonly { readonly source: RetainedSource; readonly offset: number }[];
  readonly resolve: () => void;
}

/** The contents of the next append. */
interface PendingAppend {
  /** The latest record of each key. */
  readonly records: Map<string, RecordToWrite>;
  readonly reached: Map<RetainedSource, number>;
  bytes: number;
}

/** Records to delete, each only if it is still the latest of its key. */
interface Removal {
  readonly keys: readonly RemovedKey[];
  readonly resolve: () => void;
}

export interface RemovedKey {
  readonly key: Uint8Array;
  /** The record's location in the index. Absent for a key that is not indexed. */
  readonly place?: { readonly about: RecordIdentity; readonly offset: number };
}

/**
 * Copies messages with the retain flag from user shards into one shard of `__retained`, as its only writer. Each append
 * holds messages together with the offsets copied up to, so repeating part of the work changes nothing.
 */
export class RetainedCopy {
  readonly shard: Shard;
  readonly #options: RetainedCopyOptions;
  readonly #index: KeyIndex;
  readonly #sources = new Map<string, RetainedSource>();
  readonly #pace: Pace;
  readonly #stop = new AbortController();
  /** Aborted to end a pause. */
  #sleep = new AbortController();
  #waiting: Waiter[] = [];
  #removals: Removal[] = [];
  #isFailing = false;
  readonly #outage: ShardOutage;
  /** The last round did not reach the end of some source. */
  #isBehind = false;
  readonly #lateReads: LateReads<{ readonly found: SourceRead | undefined }>;
  /** The sources that the last round left out, because a read from their instance is late. */
  readonly #skipped = new Set<RetainedSource>();

  constructor(shard: Shard, index: KeyIndex, options: RetainedCopyOptions) {
    this.shard = shard;
    this.#index = index;
    this.#options = options;
    this.#outage = new ShardOutage(options.clock);
    this.#pace = new Pace(options.clock);
    this.#lateReads = new LateReads(options.clock);
    void this.#run();
  }

  /** Whether some messages cannot be copied now. */
  get isFailing(): boolean {
    return this.#isFailing || [...this.#sources.values()].some((source) => source.isFailing);
  }

  /** Adds a shard to copy from. */
  add(shard: Shard): void {
    const key = sourceText({ topicId: shard.topic.id, shard: shard.index });
    if (this.#sources.has(key)) return;
    this.#sources.set(key, new RetainedSource(shard, this.#options, this.#pace, this.#stop.signal));
    this.#wake();
  }

  /** Called when a topic's shards have opened, so that callers wait for them again. */
  retry(topicId: string): void {
    for (const source of this.#sources.values())
      if (source.id.topicId === topicId && source.isFailing) {
        source.isFailing = false;
        this.#wake();
      }
  }

  /** Stops copying from a deleted topic. */
  drop(topicId: string): void {
    for (const [key, source] of this.#sources) {
      if (source.id.topicId !== topicId) continue;
      source.isFailing = true; // releases callers waiting for this source
      this.#sources.delete(key);
    }
    this.#resolveWaiters();
  }

  /** Resolves when the keys are removed or the attempt has failed, in which case it can be retried. */
  remove(keys: readonly RemovedKey[]): Promise<void> {
    if (this.#stop.signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      this.#removals.push({ keys, resolve });
      this.#wake();
    });
  }

  /**
   * Resolves when everything now stable in a topic's shards has been copied. Resolves immediately if copying is
   * failing, unless a shard is moving between nodes.
   */
  async waitUntilCopied(topicId: string): Promise<void> {
    const sources = [...this.#sources.values()].filter(
      ({ id, isFailing, outage }) => id.topicId === topicId && (!isFailing || outage.isShort),
    );
    const ends = await new Pace(this.#options.clock).map(sources, async (source) => ({
      source,
      offset: await source.end(),
    }));
    const until = ends.filter(isNotCopiedYet);
    if (until.length === 0 || this.#isStalled) return;
    await new Promise<void>((resolve) => {
      this.#waiting.push({ until, resolve });
      this.#wake();
    });
  }

  /** Copying has stopped, or is failing and not expected to resume shortly. */
  get #isStalled(): boolean {
    return this.#stop.signal.aborted || (this.#isFailing && !this.#outage.isShort);
  }

  stop(): void {
    this.#stop.abort();
    this.#wake();
    this.#resolveWaiters();
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted)
      try {
        // leave a shard without sources untouched
        while (this.#sources.size === 0 && !signal.aborted) await this.#pause(MAX_WAIT_MS);
        await this.#takeOver();
        while (!signal.aborted) {
          await this.#round();
          this.#isFailing = false;
          this.#outage.note(undefined);
          this.#resolveWaiters();
          await this.#waitForWork();
        }
      } catch (error) {
        if (!signal.aborted) await this.#onFailure(error);
      }
  }

  /** Fences other writers and loads what they wrote. */
  async #takeOver(): Promise<void> {
    await this.shard.own();
    await this.#caughtUp();
    for (const source of this.#sources.values()) source.position = -1;
  }

  async #caughtUp(): Promise<void> {
    const { committed } = await this.shard.offsets();
    for (;;) {
      await this.#index.caughtUp();
      this.#stop.signal.throwIfAborted();
      if (this.#index.hasRead(this.shard, committed)) return;
      await this.#pause(RETRY_MS);
    }
  }

  async #onFailure(err: unknown): Promise<void> {
    const { topic, index } = this.shard;
    if (!this.#isFailing)
      this.#options.logger.warn({ topic: topic.name, shard: index, err }, 'cannot store retained messages; retrying');
    this.#isFailing = true;
    this.#outage.note(err);
    this.#resolveWaiters();
    await this.#pause(RETRY_MS);
  }

  /** Waits for new records, or for a change in what has to be copied. */
  async #waitForWork(): Promise<void> {
    this.#stop.signal.throwIfAborted();
    const sources = [...this.#sources.values()].filter((source) => !this.#skipped.has(source));
    const readable = sources.filter(({ isFailing }) => !isFailing);
    const { signal } = this.#sleep;
    if (readable.some(({ position }) => position < 0) || this.#removals.length > 0) return;
    const maxWaitMs = readable.length < sources.length ? FAILING_WAIT_MS : MAX_WAIT_MS;
    const wait = (until: AbortSignal): Promise<void> =>
      this.#options.storage.wait(
        readable.map(({ shard, position }) => ({ shard, from: position, isolation: 'stable' })),
        { maxWaitMs, signal: until },
      );
    await (this.#skipped.size > 0 ? this.#lateReads.orUntilSettled(signal, wait) : wait(signal));
    if (this.#waiting.length === 0 && !this.#isBehind) await this.#pause(LINGER_MS);
  }

  async #round(): Promise<void> {
    const draft: PendingAppend = { records: new Map(), reached: new Map(), bytes: 0 };
    if (this.#removals.length > 0) await this.#remove(draft);
    this.#isBehind = false;
    this.#skipped.clear();
    const { positions, isMixed } = await withInstances(
      this.#options.clock,
      [...this.#sources.values()].map((source) => ({ source, shard: source.shard, from: source.position })),
    );
    this.#lateReads.keepOnly(positions);
    for (const position of positions) {
      const { source, instance } = position;
      await this.#pace.step();
      this.#stop.signal.throwIfAborted();
      if (this.#sources.get(sourceText(source.id)) !== source) continue;
      const start = async () => ({ found: await source.read() });
      const read = await (isMixed ? this.#lateReads.read(instance, position, start) : start());
      if (read === undefined) this.#skipped.add(source);
      else if (read.found !== undefined) await this.#copy(source, read.found, draft);
    }
    await this.#append(draft);
  }

  async #remove(draft: PendingAppend): Promise<void> {
    const removals = this.#removals.splice(0);
    try {
      await this.#caughtUp();
      const timestamp = this.#options.clock.wall();
      for (const { key, place } of removals.flatMap(({ keys }) => keys))
        if (place === undefined || this.#index.offsetOf(place.about) === place.offset)
          await this.#put(draft, { key, value: null, timestamp });
      await this.#append(draft);
    } finally {
      for (const { resolve } of removals) resolve();
    }
  }

  /** Copies one read from the source. */
  async #copy(source: RetainedSource, found: SourceRead, draft: PendingAppend): Promise<void> {
    if (found.hasMore) this.#isBehind = true;
    for (const message of found.messages) {
      await this.#pace.step();
      draft.reached.set(source, message.offset);
      if (this.#isRefused(message)) this.#options.refused.value++;
      else await this.#put(draft, this.#recordOf(source, message));
    }
    draft.reached.set(source, found.next);
  }

  /** Adds a record to the draft, appending the draft first if the record does not fit. */
  async #put(draft: PendingAppend, record: KeyedRecord): Promise<void> {
    const bytes = maxRecordBytes(record);
    if (draft.bytes > 0 && draft.bytes + bytes > APPEND_BYTES) await this.#append(draft);
    draft.records.set(keyToName(record.key), record);
    draft.bytes += bytes;
  }

  #isRefused({ message: { topic } }: FoundMessage): boolean {
    return this.#options.isFull() && this.#index.sourcesOf(keyToName(Buffer.from(topic))).length === 0;
  }

  #recordOf({ id }: RetainedSource, found: FoundMessage): KeyedRecord {
    // in format 1, a node may send the offset's header to clients as a user property
    const record = messageRecord(id, found, this.#options.storage.placement.hasFormat(2) ? found.offset : undefined);
    const limit = this.shard.topic.settings.maxMessageBytes - SPARE_BYTES;
    if (maxRecordBytes(record) <= limit) return record;
    const { topic } = found.message;
    this.#options.logger.warn(
      { name: topic, limit },
      "message too large to retain; cleared the topic's retained message",
    );
    return { ...record, value: new Uint8Array(0), headers: [] };
  }

  /** Appends the draft and empties it. */
  async #append(draft: PendingAppend): Promise<void> {
    const { records, reached } = draft;
    const moved = [...reached];
    const hasMessages = records.size > 0;
    const noted = moved.filter(
      ([{ checkpoint: noted }, offset]) => hasMessages || Math.abs(offset - noted) >= CHECKPOINT_EVERY,
    );
    const now = this.#options.clock.wall();
    const all = [...records.values(), ...noted.map(([{ id }, offset]) => checkpointRecord(id, offset, now))];
    if (all.length > 0) {
      for (let credit = this.shard.ready(0); credit !== undefined; credit = this.shard.ready(0)) await credit;
      await this.shard.append(await smallBatches(all, this.#pace));
    }
    for (const [source, offset] of moved) source.position = offset;
    for (const [source, offset] of noted) source.checkpoint = offset;
    records.clear();
    reached.clear();
    draft.bytes = 0;
  }

  /** Resolves the callers whose wait is over. */
  #resolveWaiters(): void {
    const isOver = this.#isStalled;
    if (isOver) for (const { resolve } of this.#removals.splice(0)) resolve();
    const isDue = ({ until }: Waiter): boolean => isOver || !until.some(isNotCopiedYet);
    const due = this.#waiting.filter(isDue);
    this.#waiting = this.#waiting.filter((one) => !isDue(one));
    for (const { resolve } of due) resolve();
  }

  #wake(): void {
    this.#sleep.abort();
    this.#sleep = new AbortController();
  }

  #pause(ms: number): Promise<void> {
    return sleep({ clock: this.#options.clock, signal: this.#sleep.signal }, ms);
  }
}

function isNotCopiedYet({ source, offset }: { readonly source: RetainedSource; readonly offset: number }): boolean {
  return source.position < offset && (!source.isFailing || source.outage.isShort);
}
