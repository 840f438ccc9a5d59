import type { Clock } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';
import type { Caller, Model, Queue } from '../model/port.ts';

/**
 * The minimum interval between offset commits that are piggybacked on pulls. Every pull carries one, and clients also
 * commit every five seconds and when they give up a queue.
 */
const PULL_COMMIT_INTERVAL_MS = 1000;
const MAX_QUEUES = 10_000;

interface LastCommit {
  readonly offset: number;
  readonly at: number;
  /** Never rejects. */
  readonly done: Promise<void>;
}

/**
 * The offset commits of one connection. Clients do not wait for them, so operations that must follow them wait here.
 */
export class Commits {
  readonly #model: Model;
  readonly #clock: Clock;
  readonly #last = lruCache<string, LastCommit>(MAX_QUEUES);
  readonly #pending = new Set<Promise<void>>();

  constructor(model: Model, clock: Clock) {
    this.#model = model;
    this.#clock = clock;
  }

  /** Commits for one queue are stored in call order. */
  commit(caller: Caller, group: string, queue: Queue, offset: number): Promise<void> {
    const key = keyOf(group, queue);
    const before = this.#last.get(key)?.done ?? Promise.resolve();
    const stored = before.then(() => this.#model.commitOffset(caller, group, queue, offset));
    const forget = (): void => void this.#pending.delete(done);
    const done: Promise<void> = stored.then(forget, forget);
    this.#pending.add(done);
    this.#last.set(key, { offset, at: this.#clock.monotonic(), done });
    return stored;
  }

  commitWithPull(caller: Caller, group: string, queue: Queue, offset: number): void {
    const last = this.#last.get(keyOf(group, queue));
    const isRecent = last !== undefined && this.#clock.monotonic() - last.at < PULL_COMMIT_INTERVAL_MS;
    if (isRecent || (last !== undefined && (last.offset === offset || this.#pending.has(last.done)))) return;
    // safe to ignore: the pull fails for the same reason, and the client commits again
    this.commit(caller, group, queue, offset).catch(() => {});
  }

  /** Resolves when all commits so far are stored or have failed. */
  async settled(): Promise<void> {
    await Promise.all(this.#pending);
  }
}

function keyOf(group: string, { topic, queue }: Queue): string {
  return `${queue} ${topic} ${group}`;
}
