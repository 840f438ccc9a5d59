import { Loop } from './async/loop.ts';
import { isStorageError } from './errors.ts';
import type { ShardEnvironment } from './shard/environment.ts';
import { erasureDelayMs } from './shard/segment-age.ts';

/** After the delay, one check finds a shared object's neighbors and the next has it deleted. Two more are spare. */
const CHECKS_PER_DELAY = 4;
/** The first check comes early, so that frequent restarts cannot postpone erasure. */
const FIRST_CHECK_MS = 10 * 60 * 1000;

/**
 * Periodically asks the engines which segments share an object with deleted data, for their owners to rewrite
 * (shard/erasure.ts). The answer follows from Meta alone, so nothing is lost in a crash or a failover.
 * @param found called if there are such segments
 * @returns a function that stops the checks; one in progress ends when its engine is closed
 */
export function startErasureChecks(environment: ShardEnvironment, found: () => void): () => void {
  const { engines, neighbors, clock, logger, metrics, tuning } = environment;
  const deletedBytes = new Map<string, number>();
  const measure = (instance: string, bytes: number): void => {
    if (!deletedBytes.has(instance))
      metrics.gauge(
        'robust_unerased_bytes',
        'Deleted bytes that were still in the store of an engine instance at the last check, for the whole cluster',
        () => (engines.has(instance) ? (deletedBytes.get(instance) ?? 0) : 0),
        { instance },
      );
    deletedBytes.set(instance, bytes);
  };
  const round = async (): Promise<void> => {
    for (const { name, engine } of [...engines.values()]) {
      if (engine.erasure === undefined) continue;
      try {
        engine.erasure.expedite();
        const { bytes, neighbors: ids } = await engine.erasure.pending();
        measure(name, bytes);
        if (ids.length === 0) neighbors.delete(name);
        else neighbors.set(name, new Set(ids));
      } catch (error) {
        if (!isStorageError(error, 'CLOSED'))
          logger.warn({ engine: name, err: error }, 'could not look for deleted data');
      }
    }
    for (const name of neighbors.keys()) if (!engines.has(name)) neighbors.delete(name);
    if (neighbors.size > 0) found();
  };
  const intervalMs = Math.ceil(erasureDelayMs(tuning) / CHECKS_PER_DELAY);
  const loop = new Loop({ name: 'erasure', intervalMs, clock, logger, round });
  loop.start(Math.min(intervalMs, FIRST_CHECK_MS));
  return () => void loop.stop();
}
