/** The messages of a queue that lie in a topic. One loop reads for all its lines; `LogKeeper` writes what becomes of them. */
import { DEFAULT_MAX_DELIVERIES, deadLetterTopicOf } from '@robustmq/broker-common';
import { Pace, type Shard, sleep, type Topic } from '@robustmq/core';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { Backing, QueueSpec, Shared } from './backing.ts';
import type { DeathReason } from './death.ts';
import { stopped } from './dispatcher.ts';
import type { InFlight } from './in-flight.ts';
import type { Item } from './line.ts';
import { LogKeeper } from './log-keeper.ts';
import { LogLine } from './log-line.ts';
import type { LogWriter } from './log-writer.ts';
import { Ownership } from './ownership.ts';
import { NEVER } from './rules.ts';
import { beginIn, progressOf } from './topics.ts';

/** Of a queue: messages that have been delivered and are not done, and what they take of memory. */
const MAX_UNFINISHED = 100_000;
const MAX_UNFINISHED_WEIGHT = 256 * 1024 * 1024;
/** Of all queues of a node. Beyond it each may still have a little, so that none stands still for the others. */
const MAX_NODE_WEIGHT = 1024 * 1024 * 1024;
const OWN_WEIGHT = 256 * 1024;
/** A message that is held for so long gets memory of its own. */
const COPY_MS = 1000;
/** After so long without a message that leaves, what was read ahead is given up. */
const IDLE_MS = 10_000;
/** How often an idle queue looks whether its topic has got more shards. */
const LOOK_MS = 60_000;
const RETRY_MS = 100;
const MAX_RETRY_MS = 2000;

/** Something that needs the lines to be up to date, and to stand still. */
interface Errand {
  readonly isCounted: boolean;
  run(): void;
  failed(error: unknown): void;
}

export class LogBacking implements Backing {
  readonly lines: LogLine[] = [];
  readonly #shared: Shared;
  readonly #spec: QueueSpec;
  readonly #first: Shard;
  readonly #ownership: Ownership;
  readonly #writer: LogWriter;
  readonly #keeper: LogKeeper;
  /** Its length decides what is dropped, so it must be known at all times. */
  readonly #isLimited: boolean;
  #changed = (): void => {};
  #errands: Errand[] = [];
  /** Its number, and for each shard from where on no earlier dispatcher has handed out anything. */
  #turn: { readonly number: number; untouched(shard: number): number } | undefined;
  #isWanted = false;
  #accounted = 0;
  #copiedAt = 0;
  #activeAt = -NEVER;
  /** Ends the loop's wait. */
  #wake: (() => void) | undefined;
  #watching: AbortController | undefined;
  /** When the last wait began, and the sum of its positions. */
  #watched = { at: 0, tails: -1 };
  /** A shard may have more than its line knows. */
  #hasNews = false;
  #isStopped = false;

  constructor(shared: Shared, spec: QueueSpec, topic: Topic, writer: LogWriter) {
    this.#shared = shared;
    this.#spec = spec;
    this.#first = shared.storage.shard(topic, 0);
    this.#ownership = new Ownership(this.#first, shared.clock);
    this.#writer = writer;
    this.#keeper = new LogKeeper(shared, spec, this.lines, () => this.#changed());
    this.#isLimited = Math.min(spec.rules.maxLength, spec.rules.maxBytes) < NEVER;
  }

  get isFull(): boolean {
    let count = 0;
    let weight = 0;
    for (const line of this.lines) {
      count += line.unfinished.size;
      weight += line.unfinishedWeight;
    }
    if (weight >= OWN_WEIGHT && this.#shared.unfinished.weight >= MAX_NODE_WEIGHT) return true;
    return count >= MAX_UNFINISHED || weight >= MAX_UNFINISHED_WEIGHT;
  }

  get letters(): InFlight {
    return this.#keeper.letters;
  }

  get isBurying(): boolean {
    return this.#keeper.isBurying;
  }

  get returnLimit(): number {
    const { topic } = this.#first;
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
    this.#isWanted = isWanted;
    this.#account(this.lines.reduce((sum, line) => sum + line.unfinishedWeight, 0));
    if (this.lines.some((line) => line.wantsMore(isWanted))) this.#wake?.();
    if (!this.lines.some((line) => line.hasChanges)) return;
    this.#activeAt = this.#shared.clock.monotonic();
    this.#keeper.soon();
  }

  demand(): void {
    this.#activeAt = this.#shared.clock.monotonic();
    for (const line of this.lines) line.isHeadOnDisk = false;
  }

  sync(isCounted: boolean): Promise<void> {
    return this.#errand(isCounted, () => {});
  }

  returned(item: Item): void {
    this.lines[item.line]?.returned(item);
  }

  finished(item: Item): void {
    this.lines[item.line]?.finish(item);
  }

  died(item: Item, reason: DeathReason): void {
    const line = this.lines[item.line];
    const hasFailed = reason === 'rejected' || reason === 'delivery_limit';
    if (this.#spec.rules.deadLetterExchange !== undefined) this.#keeper.bury(item, reason);
    else if (!hasFailed || deadLetterTopicOf(this.#first.topic) === undefined) {
      this.#shared.losses.discarded(this.#spec.identity, reason);
      line?.finish(item);
    } else line?.finish(item, reason === 'rejected' ? reason : 'released');
  }

  async purge(): Promise<number> {
    const count = await this.#errand(true, () => this.lines.reduce((sum, line) => sum + line.purge(), 0));
    await this.#keeper.stored();
    return count;
  }

  flush(): Promise<void> {
    return this.#keeper.flush();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    this.#account(0);
    this.#watching?.abort();
    this.#wake?.();
    for (const errand of this.#errands.splice(0)) errand.failed(stopped(this.#spec));
    return this.#keeper.stop(() => this.#endTurn());
  }

  /** So that the next dispatcher does not flag the backlog as redelivered. */
  #endTurn(): Promise<void> | undefined {
    if (this.#turn === undefined) return undefined;
    const turn = { number: this.#turn.number, untouched: this.lines.map(({ untouched }) => untouched) };
    return progressOf(this.#shared, this.#spec.identity).endTurn(this.#first.topic, turn);
  }

  #account(weight: number): void {
    this.#shared.unfinished.weight += weight - this.#accounted;
    this.#accounted = weight;
  }

  #errand<Result>(isCounted: boolean, run: () => Result): Promise<Result> {
    if (this.#isStopped) return Promise.reject(stopped(this.#spec));
    return new Promise((resolve, failed) => {
      this.#errands.push({ isCounted, run: () => resolve(run()), failed });
      this.#wake?.();
    });
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { clock, logger } = this.#shared;
    const pace = new Pace(clock);
    for (let delayMs = RETRY_MS; !this.#isStopped; ) {
      const errands = this.#errands.splice(0);
      try {
        await this.#round(errands, pace);
        delayMs = RETRY_MS;
        if (!this.#hasWork()) await this.#rest();
      } catch (err) {
        for (const errand of errands) errand.failed(this.#isStopped ? stopped(this.#spec) : err);
        if (this.#isStopped) return;
        const level = delayMs < MAX_RETRY_MS && 2 * delayMs >= MAX_RETRY_MS ? 'warn' : 'debug';
        logger[level]({ err, queue: this.#spec.identity.name }, 'a queue cannot be read now; it is tried again');
        this.#hasNews = true;
        await sleep({ clock }, delayMs);
        delayMs = Math.min(2 * delayMs, MAX_RETRY_MS);
      }
    }
  }

  async #round(errands: readonly Errand[], pace: Pace): Promise<void> {
    const { clock } = this.#shared;
    while (this.lines.length < this.#first.topic.shards && !this.#isStopped) await this.#addLine();
    if (clock.monotonic() - this.#copiedAt >= COPY_MS) {
      this.#copiedAt = clock.monotonic();
      for (const line of this.lines) line.copyOld();
    }
    if (this.#hasNews || errands.length > 0) {
      this.#hasNews = false;
      const offsets = await Promise.all(this.lines.map(({ shard }) => shard.offsets()));
      for (const [at, line] of this.lines.entries()) line.end = Math.max(line.end, offsets[at]?.lastStable ?? 0);
    }
    const isCounted = this.#isLimited || errands.some((errand) => errand.isCounted);
    // a count of a long queue takes a while, and consumers are served meanwhile
    const ends = this.lines.map(({ end }) => end);
    for (let isBehind = true; isBehind && !this.#isStopped; ) {
      isBehind = false;
      const isBusy = this.#isWanted || clock.monotonic() - this.#activeAt < IDLE_MS;
      for (const [at, line] of this.lines.entries()) {
        if (!isBusy) line.shrink();
        if (line.wantsMore(this.#isWanted)) await line.fill(isBusy, this.#isLimited);
        if (isCounted && !line.isCountedTo(ends[at] ?? 0)) await line.countMore();
        isBehind ||= isCounted && !line.isCountedTo(ends[at] ?? 0);
      }
      this.#changed();
      // also without a wait: the dispatcher works in a microtask
      await pace.step();
    }
    if (this.#isStopped) throw stopped(this.#spec);
    for (const errand of errands) errand.run();
  }

  async #addLine(): Promise<void> {
    const { storage, clock } = this.#shared;
    const { topic } = this.#first;
    const progress = progressOf(this.#shared, this.#spec.identity);
    const line = new LogLine(storage.shard(topic, this.lines.length), this.#spec, this.#ownership);
    this.#turn ??= await this.#takeTurn();
    let stored = await progress.resume(line.shard);
    if (stored === null) throw stopped(this.#spec);
    const { committed } = await line.shard.offsets();
    if (stored.next > committed) {
      // the topic was restored to an earlier state than the queue: what it gets from now on would count as done
      const floor = Math.min(stored.floor, committed);
      await progress.reset(line.shard, floor);
      stored = { floor, next: floor, unfinished: [] };
    }
    await line.resume(stored, this.#turn.untouched(line.shard.index), clock);
    this.lines.push(line);
    this.#watching?.abort();
  }

  async #takeTurn(): Promise<{ readonly number: number; untouched(shard: number): number }> {
    const { topic } = this.#first;
    const progress = progressOf(this.#shared, this.#spec.identity);
    let turn = await progress.takeTurn(topic);
    const isNew = turn === null;
    if (isNew && !this.#isStopped) {
      await beginIn(this.#shared, this.#spec, topic);
      turn = await progress.takeTurn(topic);
    }
    if (turn === null) throw stopped(this.#spec);
    const { number, untouched } = turn;
    return { number, untouched: (shard) => (isNew && number === 1 ? 0 : (untouched?.[shard] ?? NEVER)) };
  }

  #hasWork(): boolean {
    if (this.#isStopped || this.#hasNews || this.#errands.length > 0) return true;
    return this.lines.some(
      (line) => line.wantsMore(this.#isWanted) || (this.#isLimited && !line.isCountedTo(line.end)),
    );
  }

  /** The wait for new records outlasts other reasons to wake up, which are many. */
  #rest(): Promise<void> {
    if (this.#watching === undefined) {
      const watching = new AbortController();
      this.#watching = watching;
      const over = (): void => {
        this.#watching = undefined;
        this.#hasNews = true;
        this.#wake?.();
      };
      this.#watch(watching.signal).then(over, over);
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
    const positions = this.lines.map(({ shard, tail }) => ({ shard, from: tail, isolation: 'stable' as const }));
    const now = clock.monotonic();
    const before = this.#watched;
    this.#watched = { at: now, tails: positions.reduce((sum, { from }) => sum + from, 0) };
    // the wait for a shard that refuses ends at once, again and again
    if (before.tails === this.#watched.tails && now - before.at < RETRY_MS) await sleep({ clock, signal }, RETRY_MS);
    await storage.wait(positions, { maxWaitMs: now - this.#activeAt < IDLE_MS ? IDLE_MS : LOOK_MS, signal });
  }
}
