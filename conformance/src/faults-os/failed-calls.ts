import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';
import { NotTested } from '../check.ts';
import { describeVersion, type Item, METHODS } from '../items/item.ts';
import { succeeds } from '../items/item-ledger.ts';
import { acknowledgementsIn } from './acknowledgements.ts';
import { MAX_FAULT_MS } from './failed-writes.ts';
import { type ItemProcess, type Site, verifySite, withProcess } from './item-process.ts';
import { realPath } from './observed-syncs.ts';
import { entriesOf } from './site-files.ts';
import { attached, requireStrace, SYNC_CALLS, WRITE_CALLS } from './strace.ts';
import { TracedDisk } from './traced-disk.ts';

const READS = 'read,readv,pread64,preadv';
const READ_FAULTS = [
  ['reading a file or directory', `${READS},getdents64`, 'EIO'],
  ['opening a file', '?open,openat', 'EMFILE'],
  ['looking up a file', '%%stat,?access,faccessat,?faccessat2', 'EIO'],
] as const;
/** The first sync of each thread fails, and Node has four threads for files. */
const SYNCED_WRITES = 5;

/** Makes reads and syncs fail with strace. @returns how many of each failed */
export async function failCalls(site: Site, claimsSync: boolean): Promise<{ reads: number; syncs: number }> {
  await requireStrace();
  const failed = await withProcess(site, async (child) => ({
    reads: await failReads(site, child),
    syncs: claimsSync ? await failSyncs(site, child) : 0,
  }));
  await verifySite(site, 'after failed reads, failed syncs and kill -9');
  const spared = [...(failed.reads === 0 ? ['read'] : []), ...(claimsSync && failed.syncs === 0 ? ['sync'] : [])];
  if (spared.length > 0)
    throw new NotTested(
      `it made no ${spared.join(' or ')} call that strace could fail: use a device such as dm-flakey`,
    );
  return failed;
}

async function failReads(site: Site, child: ItemProcess): Promise<number> {
  const methods = METHODS[site.series];
  const item = await child.newItem(3, 20_000);
  const dirs = await directoriesWritten(site, child, item);
  if (dirs.length === 0) return 0;
  const version = await child.read(item);
  let failed = 0;
  /** @returns `undefined` if the call failed */
  const during = async <T>(calls: string, code: string, call: () => Promise<T>): Promise<T | undefined> => {
    const paths = [...dirs, ...(await Promise.all(dirs.map(entriesOf))).flat()].flatMap((path) => ['-P', path]);
    let result: Promise<T | undefined> | undefined;
    const trace = await attached(
      child,
      [...paths, '-e', `trace=${calls}`, '-e', `inject=${calls}:error=${code}`],
      () => {
        result = call().catch(() => undefined);
        return settlesWithin(systemClock, MAX_FAULT_MS, result);
      },
    );
    failed += countInjected(trace);
    return await result;
  };
  const look = (): Promise<[number, boolean]> =>
    Promise.all([child.read(item).catch(() => version), child.call('has', item).catch(() => true)]);
  const assertSeen = ([found, isListed]: [number, boolean] = [version, true], when = ''): void => {
    assert.ok(found === version, `${methods.read} returned ${describeVersion(found)} ${when}; it must throw`);
    assert.ok(isListed, `${methods.has} found nothing ${when}; it must throw`);
  };
  const reopen = (): Promise<void> => succeeds(child.call('close')).then(() => child.open());

  for (const [what, calls, code] of READ_FAULTS) {
    await reopen(); // empties its caches
    assertSeen(await during(calls, code, look), `when ${what} failed with ${code}`);
  }
  await succeeds(child.call('close'));
  if (await during(READS, 'EIO', () => succeeds(child.open()))) {
    assertSeen(await look(), 'after open() had ignored a read that failed with EIO');
    await reopen();
  } else await child.open();
  return failed;
}

async function directoriesWritten({ ledger }: Site, child: ItemProcess, item: Item): Promise<string[]> {
  const disk = newDisk();
  acknowledgementsIn(await attached(child, ['-e', `trace=${WRITE_CALLS}`], () => ledger.write(child, item)), disk);
  return [...new Set(disk.writes.flatMap(({ file }) => (file.path === undefined ? [] : [dirname(file.path)])))];
}

async function failSyncs({ ledger, series }: Site, child: ItemProcess): Promise<number> {
  const options = ['-e', `trace=${WRITE_CALLS}`, '-e', `inject=${SYNC_CALLS}:error=EIO:when=1`];
  const trace = await attached(child, options, async () => {
    // refusing further writes and ending the process are both safe responses
    for (let i = 0; i < SYNCED_WRITES; i++)
      await succeeds(child.newItem(2, 20_000).then((item) => ledger.write(child, item, 'while syncs were failing')));
  });
  assert.ok(
    acknowledgementsIn(trace, newDisk()).every(({ state }) => state !== 'sync failed'),
    `${METHODS[series].write} resolved although its sync failed with EIO; it must throw, because a second sync does not write the data`,
  );
  return countInjected(trace);
}

function newDisk(): TracedDisk {
  return new TracedDisk({ real: realPath, existedBefore: () => true });
}

function countInjected(trace: string): number {
  return trace.split('(INJECTED)').length - 1;
}
