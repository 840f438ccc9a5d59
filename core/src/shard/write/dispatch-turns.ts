import { LinkedQueue } from '../../runtime/async/linked-queue.ts';
import { atEndOfTurn } from '../../runtime/async/turn.ts';
import type { Clock } from '../../runtime/world.ts';

/** A turn is wide if it has appends for this many shards, and at most this many bytes for the average one. */
const WIDE_SHARDS = 64;
const SMALL_BYTES = 8192;
/** The longest that the appends of a wide turn wait for others. */
const MAX_WAIT_MS = 25;

/** A shard with waiting appends. Only {@link DispatchTurns} uses the flags. */
export interface Dispatchable {
  isDue: boolean;
  isDeferred: boolean;
  dispatchWaiting(): void;
}

interface WideTurn {
  readonly shards: readonly Dispatchable[];
  readonly until: number;
  behind: WideTurn | undefined;
}

/**
 * Decides when a node's shards dispatch their waiting appends. Usually that is at the end of the turn. Small appends to
 * many shards wait while more of them keep arriving, because a shard's cost is nearly the same for one or for several.
 */
export class DispatchTurns {
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** The first `#count` belong to this turn. The array is reused. */
  readonly #due: (Dispatchable | undefined)[] = [];
  #count = 0;
  #bytes = 0;
  readonly #deferred = new LinkedQueue<WideTurn>();
  #hasNewWideTurn = false;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  add(shard: Dispatchable, bytes: number): void {
    this.#bytes += bytes;
    if (shard.isDue) return;
    shard.isDue = true;
    this.#due[this.#count++] = shard;
    if (this.#count === 1) atEndOfTurn(this);
  }

  endOfTurn(): void {
    const isWide = this.#count >= WIDE_SHARDS && this.#bytes <= this.#count * SMALL_BYTES;
    if (isWide) this.#defer();
    // a rejected append's caller may add another meanwhile
    else for (let at = 0; at < this.#count; at++) this.#take(at)?.dispatchWaiting();
    this.#count = 0;
    this.#bytes = 0;
  }

  #take(at: number): Dispatchable | undefined {
    const shard = this.#due[at];
    this.#due[at] = undefined;
    if (shard !== undefined) shard.isDue = false;
    return shard;
  }

  #defer(): void {
    const shards = new Array<Dispatchable>(this.#count);
    let added = 0;
    for (let at = 0; at < this.#count; at++) {
      const shard = this.#take(at);
      if (shard === undefined || shard.isDeferred) continue;
      shard.isDeferred = true;
      shards[added++] = shard;
    }
    shards.length = added;
    this.#hasNewWideTurn = true;
    this.#deferred.push({ shards, until: this.#clock.monotonic() + MAX_WAIT_MS, behind: undefined });
    if (this.#deferred.size === 1) setImmediate(this.#tick);
  }

  /** Runs once for each iteration of the event loop. */
  readonly #tick = (): void => {
    if (!this.#hasNewWideTurn) this.#dispatchOldest();
    this.#hasNewWideTurn = false;
    const now = this.#clock.monotonic();
    while ((this.#deferred.first?.until ?? Number.POSITIVE_INFINITY) <= now) this.#dispatchOldest();
    if (this.#deferred.size > 0) setImmediate(this.#tick);
  };

  #dispatchOldest(): void {
    const shards = this.#deferred.first?.shards ?? [];
    this.#deferred.shift();
    for (const shard of shards) {
      shard.isDeferred = false;
      shard.dispatchWaiting();
    }
  }
}
