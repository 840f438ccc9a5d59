import {
  type Clock,
  type Counter,
  isStorageError,
  type Logger,
  Pace,
  type RecordToWrite,
  type Shard,
  type StorageAdapter,
  sleep,
} from '@robustmq/core';
import { type About, type KeyIndex, nameIn } from '../../log/key-index.ts';
import { ShardOutage } from '../../state/retried.ts';
import type { TopicMapping } from '../mapping/mapping.ts';
import { type FoundMessage, retainedIn } from './retained-in.ts';
import { type KeyedRecord, messageRecord, reachedRecord, type SourceId, sourceText } from './retained-records.ts';
import { maxRecordBytes, smallBatches } from './small-batches.ts';
import { offsetAfterTrim } from '../../log/read-shard.ts';

/** Size of one read from a source. */
const READ_BYTES = 262_144;
/** Limit of one append. A single message may be larger. */
const APPEND_BYTES = 1024 * 1024;
/** Reserved for the rest of an append that holds a message of the maximum size. */
const SPARE_BYTES = 65_536;
/**
 * A source's position is stored with its messages, or after this many records without any. A restart rereads the
 * records after the stored position.
 */
const CHECKPOINT_EVERY = 100_000;
/** Pause between rounds when everything is copied and no caller is waiting, so that messages can share an append. */
const LINGER_MS = 20;
const MAX_WAIT_MS = 60_000;
/** Retry delay for an unreadable source. */
const FAILING_WAIT_MS = 1000;
const RETRY_MS = 200;
/** Topic annotation: since when its retained messages are copied, in ms since 1970. */
export const RETAINED_SINCE = 'mqtt.retained.since';
/** Allowance for clock skew: a message's timestamp comes from the node that received it. */
const MAX_CLOCK_SKEW_MS = 86_400_000;

export interface RetainedCopyOptions {
  readonly storage: StorageAdapter;
  readonly mapping: TopicMapping;
  readonly clock: Clock;
  readonly logger: Logger;
  /** How far a source has been copied, according to the part of this shard's log that `index` has read. */
  reached(source: SourceId): number | undefined;
  /** When true, new names are refused. */
  isFull(): boolean;
  readonly refused: Counter;
}

interface Source {
  readonly id: SourceId;
  readonly shard: Shard;
  /** Everything below this offset has been copied. -1 if not known yet. */
  position: number;
  /** The position stored in the log. */
  noted: number;
  /** The source is unreadable. */
  isFailing: boolean;
  readonly absence: ShardOutage;
}

interface Found {
  readonly messages: readonly FoundMessage[];
  readonly next: number;
}

/** A caller waiting for these sources to be copied up to where they ended at the time of the call. */
interface Waiting {
  readonly until: readonly { readonly source: Source; readonly offset: number }[];
  readonly resolve: () => void;
}

/** The contents of the next append. */
interface Draft {
  /** The latest record of each key. */
  readonly records: Map<string, RecordToWrite>;
  readonly reached: Map<Source, number>;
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
  readonly place?: { readonly about: About; readonly offset: number };
}

/**
 * Copies messages with the retain flag from user shards into one shard of `__retained`, as its only writer. Each append
 * holds messages together with the offsets copied up to, so repeating part of the work changes nothing.
 */
export class RetainedCopy {
  readonly shard: Shard;
  readonly #options: RetainedCopyOptions;
  readonly #index: KeyIndex;
  readonly #sources = new Map<string, Source>();
  readonly #pace: Pace;
  readonly #stop = new AbortController();
  /** Aborted to end a pause. */
  #sleep = new AbortController();
  #waiting: Waiting[] = [];
  #removals: Removal[] = [];
  #isFailing = false;
  readonly #outage: ShardOutage;
  /** The last round did not reach the end of some source. */
  #isBehind = false;

  constructor(shard: Shard, index: KeyIndex, options: RetainedCopyOptions) {
    this.shard = shard;
    this.#index = index;
    this.#options = options;
    this.#outage = new ShardOutage(options.clock);
    this.#pace = new Pace(options.clock);
    void this.#run();
  }

  /** Whether some messages cannot be copied now. */
  get isFailing(): boolean {
    return this.#isFailing || [...this.#sources.values()].some((source) => source.isFailing);
  }

  /** Adds a shard to copy from. */
  add(shard: Shard): void {
    const id = { topicId: shard.topic.id, shard: shard.index };
    if (this.#sources.has(sourceText(id))) return;
    this.#sources.set(sourceText(id), {
      id,
      shard,
      position: -1,
      noted: -1,
      isFailing: false,
      absence: new ShardOutage(this.#options.clock),
    });
    this.#wake();
  }

  /** Stops copying from a deleted topic. */
  drop(topicId: string): void {
    for (const [key, source] of this.#sources) {
      if (source.id.topicId !== topicId) continue;
      source.isFailing = true; // releases callers waiting for this source
      this.#sources.delete(key);
    }
    this.#settle();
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
      ({ id, isFailing, absence }) => id.topicId === topicId && (!isFailing || absence.isShort),
    );
    const ends = await new Pace(this.#options.clock).map(sources, async (source) => ({
      source,
      offset: await this.#endOf(source),
    }));
    const until = ends.filter(isAhead);
    if (until.length === 0 || this.#isStalled) return;
    await new Promise<void>((resolve) => {
      this.#waiting.push({ until, resolve });
      this.#wake();
    });
  }

  /** Returns 0 if the end is unknown. */
  async #endOf(source: Source): Promise<number> {
    for (;;)
      try {
        const { lastStable } = await source.shard.offsets();
        if (source.absence.isShort) source.isFailing = false; // the shard is available again
        return lastStable;
      } catch (error) {
        // the copy loop will get the same error and report it
        source.absence.note(error);
        if (!source.absence.isShort || this.#stop.signal.aborted) return 0;
        await sleep(this.#options, RETRY_MS);
      }
  }

  /** Copying has stopped, or is failing and not expected to resume shortly. */
  get #isStalled(): boolean {
    return this.#stop.signal.aborted || (this.#isFailing && !this.#outage.isShort);
  }

  stop(): void {
    this.#stop.abort();
    this.#wake();
    this.#settle();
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
          this.#settle();
          await this.#waitForWork();
        }
      } catch (error) {
        if (!signal.aborted) await this.#failed(error);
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

  async #failed(err: unknown): Promise<void> {
    const { topic, index } = this.shard;
    if (!this.#isFailing)
      this.#options.logger.warn({ topic: topic.name, shard: index, err }, 'cannot store retained messages; retrying');
    this.#isFailing = true;
    this.#outage.note(err);
    this.#settle();
    await this.#pause(RETRY_MS);
  }

  /** Waits for new records, or for a change in what has to be copied. */
  async #waitForWork(): Promise<void> {
    this.#stop.signal.throwIfAborted();
    const sources = [...this.#sources.values()];
    const able = sources.filter(({ isFailing }) => !isFailing);
    const { signal } = this.#sleep;
    if (able.some(({ position }) => position < 0) || this.#removals.length > 0) return;
    await this.#options.storage.wait(
      able.map(({ shard, position }) => ({ shard, from: position, isolation: 'stable' })),
      { maxWaitMs: able.length < sources.length ? FAILING_WAIT_MS : MAX_WAIT_MS, signal },
    );
    if (this.#waiting.length === 0 && !this.#isBehind) await this.#pause(LINGER_MS);
  }

  async #round(): Promise<void> {
    const draft: Draft = { records: new Map(), reached: new Map(), bytes: 0 };
    if (this.#removals.length > 0) await this.#remove(draft);
    this.#isBehind = false;
    for (const source of this.#sources.values()) {
      await this.#pace.step();
      this.#stop.signal.throwIfAborted();
      await this.#copy(source, draft);
    }
    await this.#append(draft);
  }

  async #remove(draft: Draft): Promise<void> {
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
  async #copy(source: Source, draft: Draft): Promise<void> {
    const found = await this.#read(source);
    if (found === undefined) return;
    for (const message of found.messages) {
      await this.#pace.step();
      draft.reached.set(source, message.offset);
      if (this.#isRefused(message)) this.#options.refused.value++;
      else await this.#put(draft, this.#recordOf(source, message));
    }
    draft.reached.set(source, found.next);
  }

  /** Adds a record to the draft, appending the draft first if the record does not fit. */
  async #put(draft: Draft, record: KeyedRecord): Promise<void> {
    const bytes = maxRecordBytes(record);
    if (draft.bytes > 0 && draft.bytes + bytes > APPEND_BYTES) await this.#append(draft);
    draft.records.set(nameIn(record.key), record);
    draft.bytes += bytes;
  }

  /** Returns `undefined` if there is nothing new or the source is unreadable. */
  async #read(source: Source): Promise<Found | undefined> {
    const { shard } = source;
    try {
      const found = await this.#readNext(source);
      source.isFailing = false;
      source.absence.note(undefined);
      return found;
    } catch (err) {
      this.#stop.signal.throwIfAborted();
      const next = offsetAfterTrim(err);
      if (next !== undefined) return { messages: [], next };
      if (!source.isFailing && !isStorageError(err, 'TOPIC_UNKNOWN'))
        this.#options.logger.warn(
          { topic: shard.topic.name, shard: shard.index, err },
          'cannot read the shard; its retained messages are stale until it is readable again',
        );
      source.isFailing = true;
      source.absence.note(err);
      return undefined;
    }
  }

  async #readNext(source: Source): Promise<Found | undefined> {
    const { shard } = source;
    const { committed, lastStable } = await shard.offsets();
    if (source.position < 0)
      source.position = source.noted = this.#options.reached(source.id) ?? (await firstOffset(shard)) ?? lastStable;
    const { position } = source;
    if (lastStable <= position && shard.unavailable !== undefined) throw shard.unavailable;
    // the engine lost its last records, so these offsets will be reused
    if (committed < position) return { messages: [], next: committed };
    if (lastStable <= position) return undefined;
    const read = await shard.read(position, { maxBytes: READ_BYTES, isolation: 'stable', signal: this.#stop.signal });
    if (read.next < lastStable) this.#isBehind = true;
    const messages = await retainedIn(read, position, shard.topic, { ...this.#options, pace: this.#pace });
    return { messages, next: read.next };
  }

  #isRefused({ message: { topic } }: FoundMessage): boolean {
    return this.#options.isFull() && this.#index.sourcesOf(nameIn(Buffer.from(topic))).length === 0;
  }

  #recordOf({ id }: Source, found: FoundMessage): KeyedRecord {
    const record = messageRecord(id, found);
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
  async #append(draft: Draft): Promise<void> {
    const { records, reached } = draft;
    const moved = [...reached];
    const hasMessages = records.size > 0;
    const noted = moved.filter(([{ noted }, offset]) => hasMessages || Math.abs(offset - noted) >= CHECKPOINT_EVERY);
    const now = this.#options.clock.wall();
    const all = [...records.values(), ...noted.map(([{ id }, offset]) => reachedRecord(id, offset, now))];
    if (all.length > 0) {
      for (let credit = this.shard.ready(0); credit !== undefined; credit = this.shard.ready(0)) await credit;
      await this.shard.append(await smallBatches(all, this.#pace));
    }
    for (const [source, offset] of moved) source.position = offset;
    for (const [source, offset] of noted) source.noted = offset;
    records.clear();
    reached.clear();
    draft.bytes = 0;
  }

  /** Resolves the callers whose wait is over. */
  #settle(): void {
    const isOver = this.#isStalled;
    if (isOver) for (const { resolve } of this.#removals.splice(0)) resolve();
    const isDue = ({ until }: Waiting): boolean => isOver || !until.some(isAhead);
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

/**
 * The earliest offset that may have been published since the topic was enrolled, or `undefined` if there is none yet.
 */
async function firstOffset(shard: Shard): Promise<number | undefined> {
  const since = Number(shard.topic.annotations?.[RETAINED_SINCE] ?? 0);
  return (await shard.offsetForTimestamp(Math.max(0, since - MAX_CLOCK_SKEW_MS)))?.offset;
}

function isAhead({ source, offset }: { readonly source: Source; readonly offset: number }): boolean {
  return source.position < offset && (!source.isFailing || source.absence.isShort);
}
