import { StorageError } from '../../runtime/errors.ts';
import type { Clock, Counter } from '../../runtime/world.ts';

export interface ColdReadsOptions {
  readonly clock: Clock;
  /** Event loop utilisation since the previous call, from 0 to 1. */
  readonly busy: () => number;
  readonly appendedBytes: Counter;
  /** Total seconds for which reads were delayed. */
  readonly held: Counter;
}

/** How often waiting reads are released. Reads that are released together delay an append by the sum of their times. */
const RELEASE_INTERVAL_MS = 10;
/** How often the load is sampled. */
const SAMPLE_INTERVAL_MS = 100;
/** The weight of the newest sample in the moving average, so that one garbage collection does not count as load. */
const SAMPLE_WEIGHT = 0.4;
/** The rate is lowered above the `high` utilisation, at which work queues up, and raised below the `low` one. */
const UTILISATION = { low: 0.6, high: 0.7 };
/** Reads faster than this, in bytes per second, cause so many garbage collections that they delay appends earlier. */
const FAST_RATE = 32 * 1024 * 1024;
const UTILISATION_WHEN_FAST = { low: 0.15, high: 0.2 };
/** A read is checked and sent without yielding, so throttled reads are kept small. */
const THROTTLED_READ_BYTES = 512 * 1024;
const DECREASE_FACTOR = 0.8;
const INCREASE_FACTOR = 1.15;
/** The minimum rate, in bytes per second. */
const MIN_RATE = 4 * 1024 * 1024;
/** The rate is also at least this multiple of the append rate, so that a late consumer catches up. */
const CATCH_UP_FACTOR = 2;
/** The append rate is averaged over about this long. */
const APPEND_WINDOW_MS = 2000;
/** Above this rate, throttling is switched off. */
const MAX_RATE = 1024 * 1024 * 1024;
/** This long after the last append or hot read, the node counts as idle. */
const HOT_FOR_MS = 1000;
/** Unused credit accumulates for at most this long. */
const MAX_CREDIT_MS = 100;
/** The longest that a read is delayed. */
const MAX_DELAY_MS = 5000;

interface WaitingRead {
  readonly since: number;
  readonly bytes: number;
  readonly resume: () => void;
}

/** The reads of one engine instance. */
interface Queue {
  /** Bytes that may be read now. Negative if earlier reads exceeded the budget. */
  credit: number;
  /** Waiting reads, in order of arrival. */
  readonly waiting: WaitingRead[];
}

/**
 * Throttles cold reads: reads of segments that are not on the engine that takes their topic's new data. While the event
 * loop is busy and there are appends or hot reads, the rate drops to as low as 4 MiB/s or twice the append rate. It
 * rises again when the load falls. An otherwise idle node does not throttle. The rate applies to each instance, so that
 * reads which hang on one store do not use up the credit of the others.
 */
export class ColdReads {
  readonly #options: ColdReadsOptions;
  /** Bytes per second, or `Infinity` for no throttling. */
  #rate = Number.POSITIVE_INFINITY;
  /** By instance. */
  readonly #queues = new Map<string, Queue>();
  #isPolling = false;
  #sampledAt: number;
  #grantedAt: number;
  #appendedBytes = 0;
  /** Bytes per second. */
  #appendRate = 0;
  #utilisation = 0;
  /** Whether the last sample found unthrottled reads fast enough to delay other work. */
  #wouldDelayOthers = false;
  #hotAt = Number.NEGATIVE_INFINITY;
  /** Since the last sample. */
  #hasHotWork = false;
  #bytes = 0;
  #isStopped = false;

  constructor(options: ColdReadsOptions) {
    this.#options = options;
    this.#sampledAt = options.clock.monotonic();
    this.#grantedAt = this.#sampledAt;
  }

  /** The current limit, in bytes per second. */
  get rate(): number {
    return this.#rate;
  }

  /** How many bytes a cold read should ask for at most. */
  get maxReadBytes(): number {
    return this.#isUnthrottled ? Number.POSITIVE_INFINITY : THROTTLED_READ_BYTES;
  }

  /**
   * Records an append, or a read from the topic's own engine. Internal topics do not count, or a consumer's offset
   * commits would throttle its own reads.
   */
  noteHotWork(topic: { readonly internal: boolean }): void {
    if (!topic.internal) this.#hasHotWork = true;
  }

  /** Runs `read`, which returns at most `maxBytes`, when the rate allows it. @throws ABORTED if `signal` fires first */
  async run<T extends { readonly bytes: Uint8Array }>(
    maxBytes: number,
    signal: AbortSignal | undefined,
    read: () => Promise<T>,
    instance = '',
  ): Promise<T> {
    const queue = this.#queues.get(instance) ?? { credit: 0, waiting: [] };
    this.#queues.set(instance, queue);
    this.#sample();
    this.#grant();
    const expected = Math.min(maxBytes, MIN_RATE);
    const mayReadNow = this.#isUnthrottled || (queue.waiting.length === 0 && queue.credit > 0);
    if (!mayReadNow) await this.#waitForCredit(queue, expected, signal);
    queue.credit -= expected;
    let bytes = 0;
    try {
      const got = await read();
      bytes = got.bytes.length;
      return got;
    } finally {
      this.#bytes += bytes;
      queue.credit += expected - bytes;
      this.#release();
    }
  }

  /** Stops throttling, because the node is about to stop. */
  end(): void {
    this.#isStopped = true;
    this.#release();
  }

  get #isUnthrottled(): boolean {
    return this.#isStopped || this.#rate === Number.POSITIVE_INFINITY;
  }

  async #waitForCredit({ waiting }: Queue, bytes: number, signal: AbortSignal | undefined): Promise<void> {
    const since = this.#options.clock.monotonic();
    try {
      await new Promise<void>((resolve, reject) => {
        const giveUp = (): void => {
          waiting.splice(waiting.indexOf(held), 1);
          reject(new StorageError('ABORTED', 'the read was aborted'));
        };
        const resume = (): void => {
          signal?.removeEventListener('abort', giveUp);
          resolve();
        };
        const held: WaitingRead = { since, bytes, resume };
        waiting.push(held);
        if (signal?.aborted === true) giveUp();
        else signal?.addEventListener('abort', giveUp, { once: true });
        this.#schedulePoll();
      });
    } finally {
      this.#options.held.value += (this.#options.clock.monotonic() - since) / 1000;
    }
  }

  #schedulePoll(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#options.clock.timer(RELEASE_INTERVAL_MS, () => {
      this.#isPolling = false;
      this.#sample();
      this.#grant();
      this.#release();
      if ([...this.#queues.values()].some(({ waiting }) => waiting.length > 0)) this.#schedulePoll();
    });
  }

  #release(): void {
    const now = this.#options.clock.monotonic();
    for (const { credit, waiting } of this.#queues.values()) {
      // released reads deduct their bytes only after this loop, so track the credit here
      let left = credit;
      for (let first = waiting[0]; first !== undefined; first = waiting[0]) {
        if (!this.#isUnthrottled && left <= 0 && now - first.since < MAX_DELAY_MS) break;
        waiting.shift();
        left -= first.bytes;
        first.resume();
      }
    }
  }

  /** Samples the event loop utilisation and the append rate, and adjusts the rate. */
  #sample(): void {
    const { clock, busy, appendedBytes } = this.#options;
    const now = clock.monotonic();
    const elapsed = now - this.#sampledAt;
    // after a pause in unthrottled reads, the recorded work may have ended long ago
    const hasHotWork = this.#hasHotWork && !(this.#isUnthrottled && elapsed > HOT_FOR_MS);
    // stepping down from full speed would take more than a second
    if (hasHotWork && this.#wouldDelayOthers) this.#rate = FAST_RATE;
    if (elapsed < SAMPLE_INTERVAL_MS) return;
    this.#utilisation += (busy() - this.#utilisation) * SAMPLE_WEIGHT;
    const observedRate = (this.#bytes * 1000) / elapsed;
    if (hasHotWork) this.#hotAt = now;
    this.#hasHotWork = false;
    this.#bytes = 0;
    this.#sampledAt = now;
    const appendRate = ((appendedBytes.value - this.#appendedBytes) * 1000) / elapsed;
    this.#appendedBytes = appendedBytes.value;
    this.#appendRate += (appendRate - this.#appendRate) * Math.min(1, elapsed / APPEND_WINDOW_MS);
    const floor = Math.max(MIN_RATE, CATCH_UP_FACTOR * this.#appendRate);
    this.#rate = Math.max(floor, this.#nextRate(observedRate, now - this.#hotAt <= HOT_FOR_MS));
    this.#wouldDelayOthers =
      this.#isUnthrottled && observedRate > FAST_RATE && this.#utilisation > UTILISATION_WHEN_FAST.high;
  }

  /** Grants the credit for the time since the previous call. */
  #grant(): void {
    const now = this.#options.clock.monotonic();
    const granted = (this.#rate * (now - this.#grantedAt)) / 1000;
    const maxCredit = (this.#rate * MAX_CREDIT_MS) / 1000;
    this.#grantedAt = now;
    for (const queue of this.#queues.values()) {
      // reads released by the maximum delay leave at most one second of debt
      const credit = Math.max(queue.credit, -this.#rate) + granted;
      queue.credit = this.#rate === Number.POSITIVE_INFINITY ? 0 : Math.min(credit, maxCredit);
    }
  }

  #nextRate(observedRate: number, isHot: boolean): number {
    if (!isHot) return Number.POSITIVE_INFINITY;
    const current = this.#rate === Number.POSITIVE_INFINITY ? observedRate : this.#rate;
    // if there were no cold reads, they are not the cause of the load
    if (current === 0) return this.#rate;
    const { low, high } = current > FAST_RATE ? UTILISATION_WHEN_FAST : UTILISATION;
    if (this.#utilisation > high)
      return Math.min(current * DECREASE_FACTOR, this.#isUnthrottled ? FAST_RATE : MAX_RATE);
    const nextRate = this.#utilisation < low ? this.#rate * INCREASE_FACTOR : this.#rate;
    return nextRate > MAX_RATE ? Number.POSITIVE_INFINITY : nextRate;
  }
}
