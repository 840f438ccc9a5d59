/**
 * Prevents `prune` from deleting data that a snapshot in progress relies on. Both `create` and `prune` write an empty
 * lock file `<kind>-<until>-<uuid>` and then check for a lock of the other kind, so at least one sees the other. The
 * lock of a killed process expires.
 */

import { sleep } from '../async/sleep.ts';
import { RobustError } from '../errors.ts';
import type { Clock, Random } from '../world.ts';
import type { SnapshotFolder } from './folder.ts';

const LOCK_MS = 120_000;
const RENEW_MS = 20_000;

/** `run` calls `check` before each step that needs the lock. @throws SNAPSHOT_BUSY */
export async function withLock<T>(
  folder: SnapshotFolder,
  kind: 'create' | 'prune',
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  run: (check: () => void) => Promise<T>,
): Promise<T> {
  const { store } = folder;
  const remove = (name: string): Promise<void> => store.delete(folder.path('locks', name)).catch(() => {});
  let ownLock: string | undefined;
  let validUntil = 0;
  const acquire = async (): Promise<void> => {
    const now = Math.floor(clock.wall());
    const before = ownLock;
    const name = `${kind}-${now + LOCK_MS}-${random.uuid()}`;
    await store.put(folder.path('locks', name), new Uint8Array(0));
    ownLock = name;
    if (before !== undefined) await remove(before);
    for (const other of await store.list(folder.path('locks'))) {
      const [otherKind, until] = other.split('-');
      if (Number(until) < now) await remove(other);
      else if (otherKind !== kind && Number(until) >= now) throw snapshotBusyError(otherKind, Number(until) - now);
    }
    // rely on the lock for only half of its lifetime; the other half is a margin for clock skew
    validUntil = now + LOCK_MS / 2;
  };
  const finished = new AbortController();
  const renew = async (): Promise<void> => {
    const wait = (): Promise<void> => sleep({ clock, signal: finished.signal }, RENEW_MS);
    // an expired lock is not renewed, because the other side may have run in the meantime
    for (await wait(); !finished.signal.aborted && clock.wall() < validUntil; await wait())
      await acquire().catch(() => {});
  };
  let renewing: Promise<void> | undefined;
  try {
    await acquire();
    renewing = renew();
    return await run(() => {
      if (clock.wall() >= validUntil)
        throw new RobustError('SNAPSHOT_BUSY', `the lock in ${store.where} could not be renewed in time`, {
          hint: 'Run the command again',
        });
    });
  } finally {
    finished.abort();
    await renewing;
    if (ownLock !== undefined) await remove(ownLock);
  }
}

function snapshotBusyError(kind: string | undefined, leftMs: number): RobustError {
  const what = kind === 'create' ? 'a snapshot is being taken' : 'snapshots are being deleted';
  return new RobustError('SNAPSHOT_BUSY', what, {
    hint: `Try again when it has finished. If it was killed, its lock expires in ${Math.ceil(leftMs / 1000)} s`,
  });
}
