import { Loop } from '../runtime/async/loop.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { erasureDelayMs } from '../shard/write/segment-age.ts';
import { droppedBytes } from '../topics/dropped-segments.ts';

/** After the delay, one check finds a shared object's neighbors and the next has it deleted. Two more are spare. */
const CHECKS_PER_DELAY = 4;
/** The first check comes early, so that frequent restarts cannot postpone erasure. */
const FIRST_CHECK_MS = 10 * 60 * 1000;

/**
 * Periodically asks the engines which segments share an object with deleted data, for their owners to rewrite
 * (shard/upkeep/erasure.ts). The answer follows from Meta alone, so nothing is lost in a crash or a failover.
 */
export class ErasureChecks {
  readonly #environment: ShardEnvironment;
  readonly #found: () => void;
  readonly #loop: Loop;
  readonly #intervalMs: number;
  /** By instance, at the last check. */
  readonly #deletedBytes = new Map<string, number>();
  /** In monotonic ms. */
  #dueAt: number;

  /** @param found called if there are such segments */
  constructor(environment: ShardEnvironment, found: () => void) {
    const { clock, logger, tuning } = environment;
    const intervalMs = Math.ceil(erasureDelayMs(tuning) / CHECKS_PER_DELAY);
    this.#environment = environment;
    this.#found = found;
    this.#intervalMs = intervalMs;
    this.#loop = new Loop({ name: 'erasure', intervalMs, clock, logger, round: () => this.#check() });
    this.#dueAt = clock.monotonic() + Math.min(intervalMs, FIRST_CHECK_MS);
  }

  /** Called in each round of maintenance, so that the checks need no timer. */
  runIfDue(): void {
    const now = this.#environment.clock.monotonic();
    if (now < this.#dueAt) return;
    this.#dueAt = now + this.#intervalMs;
    this.#loop.runFor('once');
  }

  /** A check in progress ends when its engine is closed. */
  stop(): void {
    void this.#loop.stop();
  }

  async #check(): Promise<void> {
    const { engines, neighbors, meta, logger } = this.#environment;
    for (const { name, engine } of [...engines.values()]) {
      if (engine.erasure === undefined) continue;
      try {
        engine.erasure.expedite();
        const dropped = await droppedBytes(meta, name);
        const { bytes, neighbors: ids } = await engine.erasure.pending();
        this.#measure(name, dropped + bytes);
        if (ids.length === 0) neighbors.delete(name);
        else neighbors.set(name, new Set(ids));
      } catch (error) {
        if (!isStorageError(error, 'CLOSED'))
          logger.warn({ engine: name, err: error }, 'could not look for deleted data');
      }
    }
    for (const name of neighbors.keys()) if (!engines.has(name)) neighbors.delete(name);
    if (neighbors.size > 0) this.#found();
  }

  #measure(instance: string, bytes: number): void {
    const { engines, metrics } = this.#environment;
    if (!this.#deletedBytes.has(instance))
      metrics.gauge(
        'robust_unerased_bytes',
        'Deleted bytes that were still in the store of an engine instance at the last check, for the whole cluster',
        () => (engines.has(instance) ? (this.#deletedBytes.get(instance) ?? 0) : 0),
        { instance },
      );
    this.#deletedBytes.set(instance, bytes);
  }
}
