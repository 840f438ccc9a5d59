/**
 * Stores the outcomes of a topic-backed queue's messages: its progress, its dead letters, and the trimming of its
 * topic. Writes of progress run one at a time and lag behind deliveries, so messages acknowledged just before a crash
 * are delivered again. They continue while a batch of dead letters waits for its store.
 */
import type { DispatchedQueue, Forwarded, QueueAdvance } from '@robustmq/broker-common';
import { newQueueCounters, type QueueCounters, type Steps, validateRecord } from '@robustmq/broker-common/internal';
import { RobustError, StorageError, sleep, type Timer } from '@robustmq/core';
import { settlesWithin, tablePositionsOf } from '@robustmq/core/internal';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { toRecord } from '../record/record.ts';
import type { QueueServices } from './backing.ts';
import { enqueueDeadLetter, isAccessRefused, MAX_PENDING_DEAD_LETTERS, retryDelayMs } from './dead-letters.ts';
import { type DeadLetter, type DeathReason, deadLetterOf } from './death.ts';
import { queueMovedError } from './dispatcher.ts';
import { InFlight } from './in-flight.ts';
import type { LogReadyList } from './log-ready-list.ts';
import type { Item } from './ready-list.ts';
import { rulesOf } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { TargetCapacity } from './target-capacity.ts';
import { isCreatedFor, moveHold } from './topic-claim.ts';
import { progressOf, shardFor, topicNameOf } from './topics.ts';

/** The pause between two writes of a busy queue. */
const PAUSE_MS = 20;
const RETRY_MS = 250;
/** How long a batch of dead letters may delay the next write of progress. */
const DEAD_LETTER_WAIT_MS = 250;
const STOP_TIMEOUT_MS = 5000;
const WARN_EVERY_MS = 60_000;
/**
 * Byte limits for pending dead letters, and for one write of them. The last dead letter of a write may exceed the
 * limit.
 */
const MAX_PENDING_DEAD_LETTER_BYTES = 16 * 1024 * 1024;
const DEAD_LETTER_BATCH_BYTES = 1024 * 1024;
/** Dead letters per write. A write is prepared in one event loop iteration. */
const DEAD_LETTER_BATCH_COUNT = 500;
/**
 * How often the queue's retention hold on its topic is advanced to the queue's position, if acknowledged messages are
 * kept forever.
 */
const HOLD_ADVANCE_INTERVAL_MS = 600_000;
const MAX_SLEEP_MS = 3_600_000;

interface PendingDeadLetter {
  readonly reason: DeathReason;
  /** The earliest time of the next attempt, in monotonic ms. */
  notBefore: number;
  wasRefused: boolean;
  foundTargetFull?: boolean;
}

/**
 * A dead letter that is ready to be written: the original message; the dead letter, with the targets that receive it
 * only after the write; and the records for the other targets, which are written atomically with finishing the
 * original.
 */
type DueDeadLetter = readonly [Item, DeadLetter, Forwarded['letters']];

export class ProgressWriter {
  readonly letters: InFlight = new InFlight();
  readonly counters: QueueCounters = newQueueCounters();
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #readyLists: readonly LogReadyList[];
  readonly #changed: () => void;
  readonly #progress: DispatchedQueue;
  readonly #pendingDeadLetters = new Map<Item, PendingDeadLetter>();
  #pendingWeight = 0;
  /** Changes whose write has an unknown outcome. They are resent before any others. */
  readonly #unconfirmed = new Map<LogReadyList, QueueAdvance>();
  #waiting: { resolve(): void; reject(error: unknown): void }[] = [];
  #running: Promise<void> | undefined;
  /** The batch of dead letters that is being written, and the latest write of progress. Neither rejects. */
  #batch: Promise<void> | undefined;
  #lastProgressWrite: Promise<void> | undefined;
  #trimTimer: Timer | undefined;
  #warnedAt = Number.NEGATIVE_INFINITY;
  #isFailing = false;
  #isStopped = false;

  constructor(shared: QueueServices, spec: QueueSpec, readyLists: readonly LogReadyList[], changed: () => void) {
    this.#shared = shared;
    this.#spec = spec;
    this.#readyLists = readyLists;
    this.#changed = changed;
    this.#progress = progressOf(shared, spec.identity);
    this.#trimLater([], shared.clock.monotonic());
  }

  get hasDeadLetterBacklog(): boolean {
    return (
      this.#pendingDeadLetters.size >= MAX_PENDING_DEAD_LETTERS || this.#pendingWeight >= MAX_PENDING_DEAD_LETTER_BYTES
    );
  }

  /** Schedules a write of the pending changes. */
  soon(): void {
    if (!this.#isStopped) this.#running ??= this.#run();
  }

  /** Resolves when the changes so far are durable. */
  stored(): Promise<void> {
    if (this.#isStopped) return Promise.reject(queueMovedError(this.#spec));
    this.soon();
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Waits for the changes and dead letters so far, except those that have already failed once. */
  async flush(): Promise<void> {
    if (this.#isFailing || (this.#running === undefined && !this.#hasWork())) return;
    const pending = [...this.#pendingDeadLetters];
    await this.stored();
    while (pending.some(([item, { notBefore }]) => notBefore === 0 && this.#pendingDeadLetters.has(item))) {
      await this.#batch;
      await this.stored();
    }
  }

  /** The message stays unfinished until its dead letters are written. */
  deadLetter(item: Item, reason: DeathReason): void {
    this.#pendingDeadLetters.set(item, { reason, notBefore: 0, wasRefused: false });
    this.#pendingWeight += item.weight;
    this.soon();
  }

  /** Writes the remaining changes, then calls `endEpoch` as the final write. */
  async stop(endEpoch: () => Promise<void> | undefined): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#trimTimer?.cancel();
    const last = async (): Promise<void> => {
      await this.#running;
      try {
        if (this.#batch !== undefined) await Promise.all([this.#writeProgress(), this.#batch]);
        await this.#write();
        await this.#batch;
        await endEpoch();
      } catch (err) {
        this.#shared.logger.debug({ err }, 'a queue stopped without saving its state');
      }
    };
    await settlesWithin(this.#shared.clock, STOP_TIMEOUT_MS, last());
    for (const { reject } of this.#waiting.splice(0)) reject(queueMovedError(this.#spec));
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { clock } = this.#shared;
    await undefined; // batch everything that the dispatcher does in this tick into one write
    while (!this.#isStopped && this.#hasWork()) {
      let pauseMs = PAUSE_MS;
      try {
        await this.#write();
      } catch (error) {
        this.#logFailure(error);
        pauseMs = RETRY_MS;
      }
      this.#isFailing = pauseMs === RETRY_MS;
      if (this.#waiting.length === 0 || this.#isFailing) await sleep({ clock }, pauseMs);
    }
    this.#running = undefined;
  }

  #hasWork(): boolean {
    const waits = this.#waiting.length + this.#pendingDeadLetters.size + this.#unconfirmed.size;
    return waits > 0 || this.#readyLists.some((readyList) => readyList.hasChanges);
  }

  async #write(): Promise<void> {
    if (this.#pendingDeadLetters.size > 0 && this.#batch === undefined) {
      const written = this.#writeDeadLetters();
      this.#batch = written
        .catch((error: unknown) => this.#logFailure(error))
        .then(() => {
          this.#batch = undefined;
        });
      if (await settlesWithin(this.#shared.clock, DEAD_LETTER_WAIT_MS, written)) return await this.#batch;
    }
    await this.#writeProgress();
  }

  async #writeDeadLetters(): Promise<void> {
    // collect dead letters first: a message must be stored as unfinished before the progress log can mark it finished
    const pending = await this.#shared.budget.run(this.#dueDeadLetters());
    await this.#writeProgress();
    if (pending.length === 0) return;
    await Promise.all(this.#readyLists.map((readyList) => this.#forward(readyList, pending)));
    this.#changed();
  }

  #writeProgress(): Promise<void> {
    const written = this.#lastProgressWrite?.then(() => this.#advanceAll()) ?? this.#advanceAll();
    this.#lastProgressWrite = written.catch(() => {}); // the caller handles the error
    return written;
  }

  async #advanceAll(): Promise<void> {
    const waiting = this.#waiting.splice(0);
    const outcomes = await Promise.allSettled(this.#readyLists.map((readyList) => this.#advance(readyList)));
    const failure = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) {
      this.#waiting.push(...waiting);
      throw failure.reason;
    }
    for (const { resolve } of waiting) resolve();
  }

  async #advance(readyList: LogReadyList): Promise<void> {
    for (const isNew of [false, true]) {
      const changes = isNew && readyList.hasChanges ? readyList.takeChanges() : this.#unconfirmed.get(readyList);
      if (changes === undefined) continue;
      this.#unconfirmed.set(readyList, changes);
      readyList.floor = (await this.#progress.advance(readyList.shard, changes)) ?? readyList.floor;
      this.#unconfirmed.delete(readyList);
    }
  }

  /** The dead letters to write now. A message without a dead-letter target is finished. */
  *#dueDeadLetters(): Steps<DueDeadLetter[]> {
    const { clock, topology: topologyCallbacks } = this.#shared;
    const now = clock.monotonic();
    const due: DueDeadLetter[] = [];
    const capacity = new TargetCapacity();
    let bytes = 0;
    // skip dead letters that are added during this loop, or it might never end
    let left = this.#pendingDeadLetters.size;
    for (const [item, pending] of this.#pendingDeadLetters) {
      if (bytes >= DEAD_LETTER_BATCH_BYTES || due.length >= DEAD_LETTER_BATCH_COUNT || left-- === 0) break;
      if (pending.notBefore > now) continue;
      try {
        const letter = yield* deadLetterOf(item.message, pending.reason, this.#spec, topologyCallbacks, clock.wall());
        const full = letter === undefined ? [] : yield* capacity.reserve(letter);
        if (full === undefined) break;
        const { message = item.message, targets = [] } = letter ?? {};
        if (targets.length === 0) this.#shared.losses.discarded(this.#spec.identity, 'no_dead_letter_route');
        const isWritten = (target: DeadLetterTarget): boolean =>
          target.identity.node === undefined && !full.includes(target);
        const letters = yield* this.#recordsOf({ message, targets: targets.filter(isWritten) });
        const rest = { message, targets: targets.filter((target) => !isWritten(target)) };
        if (letters.length === 0) yield* this.#finishDeadLetter(item, rest, targets.length === 0);
        else due.push([item, rest, letters]);
        bytes += item.weight * letters.length;
      } catch (error) {
        pending.notBefore = now + retryDelayMs(this.#pendingDeadLetters.size);
        if (isAccessRefused(error))
          this.#shared.losses.deadLetterRefused(this.#spec.identity, error, !pending.wasRefused);
        else this.#logFailure(error);
        pending.wasRefused ||= isAccessRefused(error);
      }
      yield;
    }
    this.#changed();
    return due;
  }

  /** @throws the error with which one of the targets rejects the dead letter */
  *#recordsOf({ message, targets }: DeadLetter): Steps<Forwarded['letters']> {
    const { storage, clock } = this.#shared;
    const letters: Forwarded['letters'][number][] = [];
    for (const { identity } of targets) {
      const topic = storage.topic(topicNameOf(identity.vhost, identity.name));
      if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `the queue ${identity.name} has no topic`);
      const shard = shardFor(storage, topic, { identity, rules: rulesOf(identity) }, message);
      const letter = { shard, record: toRecord(message, identity.name, clock.wall()) };
      const invalid = validateRecord(letter);
      if (invalid !== undefined) throw invalid;
      letters.push(letter);
      yield;
    }
    return letters;
  }

  async #forward(readyList: LogReadyList, all: readonly DueDeadLetter[]): Promise<void> {
    const { clock, budget } = this.#shared;
    const forShard = all.filter(([item]) => item.listIndex === readyList.shard.index);
    if (forShard.length === 0) return;
    const messages = forShard.map(([{ offset }, , letters]) => ({ offset, letters }));
    const { ended, error } = await this.#progress.forward(readyList.shard, messages);
    const isFull = error instanceof RobustError && error.code === 'QUEUE_FULL';
    if (error !== undefined && !isFull) this.#logFailure(error);
    const isEnded = new Set(ended);
    for (const [item, letter] of forShard) {
      const pending = this.#pendingDeadLetters.get(item);
      if (isEnded.has(item.offset)) await budget.run(this.#finishDeadLetter(item, letter));
      // the target filled up after it was counted: the next write counts it again, and applies its `x-overflow`
      else if (pending !== undefined && isFull && !pending.foundTargetFull) pending.foundTargetFull = true;
      else if (pending !== undefined)
        pending.notBefore = clock.monotonic() + retryDelayMs(this.#pendingDeadLetters.size);
    }
  }

  /**
   * In-memory queues get the dead letter last, since they cannot take part in the atomic write. So do full queues,
   * which apply their `x-overflow` to it.
   */
  *#finishDeadLetter(item: Item, { message, targets }: DeadLetter, isDropped = false): Steps {
    this.counters[isDropped ? 'dropped' : 'deadLettered']++;
    this.#pendingDeadLetters.delete(item);
    this.#pendingWeight -= item.weight;
    this.#readyLists[item.listIndex]?.finish(item);
    yield* enqueueDeadLetter(message, targets, this.letters);
  }

  /**
   * Schedules trimming up to `floors`, the offset in each shard below which all messages were finished at the time
   * `since`. It runs once those messages have been kept long enough.
   */
  #trimLater(floors: readonly number[], since: number): void {
    const { clock, keepAcknowledgedMs } = this.#shared;
    if (this.#isStopped) return;
    const keepMs = keepAcknowledgedMs < 0 ? HOLD_ADVANCE_INTERVAL_MS : keepAcknowledgedMs;
    // no floors yet: wait briefly for the ready lists to load theirs
    const leftMs = floors.length === 0 ? RETRY_MS : since + keepMs - clock.monotonic();
    this.#trimTimer = clock.timer(Math.min(Math.max(leftMs, RETRY_MS), MAX_SLEEP_MS), () => {
      if (leftMs > MAX_SLEEP_MS) this.#trimLater(floors, since);
      else void this.#trim(floors);
    });
  }

  /** Never rejects. */
  async #trim(floors: readonly number[]): Promise<void> {
    await this.#release(floors).catch((error: unknown) => this.#logFailure(error));
    const reached = this.#readyLists.map(({ floor }) => floor);
    this.#trimLater(reached, this.#shared.clock.monotonic());
  }

  /**
   * Lets the messages below `floors` be removed. A topic that was created for the queue is trimmed. In any other topic
   * the queue only advances its hold, and the topic's settings decide what is removed.
   */
  async #release(floors: readonly number[]): Promise<void> {
    const { storage, keepAcknowledgedMs } = this.#shared;
    const topic = storage.topicById(this.#readyLists[0]?.shard.topic.id ?? '');
    if (topic === undefined || this.#isStopped) return;
    if (keepAcknowledgedMs < 0 || !isCreatedFor(topic, this.#spec.identity))
      return await moveHold(storage, topic, this.#spec, floors);
    for (const [at, floor] of floors.entries()) {
      // messages that the topic's table still lacks are trimmed by a later round
      const before = Math.min(floor, tablePositionsOf(storage)?.of(topic, at) ?? floor);
      if (before > 0 && !this.#isStopped)
        await this.#readyLists[at]?.shard.trim(before).catch((error: unknown) => this.#logFailure(error));
    }
  }

  #logFailure(err: unknown): void {
    const { clock, logger } = this.#shared;
    if (this.#isStopped || clock.monotonic() - this.#warnedAt < WARN_EVERY_MS) return;
    this.#warnedAt = clock.monotonic();
    logger.warn(
      { err, queue: this.#spec.identity.name },
      'failed to write the state or a dead letter of a queue; retrying',
    );
  }
}
