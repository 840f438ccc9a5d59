import type { Clock } from '@robustmq/core';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';

const CONCURRENCY = 16;
/** A lookup that takes longer no longer holds up the others. */
const TIMEOUT_MS = 2000;
const TIME_SLICE_MS = 2;

interface Entry<T> {
  value: T | undefined;
  /** The round in which it was last asked for. */
  round: number;
  isLoading: boolean;
}

/**
 * Values that need a shard to be opened or another node to be asked. A sample waits for them only briefly. The lookups
 * then continue, and the next sample gets their results.
 */
export class Lookups<T> {
  readonly #clock: Clock;
  /** True if a value, once found, never changes. */
  readonly #isFinal: boolean;
  #entries = new Map<string, Entry<T>>();
  #previous = new Map<string, Entry<T>>();
  #queued: (() => Promise<unknown>)[] = [];
  #running: Promise<void> | undefined;
  #round = 0;

  constructor(clock: Clock, { isFinal }: { readonly isFinal: boolean }) {
    this.#clock = clock;
    this.#isFinal = isFinal;
  }

  /** Forgets the values that the last round did not ask for. */
  nextRound(): void {
    this.#previous = this.#entries;
    this.#entries = new Map();
    this.#round++;
  }

  /** Returns the last known value, and queues at most one lookup per round. */
  get(
    key: string,
    load: (last: T | undefined) => Promise<T | undefined>,
  ): Readonly<Pick<Entry<T>, 'value' | 'isLoading'>> {
    const entry = this.#entries.get(key) ?? this.#previous.get(key) ?? { value: undefined, round: 0, isLoading: false };
    if (entry.round === this.#round) return entry;
    entry.round = this.#round;
    this.#entries.set(key, entry);
    if (entry.isLoading || (this.#isFinal && entry.value !== undefined)) return entry;
    entry.isLoading = true;
    const lookUp = async (): Promise<void> => {
      try {
        // skip what a whole round has not asked for
        if (entry.round >= this.#round - 1) entry.value = await load(entry.value);
      } catch {
        entry.value = undefined; // the row is marked as partial, and /readyz says why
      }
      entry.isLoading = false;
    };
    this.#queued.push(async () => {
      if (!(await settlesWithin(this.#clock, TIMEOUT_MS, lookUp()))) entry.value = undefined;
    });
    return entry;
  }

  /** Runs the queued lookups. Never rejects. */
  async run(waitMs: number): Promise<void> {
    if (this.#queued.length > 0) this.#running ??= this.#runAll();
    if (this.#running !== undefined) await settlesWithin(this.#clock, waitMs, this.#running);
  }

  async #runAll(): Promise<void> {
    const pace = new Pace(this.#clock, TIME_SLICE_MS);
    const run = async (lookUp: () => Promise<unknown>): Promise<void> => {
      await lookUp();
      await pace.turn();
    };
    while (this.#queued.length > 0) await pace.map(this.#queued.splice(0), run, CONCURRENCY);
    this.#running = undefined;
  }
}
