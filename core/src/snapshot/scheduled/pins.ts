/**
 * A pin keeps the schedule from pruning a snapshot while a drill reads it. It is an empty file among the manifests,
 * which the schedule lists anyway. The pin of a killed process expires.
 */
import { sleep } from '../../runtime/async/sleep.ts';
import type { Clock } from '../../runtime/world.ts';
import type { SnapshotFolder } from '../folder.ts';

const PIN_MS = 3_600_000;
const RENEW_MS = PIN_MS / 6;

/** Also runs without a pin, because a drill may have only read access to the backup. */
export async function withPin<T>(
  folder: SnapshotFolder,
  snapshot: string,
  clock: Clock,
  run: () => Promise<T>,
): Promise<T> {
  const { store } = folder;
  const finished = new AbortController();
  const own: string[] = [];
  const remove = (count: number): Promise<unknown> =>
    Promise.allSettled(own.splice(0, count).map((path) => store.delete(path)));
  const renew = async (): Promise<void> => {
    const path = folder.path('manifests', `_pin-${Math.floor(clock.wall()) + PIN_MS}-${snapshot}`);
    await store.put(path, new Uint8Array(0));
    await remove(own.push(path) - 1);
  };
  const renewing = (async (): Promise<void> => {
    for (const { signal } = finished; !signal.aborted; await sleep({ clock, signal }, RENEW_MS))
      await renew().catch(() => {});
  })();
  try {
    return await run();
  } finally {
    finished.abort();
    await renewing;
    await remove(own.length);
  }
}

/** Undefined for other files. A pin from a clock that is far ahead counts as expired. */
export function readPin(file: string, now: number): { file: string; snapshot: string; isExpired: boolean } | undefined {
  const [, until, snapshot] = /^_pin-(\d+)-(.+)$/.exec(file) ?? [];
  const leftMs = Number(until) - now;
  return snapshot === undefined ? undefined : { file, snapshot, isExpired: leftMs < 0 || leftMs > 24 * PIN_MS };
}
