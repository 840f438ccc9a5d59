/**
 * Steps that publish. Their messages go to shards of users' topics and their records to the coordinator's own log, and both are stored or neither: the coordinator
 * is a transactional producer, and its log decides.
 *
 *     noted     the log knows each shard before the first batch goes there
 *     written   the messages are in their shards, where no reader sees them yet
 *     decided   the log has the records of the steps, and with them where the transactions began that they commit: the answers go
 *     ended     the shards have the markers: readers see the messages
 *
 * Whoever owns the log next ends by its notes what was left open: what was decided is committed, all else is aborted. One transaction is written at a time, and
 * steps that come meanwhile share the next one.
 */
import {
  type Clock,
  isStorageError,
  type Logger,
  type RecordToWrite,
  RobustError,
  type Shard,
  type StorageAdapter,
  StorageError,
  sleep,
} from '@robustmq/core';
import { whereOf } from './errors.ts';
import { inTime } from './in-time.ts';
import type { Publication, Publish, StateRecord } from './machine.ts';
import { FIRST_RETRY_MS, nextRetry, retried } from './retried.ts';
import { endNoted, mistakeIn, sizeOf, Target } from './target.ts';
import { noteDeletion, noteRecord, type TargetNote } from './target-notes.ts';

/** Steps that share a transaction: their records go into one atomic append. */
const MAX_SHARING = 50;
const MAX_TRANSACTION_BYTES = 1024 * 1024;
const MAX_WAITING = 10_000;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** Shards that are known to the log as long as nothing is open there. */
const MAX_NOTED = 100;
/** How long a shard that takes nothing for now is waited for. */
const PATIENCE_MS = 10_000;
/** After this it is worth a word that readers wait. */
const LONG_MS = 5000;

export interface AcrossShardsOptions<Out> {
  readonly storage: Pick<StorageAdapter, 'allocateProducerId' | 'shard' | 'topicById'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Resolves when the records are in the coordinator's log; never when the state was given up. */
  store(records: readonly StateRecord[]): Promise<void>;
  /** Takes the publications' steps, and resolves when they are in the log together with `records`; never when the state was given up. */
  decide(publications: readonly Publication<Out>[], records: readonly StateRecord[]): Promise<void>;
  refuse(publication: Publication<Out>, error: RobustError): void;
  /** Nothing goes on from here: {@link AcrossShards.end} gives what was not decided. */
  failed(error: unknown): void;
}

/** A shard whose last transaction is being ended: nothing may be written there before that is durable. */
interface Ending {
  readonly ended: Promise<unknown>;
  readonly since: number;
}

/** What a transaction writes into one shard. */
interface Part {
  readonly key: string;
  readonly shard: Shard;
  readonly records: RecordToWrite[];
  target: Target | undefined;
  error: RobustError | undefined;
}

/** By topic id and index. */
type Parts = ReadonlyMap<string, Part>;

export class AcrossShards<Out> {
  readonly #options: AcrossShardsOptions<Out>;
  /** Those that are noted, by topic id and index. */
  readonly #targets = new Map<string, Target>();
  readonly #endings = new Map<string, Ending>();
  #waiting: Publication<Out>[] = [];
  #waitingBytes = 0;
  /** Not decided. */
  #inFlight: readonly Publication<Out>[] = [];
  #running: Promise<void> | undefined;
  #isEnded = false;
  #tellEnd: () => void = () => {};
  readonly #ended: Promise<void> = new Promise((resolve) => {
    this.#tellEnd = resolve;
  });

  /** `left`: what the log's last owner has noted. */
  constructor(options: AcrossShardsOptions<Out>, left: Iterable<TargetNote>) {
    this.#options = options;
    for (const note of left) this.#endLeft(note);
  }

  get isFull(): boolean {
    return this.#waiting.length >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES;
  }

  /** Resolves when all that was taken is ended, or given up, and the next owner has nothing left to look at. Nothing is added meanwhile. */
  settle(): Promise<void> {
    return Promise.race([this.#settle(), this.#ended]);
  }

  add(publication: Publication<Out>): void {
    this.#waiting.push(publication);
    this.#waitingBytes += bytesOf(publication);
    this.#running ??= Promise.resolve().then(() => this.#run());
  }

  /** Decides nothing more. @returns what was not decided */
  end(): readonly Publication<Out>[] {
    this.#isEnded = true;
    this.#tellEnd();
    const left = [...this.#inFlight, ...this.#waiting];
    this.#inFlight = [];
    this.#waiting = [];
    return left;
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    try {
      while (this.#waiting.length > 0) {
        this.#inFlight = this.#takeNext();
        this.#refuse(({ messages }) => messages.map(mistakeIn).find((error) => error !== undefined));
        while (this.#inFlight.length > 0) await this.#transact();
      }
      this.#running = undefined;
    } catch (error) {
      if (!this.#isEnded) this.#options.failed(error);
    }
  }

  #takeNext(): readonly Publication<Out>[] {
    let count = 0;
    let sum = 0;
    for (const publication of this.#waiting) {
      const bytes = bytesOf(publication);
      if (count === MAX_SHARING || (count > 0 && sum + bytes > MAX_TRANSACTION_BYTES)) break;
      sum += bytes;
      count++;
    }
    this.#waitingBytes -= sum;
    return this.#waiting.splice(0, count);
  }

  /** Decides those in flight, or refuses some of them and leaves the others to the next try. */
  async #transact(): Promise<void> {
    const since = this.#options.clock.monotonic();
    const parts = partsOf(this.#inFlight);
    const refuse = (): void =>
      this.#refuse(({ messages }) =>
        messages.map((message) => parts.get(keyOf(message))?.error).find((error) => error !== undefined),
      );
    if (!(await this.#each(parts, since, (part) => this.#prepare(part, since)))) return refuse();
    await this.#note(parts);
    if (!(await this.#each(parts, since, ({ target, records }) => target?.write(records, since + PATIENCE_MS)))) {
      for (const part of parts.values()) this.#abort(part, since);
      const isFull = [...parts.values()].some(({ error }) => isStorageError(error, 'QUEUE_FULL'));
      if (isFull && this.#inFlight.length > 1) return this.#halve();
      if (isFull) this.#takeAllFor(parts);
      return refuse();
    }
    if (!this.#isEnded) await this.#decide(parts);
  }

  /** Those that wait for a queue that is full are refused with the first, which saves a transaction for each. */
  #takeAllFor(parts: Parts): void {
    const isFull = (message: Publish): boolean => isStorageError(parts.get(keyOf(message))?.error, 'QUEUE_FULL');
    const taken = new Set(this.#waiting.filter(({ messages }) => messages.some(isFull)));
    this.#waiting = this.#waiting.filter((publication) => !taken.has(publication));
    for (const publication of taken) this.#waitingBytes -= bytesOf(publication);
    this.#inFlight = [...this.#inFlight, ...taken];
  }

  /** A queue that has no room for all publications in flight may have room for some. */
  #halve(): void {
    const rest = this.#inFlight.slice(this.#inFlight.length >> 1);
    this.#inFlight = this.#inFlight.slice(0, -rest.length);
    this.#waiting.unshift(...rest);
    for (const publication of rest) this.#waitingBytes += bytesOf(publication);
  }

  /** @returns whether it went well with all of them; else some have an error. @throws PRODUCER_FENCED: another owner has ended what this one had open */
  async #each(parts: Parts, since: number, work: (part: Part) => Promise<void> | undefined): Promise<boolean> {
    const { clock } = this.#options;
    const isDone = async (part: Part): Promise<boolean> => {
      try {
        const isInTime = await inTime(clock, this.#patience(since), Promise.resolve(work(part)));
        if (!isInTime) part.error = silent(part.shard);
      } catch (error) {
        if (isStorageError(error, 'PRODUCER_FENCED')) throw error;
        part.error =
          error instanceof RobustError ? error : new RobustError('IO_ERROR', String(error), { cause: error });
      }
      return part.error === undefined;
    };
    return (await Promise.all([...parts.values()].map(isDone))).every((done) => done);
  }

  /** Finds the producer for a part, once the shard has the end of its last transaction. */
  async #prepare(part: Part, since: number): Promise<void> {
    const { storage, clock } = this.#options;
    const ending = this.#endings.get(part.key);
    if (ending !== undefined && !(await inTime(clock, this.#patience(ending.since), ending.ended)))
      throw silent(part.shard);
    part.target =
      this.#targets.get(part.key) ??
      new Target(part.shard, await retried(clock, since + PATIENCE_MS, () => storage.allocateProducerId()), clock);
  }

  /** What is left of it, in ms. */
  #patience(since: number): number {
    return Math.max(0, since + PATIENCE_MS - this.#options.clock.monotonic());
  }

  /** Writes down what the log does not know yet, and deletes the notes of shards that were not used for longest: the next owner looks at each. */
  async #note(parts: Parts): Promise<void> {
    const records: StateRecord[] = [];
    for (const { key, target } of parts.values()) {
      if (target === undefined) continue;
      if (!this.#targets.delete(key)) records.push(noteRecord(target.note));
      this.#targets.set(key, target); // at the end: the map is in order of last use
    }
    for (const [key, target] of this.#targets) {
      if (this.#targets.size <= MAX_NOTED || parts.has(key)) break;
      if (!this.#endings.has(key)) records.push(this.#forget(key, target));
    }
    if (records.length > 0) await this.#options.store(records);
  }

  async #settle(): Promise<void> {
    await this.#running;
    await Promise.all([...this.#endings.values()].map(({ ended }) => ended));
    const notes = [...this.#targets].map(([key, target]) => this.#forget(key, target));
    if (notes.length > 0) await this.#options.store(notes);
  }

  /** Its next transaction has another producer. */
  #forget(key: string, target: Target): StateRecord {
    this.#targets.delete(key);
    return noteDeletion(target.note);
  }

  async #decide(parts: Parts): Promise<void> {
    const notes: StateRecord[] = [];
    for (const { target } of parts.values()) if (target !== undefined) notes.push(noteRecord(target.commitNote));
    const decided = this.#options.decide(this.#inFlight, notes);
    this.#inFlight = [];
    await decided;
    const since = this.#options.clock.monotonic();
    for (const { key, target } of parts.values())
      if (target !== undefined) this.#end(key, since, () => target.commit());
  }

  #abort({ key, target }: Part, since: number): void {
    if (target === undefined) return;
    this.#targets.delete(key);
    this.#end(key, since, () => target.abort());
  }

  #endLeft(note: TargetNote): void {
    const { storage, clock, store } = this.#options;
    const since = clock.monotonic();
    const { topicId, shard } = note;
    this.#end(`${topicId}/${shard}`, since, async () => {
      const topic = storage.topicById(topicId);
      if (topic !== undefined) await endNoted(storage.shard(topic, shard), note);
      // a node may hear of a topic later than of what is in it
      else if (clock.monotonic() < since + PATIENCE_MS)
        throw new StorageError('TOPIC_UNKNOWN', `no topic ${topicId}`, { retryable: true });
      void store([noteDeletion(note)]);
    });
  }

  /** Tries it until it is done: readers of committed records wait for it. */
  #end(key: string, since: number, end: () => Promise<void>): void {
    const ended = this.#untilDone(key, end).then(() => this.#endings.delete(key));
    this.#endings.set(key, { ended, since });
  }

  /** Never rejects. */
  async #untilDone(key: string, end: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#options;
    const since = clock.monotonic();
    let isTold = false;
    for (let delay = FIRST_RETRY_MS; !this.#isEnded; ) {
      try {
        return await end();
      } catch (error) {
        // the topic is gone, or another owner has done it
        if (isStorageError(error, 'PRODUCER_FENCED') || (isStorageError(error, 'TOPIC_UNKNOWN') && !error.retryable))
          return;
        if (isStorageError(error, 'CLOSED')) return this.#ended;
        if (!isTold && clock.monotonic() - since > LONG_MS) {
          isTold = true;
          logger.warn({ shard: key, err: error }, 'a transaction cannot be ended yet: readers of the shard wait');
        }
        await sleep({ clock }, delay);
        delay = nextRetry(delay, error);
      }
    }
  }

  #refuse(errorOf: (publication: Publication<Out>) => RobustError | undefined): void {
    for (const publication of this.#inFlight) {
      const error = errorOf(publication);
      if (error === undefined) continue;
      this.#inFlight = this.#inFlight.filter((other) => other !== publication);
      this.#options.refuse(publication, error);
      if (this.#isEnded) return;
    }
  }
}

function partsOf(publications: readonly Publication<unknown>[]): Parts {
  const parts = new Map<string, Part>();
  for (const { messages } of publications)
    for (const message of messages) {
      const { shard, record } = message;
      const key = keyOf(message);
      const part = parts.get(key);
      if (part === undefined) parts.set(key, { key, shard, records: [record], target: undefined, error: undefined });
      else part.records.push(record);
    }
  return parts;
}

function keyOf({ shard }: Publish): string {
  return `${shard.topic.id}/${shard.index}`;
}

function bytesOf({ messages }: Publication<unknown>): number {
  return messages.reduce((sum, { record }) => sum + sizeOf(record), 0);
}

function silent(shard: Shard): StorageError {
  return new StorageError('TIMEOUT', 'the shard takes no messages for now', { where: whereOf(shard) });
}
