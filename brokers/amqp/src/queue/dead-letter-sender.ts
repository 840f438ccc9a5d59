/**
 * Sends the dead letters of a topic-backed queue. New ones are routed and written in order, in batches. Those for a
 * target that is full, failing or slow wait in that target's own lane, so that they delay no others. Those that have no
 * usable route are retried together. A waiting dead letter keeps only its offset in memory.
 */
import { setMaxListeners } from 'node:events';
import type { Steps } from '@robustmq/broker-common/internal/net';
import type { QueueCounters } from '@robustmq/broker-common/internal/queue';
import { Backoff, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { Message } from '../model/message.ts';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { NULL_SINK } from './backing.ts';
import { type Copy, type DeadLetterSource, writeDeadLetters } from './dead-letter-write.ts';
import { isAccessRefused, MAX_PENDING_DEAD_LETTERS, retryDelayMs } from './dead-letters.ts';
import { type DeadLetter, type DeathReason, deadLetterOf } from './death.ts';
import { InFlight } from './in-flight.ts';
import type { LogReadyList } from './log-ready-list.ts';
import type { Item } from './ready-list.ts';
import { topicOfQueue } from './topics.ts';

/** Limits of one batch. Its last dead letter may exceed the byte limit. */
const BATCH_COUNT = 500;
const BATCH_BYTES = 1024 * 1024;
/** Limit for new dead letters. The batches of all lanes share as much again. */
const MAX_PENDING_BYTES = 16 * 1024 * 1024;
/** The pause after a small batch. */
const PAUSE_MS = 20;
/** How long a batch may delay the dead letters for other targets. */
const SLOW_WRITE_MS = 1000;
const RETRY_MS = 25;
const MAX_RETRY_MS = 2000;
const MAX_REROUTE_MS = 180_000;
/** The memory of a waiting dead letter, and of each of its copies. */
const HELD_BYTES = 640;
const COPY_BYTES = 128;
/** The key of a dead letter that has no usable route. */
const UNROUTED = '';

interface Pending {
  readonly list: LogReadyList;
  readonly offset: number;
  readonly reason: DeathReason;
  readonly diedAt: number;
  readonly weight: number;
  readonly bodyBytes: number;
  /** Whether each copy is stored, by its key. */
  readonly copies: Map<string, boolean>;
  /** Undefined once the message has to be read from the log again. */
  message: Message | undefined;
  /** Its token in `#firstAttempts`, until it is stored or known to be blocked. */
  token: number | undefined;
  wasRefused: boolean;
}

type PendingCopy = Copy & { readonly pending: Pending };

/** Exists while a write to the same targets is in flight, or dead letters wait for them. */
interface Lane {
  readonly waiting: Pending[];
  isBlocked: boolean;
}

export class DeadLetterSender {
  /** All dead letters that are not finished. `bytes` counts bodies only. */
  readonly held: { count: number; bytes: number } = { count: 0, bytes: 0 };
  readonly #source: DeadLetterSource;
  readonly #counters: QueueCounters;
  readonly #changed: () => void;
  readonly #new: Pending[] = [];
  readonly #lanes = new Map<string, Lane>();
  readonly #unrouted: Pending[] = [];
  readonly #firstAttempts = new InFlight();
  #abort: AbortController | undefined;
  #newWeight = 0;
  #isSending = false;
  #isRerouting = false;
  #isStopped = false;

  constructor(source: DeadLetterSource, counters: QueueCounters, changed: () => void) {
    this.#source = source;
    this.#counters = counters;
    this.#changed = changed;
  }

  get hasBacklog(): boolean {
    return this.#new.length >= MAX_PENDING_DEAD_LETTERS || this.#newWeight >= MAX_PENDING_BYTES;
  }

  /** The message stays unfinished until its dead letters are stored. */
  add(list: LogReadyList, item: Item, reason: DeathReason): void {
    const pending = this.#pendingOf(list, item, reason);
    pending.token = this.#firstAttempts.add(NULL_SINK, 0);
    list.hold(item, reason);
    this.#push(pending);
  }

  /** For a dead letter of an earlier dispatcher. @returns the step that adds it, once its list has loaded */
  restore(list: LogReadyList, item: Item, reason: DeathReason): () => void {
    const pending = this.#pendingOf(list, item, reason);
    this.#unload(pending);
    return () => this.#push(pending);
  }

  /** Waits for the dead letters so far, except those that are blocked. */
  flush(): Promise<void> | undefined {
    return this.#firstAttempts.settled();
  }

  stop(): void {
    this.#isStopped = true;
    this.#abort?.abort();
  }

  #pendingOf(list: LogReadyList, { offset, message, weight }: Item, reason: DeathReason): Pending {
    const [diedAt, bodyBytes] = [this.#source.shared.clock.wall(), message.body.length];
    return {
      list,
      offset,
      reason,
      diedAt,
      weight,
      bodyBytes,
      copies: new Map(),
      message,
      token: undefined,
      wasRefused: false,
    };
  }

  #push(pending: Pending): void {
    this.held.count++;
    this.held.bytes += pending.bodyBytes;
    this.#newWeight += pending.weight;
    this.#new.push(pending);
    if (!this.#isSending) void this.#sendNew();
  }

  /** Never rejects, like the other two loops. */
  async #sendNew(): Promise<void> {
    this.#isSending = true;
    await undefined; // batch everything that the dispatcher does in this tick
    while (this.#new.length > 0 && !this.#isStopped) {
      const { copies, weight } = await this.#route(this.#new, BATCH_COUNT);
      this.#newWeight -= weight;
      const free = this.#deferUnless(copies, (key) => !this.#lanes.has(key));
      const writes = [...Map.groupBy(free, (copy) => this.#writeOf(copy)).values()].map((all) => this.#writeNew(all));
      await settlesWithin(this.#source.shared.clock, SLOW_WRITE_MS, Promise.all(writes));
      if (this.#new.length < BATCH_COUNT && this.#newWeight < BATCH_BYTES) await this.#sleep(PAUSE_MS);
    }
    this.#isSending = false;
  }

  /** Copies for the same engine instances share a write, which keeps their order where their targets overlap. */
  #writeOf({ key, targets }: Copy): string {
    const { shared, spec } = this.#source;
    if (spec.rules.isAtLeastOnce) return key;
    const instances = targets.flatMap(({ identity }) =>
      identity.node === undefined ? shared.storage.topic(topicOfQueue(identity))?.settings.engine : [],
    );
    return [...new Set(instances)].sort().join();
  }

  async #writeNew(copies: readonly PendingCopy[]): Promise<void> {
    const lanes = [...new Set(copies.map(({ key }) => key))].map((key) => [key, this.#openLane(key)] as const);
    await this.#write(copies);
    for (const [key, lane] of lanes) void this.#drain(key, lane);
  }

  #openLane(key: string): Lane {
    const lane = { waiting: [], isBlocked: false };
    this.#lanes.set(key, lane);
    return lane;
  }

  /** While the lane is blocked, only its first dead letter is retried. */
  async #drain(key: string, lane: Lane): Promise<void> {
    const backoff = new Backoff(RETRY_MS, MAX_RETRY_MS);
    for (let count = BATCH_COUNT; lane.waiting.length > 0;) {
      await (lane.isBlocked ? this.#sleep(backoff.next()) : backoff.reset());
      if (this.#isStopped) return;
      count = lane.isBlocked ? 1 : Math.min(8 * count, BATCH_COUNT);
      const { copies } = await this.#route(lane.waiting, count, key);
      await this.#write(this.#deferUnless(copies, (other) => other === key));
      lane.isBlocked = copies.some((copy) => copy.key === key && copy.outcome === 'blocked');
    }
    this.#lanes.delete(key);
  }

  /** On average, this reads at most one message and 1 KiB per ms. */
  async #reroute(): Promise<void> {
    this.#isRerouting = true;
    while (this.#unrouted.length > 0 && !this.#isStopped) {
      const cost = this.#unrouted.reduce((sum, { weight }) => sum + Math.ceil(weight / 1024), 0);
      await this.#sleep(Math.min(retryDelayMs(cost), MAX_REROUTE_MS));
      for (const due = this.#unrouted.splice(0); due.length > 0 && !this.#isStopped;)
        this.#deferUnless((await this.#route(due, BATCH_COUNT, UNROUTED)).copies, () => false);
    }
    this.#isRerouting = false;
  }

  /**
   * Removes a batch from `waiting`, where it waited under `key`, and routes it by the current topology.
   * @returns the copies to write, and the weight of the batch
   */
  async #route(waiting: Pending[], count: number, key?: string): Promise<{ copies: PendingCopy[]; weight: number }> {
    const maxBytes = key ? Math.min(BATCH_BYTES, MAX_PENDING_BYTES / this.#lanes.size) : BATCH_BYTES;
    let size = 0;
    for (let bytes = 0; size < count && bytes < maxBytes; size++) bytes += waiting[size]?.weight ?? maxBytes;
    const batch = waiting.slice(0, size);
    const read = await this.#read(batch);
    const copies: PendingCopy[] = [];
    const taken = { count: 0, weight: 0, bytes: 0 };
    for (const pending of batch) {
      if (taken.bytes >= maxBytes) break;
      const message = pending.message ?? read?.get(pending.list)?.get(pending.offset);
      const letter = read && (await this.#source.shared.budget.run(this.#build(pending, message)));
      // no await from here on, or another lane could take the message for finished
      if (key !== undefined) pending.copies.delete(key);
      if (letter === undefined) this.#deferUnrouted(pending);
      else if (letter !== 'drop') for (const copy of this.#newCopies(pending, letter)) copies.push(copy);
      this.#finishIfStored(pending);
      taken.count++;
      taken.weight += pending.weight;
      taken.bytes += typeof letter === 'object' ? pending.weight * letter.targets.length : 0;
    }
    waiting.splice(0, taken.count);
    return { copies, weight: taken.weight };
  }

  /** @returns the messages that are not in memory; undefined if the log cannot be read now */
  async #read(batch: readonly Pending[]): Promise<Map<LogReadyList, Map<number, Message>> | undefined> {
    const read = new Map<LogReadyList, Map<number, Message>>();
    const unloaded = batch.filter(({ message }) => message === undefined);
    try {
      for (const [list, all] of Map.groupBy(unloaded, ({ list }) => list))
        read.set(
          list,
          await list.reload(
            all.map(({ offset }) => offset),
            this.#source.shared.clock,
          ),
        );
      return read;
    } catch (error) {
      this.#source.logFailure(error);
      return undefined;
    }
  }

  /** `message` is undefined if an operator deleted its record. @returns undefined if routing has to be retried */
  *#build(pending: Pending, message: Message | undefined): Steps<DeadLetter | 'drop' | undefined> {
    const { shared, spec } = this.#source;
    yield;
    try {
      const letter = message && (yield* deadLetterOf(message, pending.reason, spec, shared.topology, pending.diedAt));
      if (letter !== undefined && letter.targets.length > 0) return letter;
      if (letter === undefined || !spec.rules.isAtLeastOnce || [...pending.copies.values()].includes(true))
        return 'drop';
      shared.losses.deadLetterHeld(spec.identity, 'its exchange is missing, or routes it to no queue or in a cycle');
    } catch (error) {
      if (isAccessRefused(error)) shared.losses.deadLetterRefused(spec.identity, error, !pending.wasRefused);
      else this.#source.logFailure(error);
      pending.wasRefused ||= isAccessRefused(error);
    }
    return undefined;
  }

  /** Leaves out the copies that are stored, in flight or waiting. */
  *#newCopies(pending: Pending, { message, targets }: DeadLetter): Iterable<PendingCopy> {
    const { list, offset, copies } = pending;
    const isOneTopic = targets.length === 1 && targets[0]?.identity.node === undefined;
    const isAtomic = copies.size === 0 && (isOneTopic || !this.#source.spec.rules.isAtLeastOnce);
    for (const some of isAtomic ? [targets] : targets.map((target) => [target])) {
      const key = some.map(keyOf).join();
      if (copies.has(key)) continue;
      copies.set(key, false);
      yield { pending, shard: list.shard, offset, key, message, targets: some, isAtomic, outcome: 'blocked' };
    }
  }

  /** The lanes of the copies must be open. */
  async #write(copies: readonly PendingCopy[]): Promise<void> {
    if (this.#isStopped) return;
    await writeDeadLetters(this.#source, copies);
    for (const { pending, key, outcome } of copies)
      if (outcome === 'stored') {
        pending.copies.set(key, true);
        this.#finishIfStored(pending);
      } else if (outcome === 'invalid') {
        pending.copies.delete(key);
        this.#deferUnrouted(pending);
      } else this.#unload(pending);
    const blocked = copies.filter(({ outcome }) => outcome === 'blocked');
    for (const [key, all] of Map.groupBy(blocked, ({ key }) => key)) {
      const lane = this.#lanes.get(key);
      lane?.waiting.unshift(...all.map(({ pending }) => pending));
      if (lane === undefined || lane.isBlocked) continue;
      lane.isBlocked = true;
      for (const pending of lane.waiting) this.#endFirstAttempt(pending);
    }
    this.#changed();
  }

  /** @returns the copies that may be written now. The others go to the end of their lanes */
  #deferUnless(copies: readonly PendingCopy[], mayWrite: (key: string) => boolean): PendingCopy[] {
    const free = copies.filter(({ key, pending }) => {
      if (mayWrite(key)) return true;
      const known = this.#lanes.get(key);
      const lane = known ?? this.#openLane(key);
      lane.waiting.push(pending);
      this.#unload(pending);
      if (lane.isBlocked) this.#endFirstAttempt(pending);
      if (known === undefined) void this.#drain(key, lane);
      return false;
    });
    this.#changed();
    return free;
  }

  #deferUnrouted(pending: Pending): void {
    if (pending.copies.has(UNROUTED)) return;
    pending.copies.set(UNROUTED, false);
    this.#unrouted.push(pending);
    this.#unload(pending);
    this.#endFirstAttempt(pending);
    if (!this.#isRerouting) void this.#reroute();
  }

  #unload(pending: Pending): void {
    if (pending.list.unfinished.get(pending.offset)?.isModified) return;
    pending.message = undefined;
    let weight = HELD_BYTES;
    for (const key of pending.copies.keys()) weight += COPY_BYTES + key.length;
    pending.list.unload(pending.offset, weight);
  }

  #finishIfStored(pending: Pending): void {
    const { list, offset, copies } = pending;
    for (const isStored of copies.values()) if (!isStored) return;
    if (copies.size === 0) this.#source.shared.losses.discarded(this.#source.spec.identity, 'no_dead_letter_route');
    this.#counters[copies.size === 0 ? 'dropped' : 'deadLettered']++;
    this.held.count--;
    this.held.bytes -= pending.bodyBytes;
    const item = list.unfinished.get(offset);
    if (item !== undefined) list.finish(item);
    this.#endFirstAttempt(pending);
  }

  #endFirstAttempt(pending: Pending): void {
    if (pending.token !== undefined) this.#firstAttempts.published(pending.token, 'stored');
    pending.token = undefined;
  }

  async #sleep(ms: number): Promise<void> {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      setMaxListeners(0, this.#abort.signal);
    }
    if (!this.#isStopped) await sleep({ clock: this.#source.shared.clock, signal: this.#abort.signal }, ms);
  }
}

function keyOf({ identity, delayed }: DeadLetterTarget): string {
  return delayed ? `delayed ${identity.id}` : identity.id;
}
