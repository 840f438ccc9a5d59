/**
 * The backing of a queue whose messages are stored in a topic. One loop reads for all its ready lists; `ProgressWriter`
 * stores the outcomes.
 */
import { DEFAULT_MAX_DELIVERIES, deadLetterTopicOf, type QueueCounters } from '@robustmq/broker-common/internal/queue';
import type { Shard, Topic } from '@robustmq/core';
import { hasOtherStores, readWithDeadline } from '@robustmq/core/internal/cluster';
import { Backoff, Pace, sleep } from '@robustmq/core/internal/runtime';
import { endWhenOpened, offsetsIfOpen } from '@robustmq/core/internal/shard';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { Backing, QueueServices } from './backing.ts';
import { MAX_PENDING_DEAD_LETTERS } from './dead-letters.ts';
import type { DeathReason } from './death.ts';
import { queueMovedError } from './dispatcher.ts';
import type { InFlight } from './in-flight.ts';
import { LogReadyList } from './log-ready-list.ts';
import type { LogWriter } from './log-writer.ts';
import { Ownership } from './ownership.ts';
import { ProgressWriter } from './progress-writer.ts';
import type { Item } from './ready-list.ts';
import { NEVER } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import { initProgress, progressOf } from './topics.ts';

/** Per-queue limits on the count and memory of messages that are delivered but not finished. */
const MAX_UNFINISHED = 100_000;
const MAX_FRACTION_OF_NODE = 1 / 4;
/** Each queue may use this much even above the node's limit, so that no queue is stalled by the others. */
const MIN_QUEUE_WEIGHT = 256 * 1024;
/** The headers that consumers add may exceed the node's limit by this fraction. */
const RESERVE_FOR_HEADERS = 1 / 4;
/** A message that stays unfinished for this long is copied out of the shared read buffer. */
const COPY_AFTER_MS = 1000;
/** Read-ahead is discarded when no message has left the queue for this long. */
const IDLE_MS = 10_000;
/** How often an idle queue checks whether its topic has gained shards. */
const POLL_INTERVAL_MS = 60_000;
/** A backlog is counted once it has lasted this long, so consumers that keep up cause no second read. */
const COUNT_AFTER_MS = 500;
/** For this long after an undo, a queue with skipped messages polls for shards on other nodes to apply it. */
const UNDO_POLLING_MS = 10_000;
const UNDO_POLL_INTERVAL_MS = 250;
const RETRY_MS = 100;
const MAX_RETRY_MS = 2000;

/** An operation that needs the ready lists to be up to date and not changing. */
interface Task {
  readonly isCounted: boolean;
  run(): void;
  failed(error: unknown): void;
}

export class LogBacking implements Backing {
  readonly readyLists: LogReadyList[] = [];
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #firstShard: Shard;
  readonly #ownership: Ownership;
  readonly #writer: LogWriter;
  readonly #progressWriter: ProgressWriter;
  /** Where each shard ended before this dispatcher took any message, unless it could not be read. */
  readonly #initialEnds: readonly Promise<number | undefined>[];
  #changed = (): void => {};
  #tasks: Task[] = [];
  /** The dispatcher epoch, and for each shard the first offset that no earlier dispatcher can have delivered. */
  #epoch: { readonly number: number; untouched(shard: number): number } | undefined;
  #hasConsumers = false;
  readonly #reported = { unfinished: 0, readAhead: 0 };
  #copiedAt = 0;
  /** When to count the messages that no client has asked about. */
  #countAt = NEVER;
  /** When the shards were last seen to grow, and the sum of their end offsets. */
  #grown = { at: -NEVER, published: 0 };
  #activeAt = -NEVER;
  #undoneAt: number;
  /** Ends the loop's wait. */
  #wake: (() => void) | undefined;
  #watching: AbortController | undefined;
  /**
   * When the last wait for new records began, and the sum of the shards' end offsets at that time. An unchanged sum
   * means that nothing has arrived.
   */
  #watched = { at: 0, tails: -1 };
  /** A shard may have records that its ready list does not know of. */
  #mayHaveNewRecords = false;
  #isStopped = false;

  constructor(shared: QueueServices, spec: QueueSpec, topic: Topic, writer: LogWriter) {
    this.#shared = shared;
    this.#spec = spec;
    this.#firstShard = shared.storage.shard(topic, 0);
    this.#ownership = new Ownership(this.#firstShard, shared.clock);
    this.#writer = writer;
    this.#undoneAt = shared.clock.monotonic();
    this.#initialEnds = shared.storage.shards(topic).map((shard) =>
      shard.offsets().then(
        ({ committed }) => committed,
        () => undefined,
      ),
    );
    this.#progressWriter = new ProgressWriter(shared, spec, this.readyLists, () => this.#changed());
  }

  /**
   * True if the queue has a length limit. Its length then decides what is dropped, and so must be known at all times.
   */
  get #isLimited(): boolean {
    return Math.min(this.#spec.rules.maxLength, this.#spec.rules.maxBytes) < NEVER;
  }

  get isFull(): boolean {
    let count = 0;
    for (const readyList of this.readyLists) count += readyList.unfinished.size;
    return count >= MAX_UNFINISHED || this.#hasReached(this.#shared.unfinished.limit);
  }

  /** Whether the queue has used its part of `limit`, which is the memory for all queues of the node. */
  #hasReached(limit: number): boolean {
    let weight = 0;
    for (const readyList of this.readyLists) weight += readyList.unfinishedWeight;
    if (weight >= MIN_QUEUE_WEIGHT && this.#shared.unfinished.used >= limit) return true;
    return weight >= MAX_FRACTION_OF_NODE * limit;
  }

  get counters(): QueueCounters {
    return this.#progressWriter.counters;
  }

  get published(): number {
    return this.readyLists.reduce((sum, { end }) => sum + end, 0);
  }

  get letters(): InFlight {
    return this.#progressWriter.letters;
  }

  get hasDeadLetterBacklog(): boolean {
    return this.#progressWriter.deadLetters.hasBacklog || (this.held.count >= MAX_PENDING_DEAD_LETTERS && this.isFull);
  }

  get held(): Backing['held'] {
    return this.#progressWriter.deadLetters.held;
  }

  get returnLimit(): number {
    const { topic } = this.#firstShard;
    const isSet = deadLetterTopicOf(topic) !== undefined && this.#spec.rules.deliveryLimit === NEVER;
    return isSet ? (topic.settings.maxDeliveries ?? DEFAULT_MAX_DELIVERIES) - 1 : NEVER;
  }

  start(changed: () => void): void {
    this.#changed = changed;
    void this.#run();
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    return this.#writer.enqueue(message, sink, token);
  }

  refill(isWanted: boolean): void {
    this.#hasConsumers = isWanted;
    this.#reportWeights();
    if (this.readyLists.some((readyList) => readyList.wantsMore(isWanted))) this.#wake?.();
    if (!this.readyLists.some((readyList) => readyList.hasChanges)) return;
    this.#activeAt = this.#shared.clock.monotonic();
    this.#progressWriter.soon();
  }

  demand(): void {
    this.#activeAt = this.#shared.clock.monotonic();
    for (const readyList of this.readyLists) readyList.isHeadOnDisk = false;
  }

  sync(isCounted: boolean): Promise<void> {
    return this.#runTask(isCounted, () => {});
  }

  syncUnlessLate(): Promise<unknown> {
    const maySkip = (): boolean => this.#epoch !== undefined && hasOtherStores(this.#shared, this.#firstShard);
    return readWithDeadline(this.#shared, this.#firstShard, this.sync(false), maySkip);
  }

  logMayHaveGrown(): void {
    this.#undoneAt = this.#shared.clock.monotonic();
    this.#mayHaveNewRecords = true;
    this.#watching?.abort();
    this.#wake?.();
  }

  isIdleSince(time: number): boolean {
    if (this.#grown.at > time || this.#grown.published !== this.published || this.#hasWork()) return false;
    const isCurrent = (readyList: LogReadyList): boolean => {
      const offsets = offsetsIfOpen(readyList.shard);
      return offsets !== undefined && readyList.isCurrent(offsets);
    };
    return this.readyLists.length === this.#firstShard.topic.shards && this.readyLists.every(isCurrent);
  }

  returned(item: Item): void {
    this.readyLists[item.listIndex]?.returned(item);
  }

  resize(item: Item, growth: number): boolean {
    const readyList = this.readyLists[item.listIndex];
    const limit = (1 + RESERVE_FOR_HEADERS) * this.#shared.unfinished.limit;
    if (readyList === undefined || (growth > 0 && this.#hasReached(limit))) return false;
    readyList.unfinishedWeight += growth;
    return true;
  }

  finished(item: Item): void {
    this.readyLists[item.listIndex]?.finish(item);
  }

  deadLetter(item: Item, reason: DeathReason): void {
    const readyList = this.readyLists[item.listIndex];
    if (readyList === undefined) return;
    const hasFailed = reason === 'rejected' || reason === 'delivery_limit';
    if (this.#spec.rules.deadLetterExchange !== undefined)
      this.#progressWriter.deadLetters.add(readyList, item, reason);
    else if (!hasFailed || deadLetterTopicOf(this.#firstShard.topic) === undefined) {
      this.#shared.losses.discarded(this.#spec.identity, reason);
      this.counters.dropped++;
      readyList.finish(item);
    } else {
      this.counters.deadLettered++;
      readyList.finish(item, reason === 'rejected' ? reason : 'released');
    }
  }

  async purge(): Promise<number> {
    const count = await this.#runTask(true, () =>
      this.readyLists.reduce((sum, readyList) => sum + readyList.purge(), 0),
    );
    await this.#progressWriter.stored();
    return count;
  }

  flush(): Promise<void> {
    return this.#progressWriter.flush();
  }

  leave(): Promise<void> {
    return this.#progressWriter.leave(() => this.#endEpoch());
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#reportWeights();
    this.#watching?.abort();
    this.#wake?.();
    for (const task of this.#tasks.splice(0)) task.failed(queueMovedError(this.#spec));
    return this.#progressWriter.stop(() => this.#endEpoch());
  }

  /** Ends the dispatcher epoch, so that the next dispatcher does not flag the backlog as redelivered. */
  #endEpoch(): Promise<void> | undefined {
    if (this.#epoch === undefined) return undefined;
    const turn = { number: this.#epoch.number, untouched: this.readyLists.map(({ untouched }) => untouched) };
    return progressOf(this.#shared, this.#spec.identity).endEpoch(this.#firstShard.topic, turn);
  }

  #reportWeights(): void {
    const lists = this.#isStopped ? [] : this.readyLists;
    this.#report(
      'unfinished',
      lists.reduce((sum, list) => sum + list.unfinishedWeight, 0),
    );
    this.#report(
      'readAhead',
      lists.reduce((sum, list) => sum + list.freshWeight, 0),
    );
  }

  #report(share: 'unfinished' | 'readAhead', weight: number): void {
    this.#shared[share].give(this.#reported[share]);
    this.#shared[share].take(weight);
    this.#reported[share] = weight;
  }

  #runTask<Result>(isCounted: boolean, run: () => Result): Promise<Result> {
    if (this.#isStopped) return Promise.reject(queueMovedError(this.#spec));
    return new Promise((resolve, failed) => {
      this.#tasks.push({ isCounted, run: () => resolve(run()), failed });
      this.#wake?.();
    });
  }

  /** The read loop. Never rejects. */
  async #run(): Promise<void> {
    const { clock, logger } = this.#shared;
    const pace = new Pace(clock);
    const backoff = new Backoff(RETRY_MS, MAX_RETRY_MS);
    while (!this.#isStopped) {
      const tasks = this.#tasks.splice(0);
      try {
        await this.#round(tasks, pace);
        await this.#countAhead();
        const { published } = this;
        if (published !== this.#grown.published) this.#grown = { at: clock.monotonic(), published };
        backoff.reset();
        if (!this.#hasWork() && clock.monotonic() < this.#countAt) await this.#sleepUntilWoken();
      } catch (err) {
        for (const task of tasks) task.failed(this.#isStopped ? queueMovedError(this.#spec) : err);
        if (this.#isStopped) return;
        const delayMs = backoff.next();
        const level = delayMs < MAX_RETRY_MS && 2 * delayMs >= MAX_RETRY_MS ? 'warn' : 'debug';
        logger[level]({ err, queue: this.#spec.identity.name }, 'failed to read a queue; retrying');
        this.#mayHaveNewRecords = true;
        await sleep({ clock }, delayMs);
      }
    }
  }

  async #round(tasks: readonly Task[], pace: Pace): Promise<void> {
    const { clock } = this.#shared;
    while (this.readyLists.length < this.#firstShard.topic.shards && !this.#isStopped) await this.#addReadyList();
    if (clock.monotonic() - this.#copiedAt >= COPY_AFTER_MS) {
      this.#copiedAt = clock.monotonic();
      for (const readyList of this.readyLists) readyList.copyOld();
    }
    if (this.#mayHaveNewRecords || tasks.length > 0) {
      this.#mayHaveNewRecords = false;
      const offsets = await Promise.all(this.readyLists.map(({ shard }) => shard.offsets()));
      for (const [at, current] of offsets.entries()) this.readyLists[at]?.update(current);
    }
    const isCounted = this.#isLimited || tasks.some((task) => task.isCounted);
    // counting a long queue takes a while, so consumers are served meanwhile
    const ends = this.readyLists.map(({ end }) => end);
    for (let isBehind = true; isBehind && !this.#isStopped;) {
      isBehind = false;
      const isBusy = this.#hasConsumers || clock.monotonic() - this.#activeAt < IDLE_MS;
      for (const [at, readyList] of this.readyLists.entries()) {
        if (!isBusy) readyList.shrink();
        if (readyList.wantsMore(this.#hasConsumers)) await readyList.fill(isBusy, this.#isLimited);
        if (isCounted && !readyList.isCountedTo(ends[at] ?? 0)) await readyList.countMore();
        isBehind ||= isCounted && !readyList.isCountedTo(ends[at] ?? 0);
      }
      this.#changed();
      // await even if no pause is due, because the dispatcher runs in a microtask
      await pace.step();
    }
    if (this.#isStopped) throw queueMovedError(this.#spec);
    for (const task of tasks) task.run();
  }

  /** Counts a part of the backlog in each round, and stores the count, so that no client has to wait for all of it. */
  async #countAhead(): Promise<void> {
    const { clock, logger } = this.#shared;
    const behind = (): LogReadyList | undefined => this.readyLists.find(({ wantsCount }) => wantsCount);
    try {
      if (clock.monotonic() >= this.#countAt && this.#tasks.length === 0) await behind()?.countMore();
    } catch (err) {
      // deliveries continue, and a client that asks for the count gets the error
      logger.debug({ err, queue: this.#spec.identity.name }, 'cannot count a queue now');
      this.#countAt = clock.monotonic() + POLL_INTERVAL_MS;
    }
    if (this.readyLists.some(({ hasNewCount }) => hasNewCount)) this.#progressWriter.soon();
    if (behind() === undefined) this.#countAt = NEVER;
    else if (this.#countAt === NEVER) this.#countAt = clock.monotonic() + COUNT_AFTER_MS;
  }

  async #addReadyList(): Promise<void> {
    const { storage, clock } = this.#shared;
    const { topic } = this.#firstShard;
    const progress = progressOf(this.#shared, this.#spec.identity);
    const readyList = new LogReadyList(
      storage.shard(topic, this.readyLists.length),
      this.#spec,
      this.#ownership,
      this.#shared,
    );
    this.#epoch ??= await this.#beginEpoch();
    let stored = await progress.resume(readyList.shard);
    if (stored === null) throw queueMovedError(this.#spec);
    const { committed } = await readyList.shard.offsets();
    const initialEnd = (await this.#initialEnds[readyList.shard.index]) ?? endWhenOpened(readyList.shard) ?? committed;
    if (stored.next > Math.min(initialEnd, committed)) {
      // the topic was restored to an earlier state than the queue, so new records would count as finished
      const floor = Math.min(stored.floor, initialEnd, committed);
      await progress.reset(readyList.shard, floor);
      stored = { floor, next: floor, unfinished: [] };
    }
    const headers = await progress.headers(readyList.shard, stored.modified ?? []);
    const restored: (() => void)[] = [];
    await readyList.resume(
      { ...stored, headers },
      this.#epoch.untouched(readyList.shard.index),
      clock,
      (item, reason) => restored.push(this.#progressWriter.deadLetters.restore(readyList, item, reason)),
    );
    this.readyLists.push(readyList);
    this.#grown.published += Math.min(initialEnd, readyList.end);
    for (const add of restored) add();
    this.#watching?.abort();
  }

  async #beginEpoch(): Promise<{ readonly number: number; untouched(shard: number): number }> {
    const { topic } = this.#firstShard;
    const progress = progressOf(this.#shared, this.#spec.identity);
    let turn = await progress.beginEpoch(topic);
    const isNew = turn === null;
    if (isNew && !this.#isStopped) {
      await initProgress(this.#shared, this.#spec, topic);
      turn = await progress.beginEpoch(topic);
    }
    if (turn === null) throw queueMovedError(this.#spec);
    const { number, untouched } = turn;
    return { number, untouched: (shard) => (isNew && number === 1 ? 0 : (untouched?.[shard] ?? NEVER)) };
  }

  #hasWork(): boolean {
    if (this.#isStopped || this.#mayHaveNewRecords || this.#tasks.length > 0) return true;
    return this.readyLists.some(
      (readyList) =>
        readyList.wantsMore(this.#hasConsumers) || (this.#isLimited && !readyList.isCountedTo(readyList.end)),
    );
  }

  /** Sleeps until woken. One wait for new records stays open across calls, because most wake-ups have other causes. */
  #sleepUntilWoken(): Promise<void> {
    if (this.#watching === undefined) {
      const watching = new AbortController();
      this.#watching = watching;
      const onWaitEnded = (): void => {
        this.#watching = undefined;
        this.#mayHaveNewRecords = true;
        this.#wake?.();
      };
      this.#watch(watching.signal).then(onWaitEnded, onWaitEnded);
    }
    return new Promise((resolve) => {
      this.#wake = () => {
        this.#wake = undefined;
        resolve();
      };
    });
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const { storage, clock } = this.#shared;
    const positions = this.readyLists.map(({ shard, tail }) => ({ shard, from: tail, isolation: 'stable' as const }));
    const now = clock.monotonic();
    const before = this.#watched;
    this.#watched = { at: now, tails: positions.reduce((sum, { from }) => sum + from, 0) };
    // back off, because waiting on a failing shard returns immediately every time
    if (before.tails === this.#watched.tails && now - before.at < RETRY_MS) await sleep({ clock, signal }, RETRY_MS);
    const awaitsUndo = now - this.#undoneAt < UNDO_POLLING_MS && this.readyLists.some(({ hasSkipped }) => hasSkipped);
    const idleMs = now - this.#activeAt < IDLE_MS ? IDLE_MS : POLL_INTERVAL_MS;
    const maxWaitMs = awaitsUndo ? UNDO_POLL_INTERVAL_MS : idleMs;
    const untilCountMs = Math.max(1, Math.ceil(this.#countAt - now));
    await storage.wait(positions, { maxWaitMs: Math.min(maxWaitMs, untilCountMs), signal });
  }
}
