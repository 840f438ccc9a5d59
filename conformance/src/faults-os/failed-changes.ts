import assert from 'node:assert/strict';
import { METHODS, MISSING } from '../items/item.ts';
import { succeeds } from '../items/item-ledger.ts';
import { type Injection, inject, watchWrite } from './injection.ts';
import type { ItemProcess, Site } from './item-process.ts';
import { attached, SYNC_CALLS } from './strace.ts';

/** Fails the calls that a file size limit does not reach. The caller then compares the site with its ledger. */
export async function failChanges(site: Site, child: ItemProcess, claimsSync: boolean): Promise<void> {
  const { ledger, series } = site;
  const { dirs, hasRenamed } = await watchWrite(site, child, await child.newItem(2, 5000));
  if (dirs.length === 0) return;
  const faults: (Injection & { readonly what: string })[] = [
    { what: 'writing', calls: 'write,writev,pwrite64,pwritev', code: 'ENOSPC', dirs, withEntries: true },
    { what: 'renaming a file', calls: '?rename,?renameat,?renameat2,?link,linkat', code: 'ENOSPC' },
    { what: 'creating a file', calls: '?open,?creat,openat', code: 'ENOSPC' },
    { what: 'deleting a file', calls: '?unlink,unlinkat', code: 'EIO' },
  ];
  for (const fault of faults) {
    const when = `while ${fault.what} failed with ${fault.code}`;
    const [written, deleted] = [await child.newItem(2, 5000), await child.newItem(2, 5000)];
    await ledger.write(child, deleted);
    // a segment cannot be replaced
    if (series !== 'SHARD') await ledger.write(child, written);
    await inject(child, fault, async () => {
      await succeeds(ledger.write(child, written, when));
      await ledger.write(child, deleted, when, MISSING);
    });
    await succeeds(child.call('close'));
    // ending the process is a safe response
    if (child.hasEnded) return;
    await child.open();
  }
  if (claimsSync && hasRenamed) await failDirectorySync(site, child, dirs);
  else if (series === 'KV') await killAtSync(site, child);
}

/** A store that commits puts and deletions apart dies between them. */
async function killAtSync({ ledger }: Site, child: ItemProcess): Promise<void> {
  const item = { ...(await child.newItem(2, 500)), isMixed: true };
  await ledger.write(child, item);
  await attached(child, ['-e', `trace=${SYNC_CALLS}`, '-e', `inject=${SYNC_CALLS}:signal=KILL`], () =>
    succeeds(ledger.write(child, item, 'with puts and a deletion, before kill -9')),
  );
}

async function failDirectorySync({ ledger, series }: Site, child: ItemProcess, dirs: readonly string[]): Promise<void> {
  const item = await child.newItem(2, 5000);
  const { result, failed } = await inject(child, { calls: SYNC_CALLS, code: 'EIO', dirs }, () =>
    succeeds(ledger.write(child, item, 'while syncs were failing')),
  );
  assert.ok(
    !result || failed === 0,
    `${METHODS[series].write} resolved although the sync of its directory failed with EIO`,
  );
}
