import type { Clock, Shard, Timer } from '@robustmq/core';
import { offsetsIfOpen, STORE_WAITS, settlesWithin } from '@robustmq/core/internal';

/** How long a result is kept for a consumer that does not come back. */
const KEEP_MS = 30_000;

interface Position {
  readonly shard: Shard | undefined;
  readonly from: number;
}

interface LateRead<Result> extends Position {
  readonly result: Promise<Result>;
  readonly wasTrimmed: boolean;
  /** Set once the read has settled. */
  expiry?: Timer;
}

/**
 * Lets a consumer that reads from several engine instances in one loop pass a store that is slow or hangs. A late read
 * continues in the background, and the loop skips its instance until it has collected the result. So a slow store still
 * makes progress, and a dead one has one read in flight.
 */
export class LateReads<Result> {
  readonly #clock: Clock;
  readonly #onChange: () => void;
  readonly #byInstance = new Map<string, LateRead<Result>>();
  readonly #waits = new Set<AbortController>();

  /** @param onChange called when {@link isEmpty} may have changed */
  constructor(clock: Clock, onChange: () => void = () => {}) {
    this.#clock = clock;
    this.#onChange = onChange;
  }

  get isEmpty(): boolean {
    return this.#byInstance.size === 0;
  }

  /** Drops the results for other positions. Call it before each pass over the positions. */
  keepOnly(positions: readonly Position[]): void {
    for (const [instance, late] of this.#byInstance)
      if (late.expiry !== undefined && !positions.some((position) => isSame(position, late))) this.#drop(instance);
  }

  /** @returns undefined if the position must be skipped for now */
  async read(instance: string, position: Position, start: () => Promise<Result>): Promise<Result | undefined> {
    const late = this.#byInstance.get(instance);
    if (late !== undefined) {
      if (late.expiry === undefined || !isSame(position, late)) return undefined;
      this.#drop(instance);
      // its records may have been deleted since
      if (late.wasTrimmed || !isTrimmed(position)) return late.result;
    }
    const { shard, from } = position;
    const wasTrimmed = isTrimmed(position);
    const result = start();
    if (await settlesWithin(this.#clock, STORE_WAITS.poll, result)) return result;
    // a concurrent call may have been late first
    if (!this.#byInstance.has(instance)) this.#keep(instance, { shard, from, result, wasTrimmed });
    return undefined;
  }

  /** Runs `wait` with a signal that is also aborted when a late read settles. */
  async orUntilSettled(signal: AbortSignal | undefined, wait: (signal: AbortSignal) => Promise<void>): Promise<void> {
    if (signal?.aborted || this.isEmpty) return;
    for (const { expiry } of this.#byInstance.values()) if (expiry !== undefined) return;
    const end = new AbortController();
    const abort = (): void => end.abort();
    this.#waits.add(end);
    signal?.addEventListener('abort', abort);
    try {
      await wait(end.signal);
    } finally {
      this.#waits.delete(end);
      signal?.removeEventListener('abort', abort);
    }
  }

  #keep(instance: string, late: LateRead<Result>): void {
    this.#byInstance.set(instance, late);
    this.#onChange();
    const settled = (): void => {
      late.expiry = this.#clock.timer(KEEP_MS, () => this.#drop(instance));
      for (const wait of this.#waits) wait.abort();
    };
    late.result.then(settled, settled);
  }

  #drop(instance: string): void {
    this.#byInstance.get(instance)?.expiry?.cancel();
    this.#byInstance.delete(instance);
    this.#onChange();
  }
}

function isTrimmed({ shard, from }: Position): boolean {
  return shard !== undefined && from < (offsetsIfOpen(shard)?.logStart ?? 0);
}

function isSame(one: Position, other: Position): boolean {
  return one.shard === other.shard && one.from === other.from;
}
