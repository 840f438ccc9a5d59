import { Pace } from '../runtime/async/pace.ts';
import type { Clock } from '../runtime/world.ts';

/**
 * Processes up to `atOnce` items concurrently. After the first failure the others are aborted and awaited, so nothing
 * is written once this has rejected.
 */
export async function forEachConcurrently<Item>(
  items: readonly Item[],
  atOnce: number,
  world: { readonly clock: Clock; readonly signal: AbortSignal },
  work: (item: Item, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  world.signal.throwIfAborted();
  const failed = new AbortController();
  const { signal } = failed;
  // not `AbortSignal.any`: Node keeps such a signal's listeners alive, and with them a simulated node that was killed
  const stop = (): void => failed.abort(world.signal.reason);
  world.signal.addEventListener('abort', stop);
  try {
    await new Pace(world.clock).map(
      items,
      (item) => (signal.aborted ? undefined : work(item, signal).catch((error: unknown) => failed.abort(error))),
      atOnce,
    );
  } finally {
    world.signal.removeEventListener('abort', stop);
  }
  signal.throwIfAborted();
}
