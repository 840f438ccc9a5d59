/**
 * Runs steps that publish. Their messages go to shards of user topics and their state records to the coordinator's own
 * log, atomically: the coordinator is a transactional producer, and its log holds the commit decision.
 *
 *     noted     each target shard is recorded in the log before its first batch is written
 *     written   the messages are in their shards, not yet visible to readers
 *     decided   the log has the steps' records and the committed transactions' first offsets; replies are sent
 *     ended     the shards have the markers, and readers see the messages
 *
 * The log's next owner uses these notes to end open transactions: it commits those that were decided and aborts the
 * rest. One transaction is written at a time, and steps that arrive meanwhile share the next one.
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
import { settlesWithin } from '@robustmq/core/internal';
import { whereOf } from './errors.ts';
import type { Publication, Publish, StateRecord } from './machine.ts';
import { retryUntil, ShardBackoff } from './retry-until.ts';
import { endNotedTransaction, sizeOf, Target, validateRecord } from './target.ts';
import { noteDeletion, noteRecord, type TargetNote } from './target-notes.ts';

/** Maximum steps per transaction. Their records go into one atomic append. */
const MAX_STEPS_PER_TRANSACTION = 50;
const MAX_TRANSACTION_BYTES = 1024 * 1024;
const MAX_WAITING = 10_000;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** Maximum target shards that keep their `TargetNote` in the log while they have no open transaction. */
const MAX_NOTED_TARGETS = 100;
/** How long to wait for a shard that is temporarily not accepting writes. */
const SHARD_TIMEOUT_MS = 10_000;
/** Log a warning when readers have been blocked for this long. */
const WARN_AFTER_MS = 5000;

export interface TransactionalPublisherOptions<Out> {
  readonly storage: Pick<StorageAdapter, 'allocateProducerId' | 'shard' | 'topicById'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Resolves when the records are in the coordinator's log. Never resolves if the state was discarded. */
  store(records: readonly StateRecord[]): Promise<void>;
  /**
   * Runs the publications' steps, and resolves when they are in the log together with `records`. Never resolves if the
   * state was discarded.
   */
  decide(publications: readonly Publication<Out>[], records: readonly StateRecord[]): Promise<void>;
  refuse(publication: Publication<Out>, error: RobustError): void;
  /** Publishing has stopped for good. {@link TransactionalPublisher.end} returns the undecided publications. */
  failed(error: unknown): void;
}

/** A shard whose last transaction is being ended. Nothing may be written to it until the marker is durable. */
interface EndingTransaction {
  readonly ended: Promise<unknown>;
  readonly since: number;
}

/** What a transaction writes into one shard. */
interface ShardWrite {
  readonly key: string;
  readonly shard: Shard;
  readonly records: RecordToWrite[];
  target: Target | undefined;
  error: RobustError | undefined;
}

/** Keyed by topic id and shard index. */
type ShardWrites = ReadonlyMap<string, ShardWrite>;

export class TransactionalPublisher<Out> {
  readonly #options: TransactionalPublisherOptions<Out>;
  /** Targets that have a `TargetNote` in the log, by topic id and shard index. */
  readonly #targets = new Map<string, Target>();
  readonly #endings = new Map<string, EndingTransaction>();
  #waiting: Publication<Out>[] = [];
  #waitingBytes = 0;
  /** The publications of the current transaction, which is not yet decided. */
  #inFlight: readonly Publication<Out>[] = [];
  #running: Promise<void> | undefined;
  #isEnded = false;
  #resolveEnded: () => void = () => {};
  readonly #ended: Promise<void> = new Promise((resolve) => {
    this.#resolveEnded = resolve;
  });

  /** `left`: the notes left by the log's previous owner. */
  constructor(options: TransactionalPublisherOptions<Out>, left: Iterable<TargetNote>) {
    this.#options = options;
    for (const note of left) this.#endInherited(note);
  }

  get isFull(): boolean {
    return this.#waiting.length >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES;
  }

  /**
   * Resolves when all accepted publications are ended or abandoned, and no notes remain for the next owner. Nothing may
   * be added meanwhile.
   */
  settle(): Promise<void> {
    return Promise.race([this.#settle(), this.#ended]);
  }

  add(publication: Publication<Out>): void {
    this.#waiting.push(publication);
    this.#waitingBytes += bytesOf(publication);
    this.#running ??= Promise.resolve().then(() => this.#run());
  }

  /** Stops deciding transactions. @returns the undecided publications */
  end(): readonly Publication<Out>[] {
    this.#isEnded = true;
    this.#resolveEnded();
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
        this.#refuse(({ messages }) => messages.map(validateRecord).find((error) => error !== undefined));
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
      if (count === MAX_STEPS_PER_TRANSACTION || (count > 0 && sum + bytes > MAX_TRANSACTION_BYTES)) break;
      sum += bytes;
      count++;
    }
    this.#waitingBytes -= sum;
    return this.#waiting.splice(0, count);
  }

  /** Commits the publications in flight, or refuses some of them and leaves the rest for the next attempt. */
  async #transact(): Promise<void> {
    const since = this.#options.clock.monotonic();
    const parts = groupByShard(this.#inFlight);
    const refuse = (): void =>
      this.#refuse(({ messages }) =>
        messages.map((message) => parts.get(keyOf(message))?.error).find((error) => error !== undefined),
      );
    if (!(await this.#forEachShardWrite(parts, since, (part) => this.#prepare(part, since)))) return refuse();
    await this.#storeNotes(parts);
    if (
      !(await this.#forEachShardWrite(parts, since, ({ target, records }) =>
        target?.write(records, since + SHARD_TIMEOUT_MS),
      ))
    ) {
      for (const part of parts.values()) this.#abort(part, since);
      const isFull = [...parts.values()].some(({ error }) => isStorageError(error, 'QUEUE_FULL'));
      if (isFull && this.#inFlight.length > 1) return this.#requeueHalf();
      if (isFull) this.#takeWaitingForFullQueues(parts);
      return refuse();
    }
    if (!this.#isEnded) await this.#decide(parts);
  }

  /**
   * Adds the waiting publications for a full queue to those in flight, so that they are refused together instead of
   * costing a transaction each.
   */
  #takeWaitingForFullQueues(parts: ShardWrites): void {
    const isFull = (message: Publish): boolean => isStorageError(parts.get(keyOf(message))?.error, 'QUEUE_FULL');
    const taken = new Set(this.#waiting.filter(({ messages }) => messages.some(isFull)));
    this.#waiting = this.#waiting.filter((publication) => !taken.has(publication));
    for (const publication of taken) this.#waitingBytes -= bytesOf(publication);
    this.#inFlight = [...this.#inFlight, ...taken];
  }

  /**
   * Requeues half of the publications in flight, because a queue without capacity for all of them may have capacity for
   * some.
   */
  #requeueHalf(): void {
    const rest = this.#inFlight.slice(this.#inFlight.length >> 1);
    this.#inFlight = this.#inFlight.slice(0, -rest.length);
    this.#waiting.unshift(...rest);
    for (const publication of rest) this.#waitingBytes += bytesOf(publication);
  }

  /**
   * @returns whether all parts succeeded; failed parts have `error` set.
   * @throws PRODUCER_FENCED: another owner has ended this owner's open transaction
   */
  async #forEachShardWrite(
    parts: ShardWrites,
    since: number,
    work: (part: ShardWrite) => Promise<void> | undefined,
  ): Promise<boolean> {
    const { clock } = this.#options;
    const isDone = async (part: ShardWrite): Promise<boolean> => {
      try {
        const isInTime = await settlesWithin(clock, this.#remainingMs(since), Promise.resolve(work(part)));
        if (!isInTime) part.error = shardTimeout(part.shard);
      } catch (error) {
        if (isStorageError(error, 'PRODUCER_FENCED')) throw error;
        part.error =
          error instanceof RobustError ? error : new RobustError('IO_ERROR', String(error), { cause: error });
      }
      return part.error === undefined;
    };
    return (await Promise.all([...parts.values()].map(isDone))).every((done) => done);
  }

  /** Waits until the shard's previous transaction has ended, then finds the producer for the part. */
  async #prepare(part: ShardWrite, since: number): Promise<void> {
    const { storage, clock } = this.#options;
    const ending = this.#endings.get(part.key);
    if (ending !== undefined && !(await settlesWithin(clock, this.#remainingMs(ending.since), ending.ended)))
      throw shardTimeout(part.shard);
    part.target =
      this.#targets.get(part.key) ??
      new Target(
        part.shard,
        await retryUntil(clock, since + SHARD_TIMEOUT_MS, () => storage.allocateProducerId()),
        clock,
      );
  }

  #remainingMs(since: number): number {
    return Math.max(0, since + SHARD_TIMEOUT_MS - this.#options.clock.monotonic());
  }

  /**
   * Stores notes for new targets. Also deletes the notes of the least recently used targets, because the next owner has
   * to check every note.
   */
  async #storeNotes(parts: ShardWrites): Promise<void> {
    const records: StateRecord[] = [];
    for (const { key, target } of parts.values()) {
      if (target === undefined) continue;
      if (!this.#targets.delete(key)) records.push(noteRecord(target.note));
      this.#targets.set(key, target); // reinserted at the end, to keep the map in order of last use
    }
    for (const [key, target] of this.#targets) {
      if (this.#targets.size <= MAX_NOTED_TARGETS || parts.has(key)) break;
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

  /**
   * Removes the target and returns the record that deletes its note. The shard's next transaction will use a new
   * producer.
   */
  #forget(key: string, target: Target): StateRecord {
    this.#targets.delete(key);
    return noteDeletion(target.note);
  }

  async #decide(parts: ShardWrites): Promise<void> {
    const notes: StateRecord[] = [];
    for (const { target } of parts.values()) if (target !== undefined) notes.push(noteRecord(target.commitNote));
    const decided = this.#options.decide(this.#inFlight, notes);
    this.#inFlight = [];
    await decided;
    const since = this.#options.clock.monotonic();
    for (const { key, target } of parts.values())
      if (target !== undefined) this.#end(key, since, () => target.commit());
  }

  #abort({ key, target }: ShardWrite, since: number): void {
    if (target === undefined) return;
    this.#targets.delete(key);
    this.#end(key, since, () => target.abort());
  }

  #endInherited(note: TargetNote): void {
    const { storage, clock, store } = this.#options;
    const since = clock.monotonic();
    const { topicId, shard } = note;
    this.#end(`${topicId}/${shard}`, since, async () => {
      const topic = storage.topicById(topicId);
      if (topic !== undefined) await endNotedTransaction(storage.shard(topic, shard), note);
      // a node's metadata may not list a new topic yet
      else if (clock.monotonic() < since + SHARD_TIMEOUT_MS)
        throw new StorageError('TOPIC_UNKNOWN', `no topic ${topicId}`, { retryable: true });
      void store([noteDeletion(note)]);
    });
  }

  /**
   * Ends a shard's transaction in the background. Retries until it succeeds, because read-committed readers are blocked
   * meanwhile.
   */
  #end(key: string, since: number, end: () => Promise<void>): void {
    const ended = this.#retryUntilDone(key, end).then(() => this.#endings.delete(key));
    this.#endings.set(key, { ended, since });
  }

  /** Never rejects. */
  async #retryUntilDone(key: string, end: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#options;
    const since = clock.monotonic();
    let isLogged = false;
    const backoff = new ShardBackoff();
    while (!this.#isEnded) {
      try {
        return await end();
      } catch (error) {
        // the topic was deleted, or another owner has ended the transaction
        if (isStorageError(error, 'PRODUCER_FENCED') || (isStorageError(error, 'TOPIC_UNKNOWN') && !error.retryable))
          return;
        if (isStorageError(error, 'CLOSED')) return this.#ended;
        if (!isLogged && clock.monotonic() - since > WARN_AFTER_MS) {
          isLogged = true;
          logger.warn({ shard: key, err: error }, 'cannot end a transaction yet; readers of the shard are blocked');
        }
        await sleep({ clock }, backoff.after(error));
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

function groupByShard(publications: readonly Publication<unknown>[]): ShardWrites {
  const parts = new Map<string, ShardWrite>();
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

function shardTimeout(shard: Shard): StorageError {
  return new StorageError('TIMEOUT', 'the shard is temporarily not accepting messages', { where: whereOf(shard) });
}
