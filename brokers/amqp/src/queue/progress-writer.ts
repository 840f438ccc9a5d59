/**
 * Stores the outcomes of a topic-backed queue's messages: its progress, its dead letters, and the trimming of its
 * topic. Writes of progress run one at a time and lag behind deliveries, so messages acknowledged just before a crash
 * are delivered again. They continue while a batch of dead letters waits for its store.
 */
import {
  type DispatchedQueue,
  newQueueCounters,
  type QueueAdvance,
  type QueueCounters,
} from '@robustmq/broker-common/internal/queue';
import type { Timer } from '@robustmq/core';
import { ACCEPTED_APPEND_TIMEOUT_MS } from '@robustmq/core/internal/broker';
import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { QueueServices } from './backing.ts';
import { DeadLetterSender } from './dead-letter-sender.ts';
import { queueMovedError } from './dispatcher.ts';
import { InFlight } from './in-flight.ts';
import type { LogReadyList } from './log-ready-list.ts';
import type { QueueSpec } from './spec.ts';
import { progressOf } from './topics.ts';
import { releaseFinished } from './trimming.ts';

/** The pause between two writes of a busy queue. */
const PAUSE_MS = 20;
const RETRY_MS = 250;
const STOP_TIMEOUT_MS = 5000;
/**
 * How often the queue's retention hold on its topic is advanced to the queue's position, if acknowledged messages are
 * kept forever.
 */
const HOLD_ADVANCE_INTERVAL_MS = 600_000;
const MAX_SLEEP_MS = 3_600_000;

export class ProgressWriter {
  readonly letters: InFlight = new InFlight();
  readonly counters: QueueCounters = newQueueCounters();
  readonly deadLetters: DeadLetterSender;
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #readyLists: readonly LogReadyList[];
  readonly #progress: DispatchedQueue;
  /** Changes whose write has an unknown outcome. They are resent before any others. */
  readonly #unconfirmed = new Map<LogReadyList, QueueAdvance>();
  #waiting: { readonly until: number; resolve(): void; reject(error: unknown): void }[] = [];
  #running: Promise<void> | undefined;
  /** Never rejects. */
  #lastProgressWrite: Promise<void> | undefined;
  #trimTimer: Timer | undefined;
  #isFailing = false;
  #isStopped = false;

  constructor(shared: QueueServices, spec: QueueSpec, readyLists: readonly LogReadyList[], changed: () => void) {
    this.#shared = shared;
    this.#spec = spec;
    this.#readyLists = readyLists;
    const storeProgress = (): Promise<void> => this.#writeProgress();
    const logFailure = (error: unknown): void => this.#logFailure(error);
    const source = { shared, spec, letters: this.letters, storeProgress, logFailure };
    this.deadLetters = new DeadLetterSender(source, this.counters, changed);
    this.#progress = progressOf(shared, spec.identity);
    this.#trimLater([], shared.clock.monotonic());
  }

  /** Schedules a write of the pending changes. */
  soon(): void {
    if (!this.#isStopped) this.#running ??= this.#run();
  }

  /** Resolves when the changes so far are durable. Rejects if writes keep failing, but they are still retried. */
  stored(): Promise<void> {
    if (this.#isStopped) return Promise.reject(queueMovedError(this.#spec));
    this.soon();
    const until = this.#shared.clock.monotonic() + ACCEPTED_APPEND_TIMEOUT_MS;
    return new Promise((resolve, reject) => this.#waiting.push({ until, resolve, reject }));
  }

  /** Waits for the changes and dead letters so far, except those that have already failed once. */
  async flush(): Promise<void> {
    if (this.#isFailing) return;
    await this.deadLetters.flush();
    if (this.#running !== undefined || this.#hasWork()) await this.stored();
    else await this.#lastProgressWrite;
  }

  /** Writes the changes so far, then calls `endEpoch`. Later changes are still written. Never rejects. */
  async leave(endEpoch: () => Promise<void> | undefined): Promise<void> {
    await settlesWithin(this.#shared.clock, STOP_TIMEOUT_MS, this.flush().then(endEpoch)).catch((err: unknown) =>
      this.#shared.logger.debug({ err }, 'a queue moves without saving its state'),
    );
  }

  /** Writes the remaining changes, then calls `endEpoch` as the final write. */
  async stop(endEpoch: () => Promise<void> | undefined): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#trimTimer?.cancel();
    const last = async (): Promise<void> => {
      await this.#running;
      try {
        await Promise.all([this.#writeProgress(), this.deadLetters.flush()]);
        this.deadLetters.stop();
        await this.#writeProgress();
        await endEpoch();
      } catch (err) {
        this.#shared.logger.debug({ err }, 'a queue stopped without saving its state');
      }
    };
    await settlesWithin(this.#shared.clock, STOP_TIMEOUT_MS, last());
    this.deadLetters.stop();
    for (const { reject } of this.#waiting.splice(0)) reject(queueMovedError(this.#spec));
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { clock } = this.#shared;
    await undefined; // batch everything that the dispatcher does in this tick into one write
    while (!this.#isStopped && this.#hasWork()) {
      let pauseMs = PAUSE_MS;
      try {
        await this.#writeProgress();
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
    const waits = this.#waiting.length + this.#unconfirmed.size;
    return waits > 0 || this.#readyLists.some(needsWrite);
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
      for (const waiter of waiting)
        if (this.#shared.clock.monotonic() < waiter.until) this.#waiting.push(waiter);
        else waiter.reject(failure.reason);
      throw failure.reason;
    }
    for (const { resolve } of waiting) resolve();
  }

  async #advance(readyList: LogReadyList): Promise<void> {
    for (const isNew of [false, true]) {
      const changes = isNew && needsWrite(readyList) ? readyList.takeChanges() : this.#unconfirmed.get(readyList);
      if (changes === undefined) continue;
      this.#unconfirmed.set(readyList, changes);
      readyList.floor = (await this.#progress.advance(readyList.shard, changes)) ?? readyList.floor;
      this.#unconfirmed.delete(readyList);
    }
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
    const topic = this.#shared.storage.topicById(this.#readyLists[0]?.shard.topic.id ?? '');
    if (topic !== undefined)
      await releaseFinished(this.#shared, this.#spec, topic, floors).catch((error: unknown) =>
        this.#logFailure(error, 'cannot remove the acknowledged messages of a queue yet; retrying'),
      );
    const reached = this.#readyLists.map(({ floor }) => floor);
    this.#trimLater(reached, this.#shared.clock.monotonic());
  }

  #logFailure(err: unknown, message = 'failed to write the state or a dead letter of a queue; retrying'): void {
    if (!this.#isStopped) this.#shared.logger.warn({ err, queue: this.#spec.identity.name }, message);
  }
}

function needsWrite({ hasChanges, hasNewCount }: LogReadyList): boolean {
  return hasChanges || hasNewCount;
}
