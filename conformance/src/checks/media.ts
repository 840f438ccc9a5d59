import assert from 'node:assert/strict';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type EngineCapabilities, isStorageError, nodeFileSystem, type StorageEngine } from '@robustmq/core';
import { FaultPlan, faultyFileSystem } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { batch, bodyOf } from '../batches.ts';
import { type Check, durable, type EngineFactory, type EngineTrial, NotClaimed, workshopOf } from '../check.ts';
import { refused } from '../expect.ts';
import { withScratch } from '../faults/scratch.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { CountedClock, eventually, openFileNames, openFiles } from '../resources.ts';
import { assertReads, chunks, ingestOptions } from './segments.ts';

/**
 * Enough failed opens that one leaked descriptor per open exceeds the normal fluctuation: a thread's event loop holds a
 * few for a while.
 */
const FAILED_OPENS = 15;
const UNRELATED_DESCRIPTORS = 10;
/**
 * The number of failed opens after which the directory is reopened, to check that it is no longer locked. Later ones
 * skip this check.
 */
const REOPEN_ATTEMPTS = 3;

export const mediaChecks: readonly Check[] = [
  {
    id: 'SHARD-276',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'never keep its incarnation after its directory was emptied',
    why: 'An unmounted or replaced disk looks like an empty directory. A replica that came back that way under its old identity was trusted when it claimed never to have had the data.',
    claimed: ownsItsDirectory,
    run: (trial) =>
      inDirectory(trial, async (dir, workshop) => {
        const meta = new MemoryMeta();
        const before = await workshop.open({ dir, meta });
        const kept = await ingestOne(before.instance.engine, 'kept');
        await withTimeout('close', before.instance.close());
        await before.unlock();
        await skipIfDirectoryUnused(dir);
        for (const name of await readdir(dir)) await rm(join(dir, name), { recursive: true, force: true });
        let opened: Awaited<ReturnType<EngineFactory['open']>>;
        try {
          opened = await withTimeout('open', workshop.open({ dir, meta }));
        } catch (error) {
          assert.ok(isStorageError(error, 'INSTANCE_CHANGED'), `expected INSTANCE_CHANGED, got ${String(error)}`);
          return;
        }
        // it opened, so its data must be stored elsewhere
        try {
          await assertReads(opened.instance.engine, 'kept', [kept]);
        } finally {
          await withTimeout('close', opened.instance.close());
        }
      }),
  },
  {
    id: 'SHARD-277',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'refuse a directory that another instance has open, and accept it once that instance is closed',
    why: 'Starting a service twice, or before it has stopped, is a common mistake. Two processes appending to one file corrupt the log.',
    claimed: ownsItsDirectory,
    run: (trial) =>
      inDirectory(trial, async (dir, workshop) => {
        const meta = new MemoryMeta();
        const first = await workshop.open({ dir, meta });
        try {
          await ingestOne(first.instance.engine, 'one');
          await skipIfDirectoryUnused(dir);
          const second = workshop.open({ dir, meta });
          // close the second instance if it did open
          const closed = second.then(({ instance }) => instance.close()).catch(() => {});
          await refused(withTimeout('open', second), 'DIRECTORY_LOCKED', 'none');
          await closed;
          await ingestOne(first.instance.engine, 'two');
        } finally {
          await withTimeout('close', first.instance.close());
        }
        const again = await withTimeout('open', workshop.open({ dir, meta }));
        assert.deepEqual(await again.instance.engine.list({ prefix: '', limit: 10 }), ['one', 'two']);
        await withTimeout('close', again.instance.close());
      }),
  },
  {
    id: 'SHARD-278',
    level: 'MUST',
    area: 'leaks',
    subject: 'engine',
    promise: 'release its files, timers and directory lock when opening fails',
    why: 'A person or a supervisor retries a failed start. Whatever an attempt leaks can block the next one.',
    timeoutMs: 60_000,
    isLong: true,
    claimed: (capabilities, harness) => durable(capabilities, harness) && openFiles() !== undefined,
    run: (trial) =>
      inDirectory(trial, async (parent, workshop) => {
        const clock = new CountedClock();
        const before = openFileNames();
        let failed = 0;
        for (let nth = 1, run = 0; failed < FAILED_OPENS; run++) {
          const dir = join(parent, `${run}`);
          if (await failsToOpen(workshop, { dir, nth, clock, again: failed < REOPEN_ATTEMPTS })) {
            failed++;
            nth++;
          } else if (nth > 1) nth = 1;
          else throw new NotClaimed('it does no I/O on open that could be made to fail');
          assert.equal(clock.timers, 0, `timers still pending after step ${nth - 1} of open failed`);
        }
        const after = await eventually(openFileNames, ({ length }) => length <= before.length + UNRELATED_DESCRIPTORS);
        const more = after.filter((name) => !before.includes(name)).slice(0, 10);
        assert.ok(
          after.length <= before.length + UNRELATED_DESCRIPTORS,
          `${before.length} files were open before ${failed} failed starts and ${after.length} after: ${more.join(', ')}`,
        );
      }),
  },
];

/** @returns false if the engine opened despite the fault */
async function failsToOpen(
  workshop: EngineFactory,
  { dir, nth, clock, again }: { dir: string; nth: number; clock: CountedClock; again: boolean },
): Promise<boolean> {
  const plan = new FaultPlan();
  plan.failStep(nth, { how: 'error' });
  let opened: Awaited<ReturnType<EngineFactory['open']>>;
  try {
    const fs = faultyFileSystem(nodeFileSystem, plan);
    opened = await withTimeout('open', workshop.open({ dir, meta: new MemoryMeta(), fs, clock }));
  } catch (error) {
    assert.ok(isStorageError(error), `expected a StorageError, got ${String(error)}`);
    if (!again) return true;
    const { instance } = await withTimeout('open', workshop.open({ dir, meta: new MemoryMeta(), clock }));
    await withTimeout('close', instance.close());
    return true;
  }
  plan.release();
  await withTimeout('close', opened.instance.close());
  return false;
}

/** An engine with cluster placement does not store its data in the node's directory. */
function ownsItsDirectory({ durability, placement }: EngineCapabilities): boolean {
  return placement === 'node' && durability !== 'none';
}

function inDirectory(
  { harness }: EngineTrial,
  run: (dir: string, workshop: EngineFactory) => Promise<void>,
): Promise<void> {
  const workshop = workshopOf(harness);
  return withScratch((dir) => run(dir, workshop));
}

/** @throws NotClaimed if the directory contains only the lock */
async function skipIfDirectoryUnused(dir: string): Promise<void> {
  const found = await readdir(dir);
  if (found.every((name) => name.startsWith('LOCK'))) throw new NotClaimed('it stores nothing in its directory');
}

async function ingestOne(engine: StorageEngine, id: string): Promise<Buffer> {
  const bytes = batch({ tag: id });
  await engine.ingest(id, ingestOptions(1), chunks(bytes));
  return bodyOf(bytes);
}
