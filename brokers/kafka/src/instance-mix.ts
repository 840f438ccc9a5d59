import type { Clock, Shard, ShardRead, Timer } from '@robustmq/core';
import { LateReads, STORE_WAITS } from '@robustmq/core/internal';

interface WatchedAppend {
  readonly instance: string;
  readonly since: number;
  readonly giveUp: () => void;
}

/**
 * The engine instances that one connection uses. Responses are sent in request order, so a request that waits for a
 * dead store also delays the later ones. Once a connection has used two instances, its requests therefore stop waiting
 * for a store early. A connection that uses one instance, or one shard, waits as long as the store needs.
 */
export class InstanceMix {
  /** Whether the client's idempotent batches may be failed early. Set from its ApiVersions request. */
  keepsSequences = false;
  readonly #clock: Clock;
  #first: { readonly instance: string; readonly shard: Shard } | undefined;
  #hasOtherInstance = false;
  #hasOtherShard = false;
  #lateReads: LateReads<ShardRead> | undefined;
  /** The oldest first. */
  #watched: Set<WatchedAppend> | undefined;
  /** Appends that were given up and have not settled yet. */
  #overdue: Set<WatchedAppend> | undefined;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isMixed(): boolean {
    return this.#hasOtherInstance && this.#hasOtherShard;
  }

  get lateReads(): LateReads<ShardRead> {
    this.#lateReads ??= new LateReads(this.#clock);
    return this.#lateReads;
  }

  use(shard: Shard, instance: string = shard.topic.settings.engine): void {
    if (this.isMixed) return;
    this.#first ??= { instance, shard };
    this.#hasOtherInstance ||= instance !== this.#first.instance;
    this.#hasOtherShard ||= shard !== this.#first.shard;
    this.#scheduleTimeout();
  }

  hasOverdueAppend(instance: string): boolean {
    for (const append of this.#overdue ?? []) if (append.instance === instance) return true;
    return false;
  }

  /** Settles like `appended`, or resolves to the result of `onOverdue` if that takes too long. */
  watchAppend<T>(instance: string, appended: Promise<T>, onOverdue: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const append = { instance, since: this.#clock.monotonic(), giveUp: () => resolve(onOverdue()) };
      this.#watched ??= new Set();
      this.#watched.add(append);
      this.#scheduleTimeout();
      const forget = (): boolean | undefined => this.#watched?.delete(append) || this.#overdue?.delete(append);
      appended.then(
        (result) => {
          forget();
          resolve(result);
        },
        (error: unknown) => {
          forget();
          reject(error);
        },
      );
    });
  }

  #scheduleTimeout(): void {
    if (!this.isMixed || this.#timer !== undefined) return;
    const [oldest] = this.#watched ?? [];
    if (oldest !== undefined)
      this.#timer = this.#clock.timer(oldest.since + STORE_WAITS.append - this.#clock.monotonic(), () =>
        this.#timeOut(),
      );
  }

  /** Gives up all appends to an instance at once, since the producer must resend the later ones anyway. */
  #timeOut(): void {
    this.#timer = undefined;
    const now = this.#clock.monotonic();
    const late = new Set<string>();
    for (const append of this.#watched ?? []) {
      if (append.since + STORE_WAITS.append <= now) late.add(append.instance);
      if (!late.has(append.instance)) continue;
      this.#watched?.delete(append);
      this.#overdue ??= new Set();
      this.#overdue.add(append);
      append.giveUp();
    }
    this.#scheduleTimeout();
  }
}
