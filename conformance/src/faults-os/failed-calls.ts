import assert from 'node:assert/strict';
import { NotTested } from '../check.ts';
import { describeVersion, METHODS } from '../items/item.ts';
import { succeeds } from '../items/item-ledger.ts';
import { acknowledgementsIn } from './acknowledgements.ts';
import { failChanges } from './failed-changes.ts';
import { countInjected, inject, newDisk, watchWrite } from './injection.ts';
import { type ItemProcess, type Site, verifySite, withProcess } from './item-process.ts';
import { attached, requireStrace, SYNC_CALLS, WRITE_CALLS } from './strace.ts';

const READS = 'read,readv,pread64,preadv';
const READ_FAULTS = [
  ['reading a file or directory', `${READS},getdents64`, 'EIO'],
  ['opening a file', '?open,openat', 'EMFILE'],
  ['looking up a file', '%%stat,?access,faccessat,?faccessat2', 'EIO'],
] as const;
/** The first sync of each thread fails, and Node has four threads for files. */
const SYNCED_WRITES = 5;

/** Makes system calls fail with strace. @returns how many reads and syncs failed */
export async function failCalls(site: Site, claimsSync: boolean): Promise<{ reads: number; syncs: number }> {
  await requireStrace();
  const failed = await withProcess(site, async (child) => ({
    reads: await failReads(site, child),
    syncs: claimsSync ? await failSyncs(site, child) : 0,
  }));
  await withProcess(site, (child) => failChanges(site, child, claimsSync));
  await verifySite(site, 'after failed system calls and kill -9');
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
  const { dirs } = await watchWrite(site, child, item);
  if (dirs.length === 0) return 0;
  const version = await child.read(item);
  let failed = 0;
  /** @returns `undefined` if the call failed */
  const during = async <T>(calls: string, code: string, call: () => Promise<T>): Promise<T | undefined> => {
    const injected = await inject(child, { calls, code, dirs, withEntries: true }, call);
    failed += injected.failed;
    return injected.result;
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
