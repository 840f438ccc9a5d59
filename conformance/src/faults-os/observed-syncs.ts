import assert from 'node:assert/strict';
import { realpathSync, statSync } from 'node:fs';
import { truncate } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { systemClock } from '@robustmq/core';
import { NotTested } from '../check.ts';
import { METHODS, MISSING } from '../items/item.ts';
import { all } from '../stores/calls.ts';
import { acknowledgementsIn } from './acknowledgements.ts';
import { type ItemProcess, type Site, verifySite, withProcess } from './item-process.ts';
import { requireStrace, SYNC_CALLS, traced, WRITE_CALLS } from './strace.ts';
import { TracedDisk } from './traced-disk.ts';

export const REMOTE_SYNCS =
  "a service's syncs cannot be seen from its client: check its settings, and run strace on the server";

/** Slow syncs reveal a store that does not wait for them, or that joins one which began before its write. */
const SYNC_DELAY_MS = 4;
/** Of 1 MiB each: enough for most logs to start a new file. */
const LARGE_WRITES = 10;

/** Traces writes, and checks that each was durable when it resolved. @returns their number */
export async function observeSyncs(site: Site): Promise<number> {
  await requireStrace();
  const method = METHODS[site.series].write;
  const startedAt = systemClock.wall();
  const delay = `inject=${SYNC_CALLS}:delay_enter=${SYNC_DELAY_MS * 1000}`;
  const trace = await traced(['--seccomp-bpf', '-e', `trace=${WRITE_CALLS}`, '-e', delay], (strace) =>
    withProcess(site, (child) => writeEachKind(site, child), strace),
  );
  const dir = `${realPath(site.target.dir)}/`;
  const isOwn = (path: string): boolean => path.startsWith(dir) || path.includes(site.target.root.slice(-13, -1));
  const disk = new TracedDisk({
    real: realPath,
    existedBefore: (path) =>
      !isOwn(path) && (statSync(path, { throwIfNoEntry: false })?.birthtimeMs ?? startedAt) < startedAt,
  });
  const found = acknowledgementsIn(trace, disk);
  if (found.some(({ state }) => state !== 'durable')) {
    if (disk.hasAsyncIo) throw new NotTested('strace cannot see into io_uring or AIO: turn them off for this check');
    if (disk.sentBytes >= found.reduce((sum, { bytes }) => sum + bytes, 0)) throw new NotTested(REMOTE_SYNCS);
  }
  for (const { state, bytes, path } of found) {
    const what = `${method} ${bytes === 0 ? 'that deletes' : `of ${bytes} bytes`} resolved`;
    assert.ok(state !== 'unsynced', `${what} before its data in ${path} was synced`);
    assert.ok(state !== 'sync failed', `${what} although its sync failed`);
    assert.ok(state !== 'unsynced name', `${what} before the new name ${path} was synced; fsync its directory`);
  }
  const [replaced] = disk.replacedEarly;
  assert.ok(replaced === undefined, `${method} replaced ${replaced} with an unsynced file; sync before the rename`);

  // an index or a manifest is too small to show in the byte counts
  const emptied = [...disk.files]
    .filter(([path, file]) => isOwn(path) && !file.wasSynced && file.unsynced.length > 0)
    .map(([path]) => path);
  for (const path of emptied) await truncate(path).catch(() => {}); // the trace may lack a last deletion
  const names = emptied.slice(0, 5).map((path) => basename(path));
  await verifySite(
    site,
    `after kill -9${names.length > 0 ? ` and the loss of files that were never synced (${names})` : ''}`,
  );

  if (found.length === 0 || found.some(({ state, bytes }) => state === 'unseen' && bytes > 0))
    throw new NotTested('its data was not seen going to a file: run strace on the process that stores it');
  // overlapping writes and compactions leave such a change now and then, and a commit record always
  const pending = found.flatMap((each) => each.pending ?? []);
  if (pending.length > found.length / 2)
    throw new NotTested(
      `its data is synced, but the last change or deletion of "${basename(pending[0] ?? '')}" is not, which may be the commit: use the store's strictest sync mode`,
    );
  const exposed = found.find((each) => each.exposed !== undefined)?.exposed;
  if (exposed !== undefined)
    throw new NotTested(
      `it deleted or emptied a log while "${basename(exposed)}" had unsynced data: sync that file first`,
    );
  const early = found.find(({ state }) => state === 'unsynced name from open')?.path;
  if (early !== undefined)
    throw new NotTested(
      `its data is synced, but only some file systems keep the new name "${basename(early)}": fsync the directory that holds it in open()`,
    );
  return found.length;
}

async function writeEachKind({ ledger, series }: Site, child: ItemProcess): Promise<void> {
  for (const [parts, partBytes] of [
    [1, 200],
    [3, 20_000],
    [2000, 100],
  ] as const) {
    const item = await child.newItem(parts, partBytes);
    await ledger.write(child, item);
    if (series !== 'SHARD') await ledger.write(child, item);
    if (series === 'KV') await ledger.write(child, item, undefined, MISSING);
  }
  for (let i = 0; i < LARGE_WRITES; i++) await ledger.write(child, await child.newItem(4, 256 * 1024));
  await ledger.write(child, await child.newItem(4, Number.POSITIVE_INFINITY));
  await ledger.write(child, await child.newItem(3, 20_000));
  // an existing store is opened by other code than a new one
  await child.call('close');
  await child.open();
  await ledger.write(child, await child.newItem(3, 20_000));
  for (const gapMs of [0, 1, SYNC_DELAY_MS / 2]) {
    // each is far larger than the one before, whose overhead therefore cannot stand in for it
    const items = await all([1000, 10_000, 90_000].map((bytes) => child.newItem(1, bytes)));
    await all(items.map((item, i) => setTimeout(i * gapMs).then(() => ledger.write(child, item))));
  }
}

/** Resolves symbolic links, also in a path that no longer exists. */
export function realPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return join(realPath(dirname(resolve(path))), basename(path));
  }
}
