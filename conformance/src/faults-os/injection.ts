import { dirname } from 'node:path';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { Item } from '../items/item.ts';
import { acknowledgementsIn } from './acknowledgements.ts';
import { MAX_FAULT_MS } from './failed-writes.ts';
import type { ItemProcess, Site } from './item-process.ts';
import { realPath } from './observed-syncs.ts';
import { entriesOf } from './site-files.ts';
import { attached, WRITE_CALLS } from './strace.ts';
import { TracedDisk } from './traced-disk.ts';

/** System calls that fail with `code`: on any path, or only on `dirs` and optionally their entries. */
export interface Injection {
  readonly calls: string;
  readonly code: string;
  readonly dirs?: readonly string[];
  readonly withEntries?: boolean;
}

interface Injected<T> {
  /** `undefined` if the call threw. */
  readonly result: T | undefined;
  /** How many system calls failed. It is 0 if the call outlasted the fault, and so may have retried with success. */
  readonly failed: number;
}

export async function inject<T>(
  child: ItemProcess,
  { calls, code, dirs = [], withEntries }: Injection,
  call: () => Promise<T>,
): Promise<Injected<T>> {
  const entries = withEntries ? (await Promise.all(dirs.map(entriesOf))).flat() : [];
  const paths = [...dirs, ...entries].flatMap((path) => ['-P', path]);
  let result: Promise<T | undefined> | undefined;
  let hasSettled = false;
  const trace = await attached(
    child,
    [...paths, '-e', `trace=${calls}`, '-e', `inject=${calls}:error=${code}`],
    async () => {
      result = call().catch(() => undefined);
      hasSettled = await settlesWithin(systemClock, MAX_FAULT_MS, result);
    },
  );
  return { result: await result, failed: hasSettled ? countInjected(trace) : 0 };
}

/** Writes an item, and tells in which directories its data ended up, and whether by a rename. */
export async function watchWrite(
  { ledger }: Site,
  child: ItemProcess,
  item: Item,
): Promise<{ dirs: string[]; hasRenamed: boolean }> {
  const disk = newDisk();
  acknowledgementsIn(await attached(child, ['-e', `trace=${WRITE_CALLS}`], () => ledger.write(child, item)), disk);
  return {
    dirs: [...new Set(disk.writes.flatMap(({ file }) => (file.path === undefined ? [] : [dirname(file.path)])))],
    hasRenamed: disk.writes.some(({ file, path }) => (file.path ?? path) !== path),
  };
}

export function newDisk(): TracedDisk {
  return new TracedDisk({ real: realPath, existedBefore: () => true });
}

export function countInjected(trace: string): number {
  return trace.split('(INJECTED)').length - 1;
}
