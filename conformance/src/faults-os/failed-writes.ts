import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { NotTested } from '../check.ts';
import { type Item, METHODS, MISSING, sizeOf } from '../items/item.ts';
import { succeeds } from '../items/item-ledger.ts';
import { eventually } from '../stores/calls.ts';
import { type Site, verifySite, withProcess } from './item-process.ts';
import { fileSizes } from './site-files.ts';

/** A store may wait for a fault to end instead of failing. */
export const MAX_FAULT_MS = 2000;
/** Linux ignores a limit of 0 if it pipes dumps to a program, but not a limit of 1. */
const NO_CORE_DUMP = '--core=1:';
const DURING = 'while a file size limit made writes fail or stop short';
const AFTER = 'after an earlier write had failed';

/** Limits the file size of the writing process, which native code cannot bypass. @returns how many writes failed */
export async function failWrites(site: Site): Promise<number> {
  await prlimit('--version').catch((cause: unknown) => {
    throw new NotTested('writes cannot be made to fail: install prlimit (util-linux), on Linux', { cause });
  });
  const { ledger, series } = site;
  const isStore = series !== 'SHARD';
  let failures = 0;
  await withProcess(site, async (child) => {
    const limit = (bytes: number | string): Promise<unknown> =>
      prlimit(`--pid=${child.pid}`, `--fsize=${bytes}:`).catch((error: unknown) => {
        if (!child.hasEnded) throw error;
      });
    const writeUnder = async (bytes: number, item: Item, version?: number): Promise<void> => {
      await limit(bytes);
      const result = succeeds(ledger.write(child, item, DURING, version));
      await settlesWithin(systemClock, MAX_FAULT_MS, result);
      await limit('unlimited');
      if (!(await result) && !child.hasEnded) failures++;
    };
    /** @returns the size of the file that the write was appended to, or 0 */
    const writeFreely = async (): Promise<number> => {
      const before = await fileSizes(site, child);
      const item = await child.newItem(2, 20_000);
      const write = (): Promise<void> => ledger.write(child, item, failures > 0 ? AFTER : undefined);
      // an engine may stay failed until it is reopened, but the libraries keep calling a store
      if (failures === 0) await write();
      else if (isStore) await eventually(`${METHODS[series].write} did not work again ${AFTER}`, write, 5000);
      else await succeeds(write());
      const after = [...(await fileSizes(site, child))];
      return after.find(([path, size]) => size - (before.get(path) ?? size) >= sizeOf(item) / 2)?.[1] ?? 0;
    };

    const replaced = await child.newItem(4, 30_000);
    await ledger.write(child, replaced);
    const items = [await child.newItem(3, 30_000), await child.newItem(2000, 500), await child.newItem(1, 300)];
    for (const item of isStore ? [...items, replaced] : items) {
      await writeUnder((await writeFreely()) + Math.floor(0.9 * sizeOf(item)), item);
      await writeFreely();
      if (isStore) await ledger.verify(child, 'afterwards', [item]);
    }
    const deleted = await child.newItem(1, 300);
    if (await succeeds(ledger.write(child, deleted, AFTER))) await writeUnder(1, deleted, MISSING);
    const end = await writeFreely();
    // no write succeeds after this one, so nothing can make up for an error that was ignored
    await writeUnder(1, await child.newItem(2, 300));

    // a crash in the middle of a write, which gives the store no chance to remove the written part
    const torn = await child.newItem(3, 30_000);
    await succeeds(prlimit(`--pid=${child.pid}`, NO_CORE_DUMP));
    await child.call('dieAtLimit');
    await writeUnder(end + Math.floor(sizeOf(torn) / 2), torn);
  });
  const store = await verifySite(site, 'after failed writes and a crash');
  await ledger.write(store, store.fit({ name: 'last', parts: 2, partBytes: 300 }), 'after a crash had torn a write');
  await verifySite(site, 'after another restart');
  if (failures === 0)
    throw new NotTested('no write failed under a file size limit: if another process stores the data, pass --service');
  return failures;
}

function prlimit(...args: string[]): Promise<unknown> {
  return promisify(execFile)('prlimit', args);
}
