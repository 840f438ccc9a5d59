/**
 * Writes what has become of the messages of a queue on the log: how far it is, dead letters, and the trimming of its topic. One thing at a time, and behind the
 * deliveries: after a crash, what was acknowledged in the last moment is delivered again.
 */
import {
  type DispatchedQueue,
  type Forwarded,
  inTime,
  mistakeIn,
  type QueueAdvance,
  type Steps,
} from '@robustmq/broker-common';
import { StorageError, sleep, type Timer } from '@robustmq/core';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { toRecord } from '../record/record.ts';
import type { QueueSpec, Shared } from './backing.ts';
import { enqueueLetter, isRefusal, MAX_DYING, retryDelayMs } from './dead-letters.ts';
import { type DeadLetter, type DeathReason, deadLetterOf } from './death.ts';
import { stopped } from './dispatcher.ts';
import { InFlight } from './in-flight.ts';
import type { Item } from './line.ts';
import type { LogLine } from './log-line.ts';
import { rulesOf } from './rules.ts';
import { TargetRoom } from './target-room.ts';
import { isMadeFor, moveHold } from './topic-claim.ts';
import { progressOf, shardFor, topicNameOf } from './topics.ts';

/** Between two writes of a busy queue. */
const PAUSE_MS = 20;
const RETRY_MS = 250;
const STOP_PATIENCE_MS = 5000;
const WARN_EVERY_MS = 60_000;
/** Of dead letters that may wait, and of those that are written at a time, beside the last. */
const MAX_DYING_WEIGHT = 16 * 1024 * 1024;
const BURY_BYTES = 1024 * 1024;
/** Letters of one write, which is prepared in one turn of the event loop. */
const BURY_COUNT = 500;
/** How often the hold follows the queue if acknowledged messages are kept for ever. */
const MOVE_HOLD_MS = 600_000;
const MAX_SLEEP_MS = 3_600_000;

interface Dying {
  readonly reason: DeathReason;
  /** Monotonic ms. */
  notBefore: number;
  wasRefused: boolean;
}

/** A message, its letter with the targets that get it afterwards, and the records that are written with its end. */
type Due = readonly [Item, DeadLetter, Forwarded['letters']];

export class LogKeeper {
  readonly letters: InFlight = new InFlight();
  readonly #shared: Shared;
  readonly #spec: QueueSpec;
  readonly #lines: readonly LogLine[];
  readonly #changed: () => void;
  readonly #progress: DispatchedQueue;
  readonly #dying = new Map<Item, Dying>();
  #dyingWeight = 0;
  /** Changes that the log may not have got: they go before any others. */
  readonly #unsure = new Map<LogLine, QueueAdvance>();
  #waiting: { resolve(): void; reject(error: unknown): void }[] = [];
  #running: Promise<void> | undefined;
  #trimTimer: Timer | undefined;
  #warnedAt = Number.NEGATIVE_INFINITY;
  #isFailing = false;
  #isStopped = false;

  constructor(shared: Shared, spec: QueueSpec, lines: readonly LogLine[], changed: () => void) {
    this.#shared = shared;
    this.#spec = spec;
    this.#lines = lines;
    this.#changed = changed;
    this.#progress = progressOf(shared, spec.identity);
    this.#trimLater([], shared.clock.monotonic());
  }

  get isBurying(): boolean {
    return this.#dying.size >= MAX_DYING || this.#dyingWeight >= MAX_DYING_WEIGHT;
  }

  /** There are changes. */
  soon(): void {
    if (!this.#isStopped) this.#running ??= this.#run();
  }

  /** Resolves when the changes so far are durable. */
  stored(): Promise<void> {
    if (this.#isStopped) return Promise.reject(stopped(this.#spec));
    this.soon();
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  /** Waits for the changes and dead letters so far, but not for those that have failed before. */
  async flush(): Promise<void> {
    if (this.#isFailing || (this.#running === undefined && !this.#hasWork())) return;
    const dying = [...this.#dying];
    do await this.stored();
    while (dying.some(([item, { notBefore }]) => notBefore === 0 && this.#dying.has(item)));
  }

  /** It stays unfinished until its letters are written. */
  bury(item: Item, reason: DeathReason): void {
    this.#dying.set(item, { reason, notBefore: 0, wasRefused: false });
    this.#dyingWeight += item.weight;
    this.soon();
  }

  /** `endTurn` is the last thing that it writes. */
  async stop(endTurn: () => Promise<void> | undefined): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#trimTimer?.cancel();
    const last = async (): Promise<void> => {
      await this.#running;
      await this.#write()
        .then(endTurn)
        .catch((err: unknown) => this.#shared.logger.debug({ err }, 'a queue has stopped unsaved'));
    };
    await inTime(this.#shared.clock, STOP_PATIENCE_MS, last());
    for (const { reject } of this.#waiting.splice(0)) reject(stopped(this.#spec));
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { clock } = this.#shared;
    await undefined; // what the dispatcher does in this turn is written together
    while (!this.#isStopped && this.#hasWork()) {
      let pauseMs = PAUSE_MS;
      try {
        await this.#write();
      } catch (error) {
        this.#failed(error);
        pauseMs = RETRY_MS;
      }
      this.#isFailing = pauseMs === RETRY_MS;
      if (this.#waiting.length === 0 || this.#isFailing) await sleep({ clock }, pauseMs);
    }
    this.#running = undefined;
  }

  #hasWork(): boolean {
    const waits = this.#waiting.length + this.#dying.size + this.#unsure.size;
    return waits > 0 || this.#lines.some((line) => line.hasChanges);
  }

  async #write(): Promise<void> {
    // these first: the log has to know a message as unfinished before it can end it
    const dying = this.#dying.size === 0 ? [] : await this.#shared.budget.run(this.#due());
    const waiting = this.#waiting.splice(0);
    const outcomes = await Promise.allSettled(this.#lines.map((line) => this.#advance(line)));
    const failure = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) {
      this.#waiting.push(...waiting);
      throw failure.reason;
    }
    for (const { resolve } of waiting) resolve();
    if (dying.length === 0) return;
    await Promise.all(this.#lines.map((line) => this.#forward(line, dying)));
    this.#changed();
  }

  async #advance(line: LogLine): Promise<void> {
    for (const isNew of [false, true]) {
      const told = isNew && line.hasChanges ? line.takeChanges() : this.#unsure.get(line);
      if (told === undefined) continue;
      this.#unsure.set(line, told);
      line.floor = (await this.#progress.advance(line.shard, told)) ?? line.floor;
      this.#unsure.delete(line);
    }
  }

  /** The letters to write now. A message that goes nowhere is done. */
  *#due(): Steps<Due[]> {
    const { clock, surroundings } = this.#shared;
    const now = clock.monotonic();
    const due: Due[] = [];
    const room = new TargetRoom();
    let bytes = 0;
    // not those that are added meanwhile, or acknowledgements might never be written
    let left = this.#dying.size;
    for (const [item, dying] of this.#dying) {
      if (bytes >= BURY_BYTES || due.length >= BURY_COUNT || left-- === 0) break;
      if (dying.notBefore > now) continue;
      try {
        const letter = yield* deadLetterOf(item.message, dying.reason, this.#spec, surroundings, clock.wall());
        const full = letter === undefined ? [] : yield* room.reserve(letter);
        if (full === undefined) break;
        const { message = item.message, targets = [] } = letter ?? {};
        if (targets.length === 0) this.#shared.losses.discarded(this.#spec.identity, 'no_dead_letter_route');
        const isWritten = (target: DeadLetterTarget): boolean =>
          target.identity.node === undefined && !full.includes(target);
        const letters = yield* this.#recordsOf({ message, targets: targets.filter(isWritten) });
        const rest = { message, targets: targets.filter((target) => !isWritten(target)) };
        if (letters.length === 0) yield* this.#buried(item, rest);
        else due.push([item, rest, letters]);
        bytes += item.weight * letters.length;
      } catch (error) {
        dying.notBefore = now + retryDelayMs(this.#dying.size);
        if (isRefusal(error)) this.#shared.losses.letterRefused(this.#spec.identity, error, !dying.wasRefused);
        else this.#failed(error);
        dying.wasRefused ||= isRefusal(error);
      }
      yield;
    }
    this.#changed();
    return due;
  }

  /** @throws why one of its targets does not take it */
  *#recordsOf({ message, targets }: DeadLetter): Steps<Forwarded['letters']> {
    const { storage, clock } = this.#shared;
    const letters: Forwarded['letters'][number][] = [];
    for (const { identity } of targets) {
      const topic = storage.topic(topicNameOf(identity.vhost, identity.name));
      if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `the queue ${identity.name} has no topic`);
      const shard = shardFor(storage, topic, { identity, rules: rulesOf(identity) }, message);
      const letter = { shard, record: toRecord(message, identity.name, clock.wall()) };
      const mistake = mistakeIn(letter);
      if (mistake !== undefined) throw mistake;
      letters.push(letter);
      yield;
    }
    return letters;
  }

  async #forward(line: LogLine, all: readonly Due[]): Promise<void> {
    const { clock, budget } = this.#shared;
    const own = all.filter(([item]) => item.line === line.shard.index);
    if (own.length === 0) return;
    const messages = own.map(([{ offset }, , letters]) => ({ offset, letters }));
    const { ended, error } = await this.#progress.forward(line.shard, messages);
    if (error !== undefined) this.#failed(error);
    const isEnded = new Set(ended);
    for (const [item, letter] of own) {
      const dying = this.#dying.get(item);
      if (isEnded.has(item.offset)) await budget.run(this.#buried(item, letter));
      else if (dying !== undefined) dying.notBefore = clock.monotonic() + retryDelayMs(this.#dying.size);
    }
  }

  /** Queues in memory get their letter last, since they can take part in no step. So do full queues, which apply their `x-overflow` to it. */
  *#buried(item: Item, { message, targets }: DeadLetter): Steps {
    this.#dying.delete(item);
    this.#dyingWeight -= item.weight;
    this.#lines[item.line]?.finish(item);
    yield* enqueueLetter(message, targets, this.letters);
  }

  /** What was done at `since` goes when it has been kept for long enough. */
  #trimLater(floors: readonly number[], since: number): void {
    const { clock, keepAcknowledgedMs } = this.#shared;
    if (this.#isStopped) return;
    const keepMs = keepAcknowledgedMs < 0 ? MOVE_HOLD_MS : keepAcknowledgedMs;
    // the first floors are those that the lines are loaded with
    const leftMs = floors.length === 0 ? RETRY_MS : since + keepMs - clock.monotonic();
    this.#trimTimer = clock.timer(Math.min(Math.max(leftMs, RETRY_MS), MAX_SLEEP_MS), () => {
      if (leftMs > MAX_SLEEP_MS) this.#trimLater(floors, since);
      else void this.#trim(floors);
    });
  }

  /** Never rejects. */
  async #trim(floors: readonly number[]): Promise<void> {
    await this.#release(floors).catch((error: unknown) => this.#failed(error));
    const reached = this.#lines.map(({ floor }) => floor);
    this.#trimLater(reached, this.#shared.clock.monotonic());
  }

  /** The queue trims its own topic. In any other, the topic's settings decide what becomes of finished messages. */
  async #release(floors: readonly number[]): Promise<void> {
    const { storage, keepAcknowledgedMs } = this.#shared;
    const topic = storage.topicById(this.#lines[0]?.shard.topic.id ?? '');
    if (topic === undefined || this.#isStopped) return;
    if (keepAcknowledgedMs < 0 || !isMadeFor(topic, this.#spec.identity))
      return await moveHold(storage, topic, this.#spec, floors);
    for (const [at, floor] of floors.entries())
      if (floor > 0 && !this.#isStopped)
        await this.#lines[at]?.shard.trim(floor).catch((error: unknown) => this.#failed(error));
  }

  #failed(err: unknown): void {
    const { clock, logger } = this.#shared;
    if (this.#isStopped || clock.monotonic() - this.#warnedAt < WARN_EVERY_MS) return;
    this.#warnedAt = clock.monotonic();
    logger.warn(
      { err, queue: this.#spec.identity.name },
      'the state or a dead letter of a queue cannot be written now; it is tried again',
    );
  }
}
