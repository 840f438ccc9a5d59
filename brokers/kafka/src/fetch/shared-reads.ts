import type { Clock, Isolation, Shard, ShardRead } from '@robustmq/core';

/** An older read is not joined, because it may hang. */
const MAX_AGE_MS = 2;

interface Options {
  readonly maxBytes: number;
  readonly isolation: Isolation;
  readonly signal: AbortSignal;
}

interface RunningRead {
  readonly shard: Shard;
  readonly from: number;
  readonly options: Options;
  readonly since: number;
  readonly result: Promise<ShardRead>;
}

/** Lets the consumers that one append has woken share one read. They must not change its bytes. */
export class SharedReads {
  readonly #clock: Clock;
  #latest: RunningRead | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  read(shard: Shard, from: number, options: Options): Promise<ShardRead> {
    const latest = this.#latest;
    const now = this.#clock.monotonic();
    if (
      latest?.shard === shard &&
      latest.from === from &&
      latest.options.maxBytes === options.maxBytes &&
      latest.options.isolation === options.isolation &&
      now - latest.since < MAX_AGE_MS
    )
      // the other consumer may have disconnected
      return latest.result.catch(() => shard.read(from, options));
    const result = shard.read(from, options);
    this.#latest = { shard, from, options, since: now, result };
    const forget = (): void => {
      if (this.#latest?.result === result) this.#latest = undefined;
    };
    result.then(forget, forget);
    return result;
  }
}
