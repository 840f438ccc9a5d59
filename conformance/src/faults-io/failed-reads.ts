import assert from 'node:assert/strict';
import { join } from 'node:path';
import { nodeFileSystem, type StorageEngine, systemClock } from '@robustmq/core';
import { type DiskImage, FaultPlan, faultyFileSystem, READS, RecordedLog } from '@robustmq/core/internal/testing';
import { BYPASSES_CTX_FS, type EngineFactory, type EngineTrial, NotClaimed, NotTested } from '../check.ts';
import { inParallel } from '../faults/in-parallel.ts';
import { RecordedMeta } from '../faults/recorded-meta.ts';
import { withScratch } from '../faults/scratch.ts';
import { shuffled } from '../faults/shuffled.ts';
import { readImage } from '../faults/write-image.ts';
import type { FlakyLink } from '../faults-net/flaky-link.ts';
import { DirectoryEnvironment, type FaultEnvironment, LinkEnvironment } from './fault-environment.ts';
import { describeCause, outcomeOf, withTimeout } from './ledger.ts';
import { Workload } from './workload.ts';

/** Time budget for failing reads one at a time, in random order. Multiplied by the effort. */
const TIME_BUDGET_MS = 2500;

/**
 * Opens an engine on acknowledged data and reads everything back, once per I/O read with that read failing, and then
 * once more without faults. The link (the proxy in front of a service) cannot distinguish reads from other requests, so
 * it may fail any request.
 */
export async function failEachRead(trial: EngineTrial): Promise<void> {
  const { link, workshop } = trial.harness;
  if (link !== undefined) await failReadsOneByOne(trial, prepareOverLink(trial, link), LINK_CONCURRENCY);
  else if (workshop !== undefined)
    await withScratch(async (dir) =>
      failReadsOneByOne(trial, await prepareInDirectory(trial, workshop, dir), DIRECTORY_CONCURRENCY),
    );
  else throw new NotClaimed('the harness has neither a workshop nor a link');
}

const DIRECTORY_CONCURRENCY = 4;
/** Runs over a link share the service, so only one runs at a time. */
const LINK_CONCURRENCY = 1;

/**
 * An environment in which the whole workload has been written and acknowledged. The instance that wrote it is no longer
 * running.
 */
interface PreparedRun {
  readonly place: FaultEnvironment;
  readonly workload: Workload;
  readonly incarnation: string;
  /** Opens the instance whose reads will fail. */
  open(): Promise<StorageEngine>;
}

const FAILS_WITHOUT_FAULTS = 'it fails the workload even without faults; other checks report why';

type PrepareRun = () => Promise<PreparedRun>;

async function failReadsOneByOne(
  { random, effort, harness, note }: EngineTrial,
  start: PrepareRun,
  concurrency: number,
): Promise<void> {
  const reads = await countReads(start);
  if (reads === 0) {
    note({ failedReads: 'n/a' });
    throw new NotTested(BYPASSES_CTX_FS);
  }
  let tried = 0;
  const until = systemClock.monotonic() + TIME_BUDGET_MS * effort;
  const numbers = shuffled(
    Array.from({ length: reads }, (_, i) => i + 1),
    random,
  );
  await inParallel(
    numbers,
    async (nth) => {
      if (tried > 0 && systemClock.monotonic() >= until) return;
      const once = async (): Promise<boolean> => {
        try {
          return await failOneRead(await start(), nth, nth % 2 === 1 && harness.canCrash);
        } catch (error) {
          throw new Error(`read ${nth} of about ${reads} failed with EIO: ${describeCause(error)}`, { cause: error });
        }
      };
      // the reads may differ between runs
      if ((await once()) || (await once())) tried++;
    },
    concurrency,
  );
  note({ failedReads: { tried, of: reads } });
  if (tried === 0) throw new NotClaimed('none of its reads could be made to fail');
}

/**
 * @returns the number of reads, or 0 if data is missing even without faults: then it is stored elsewhere, or other
 * checks report the loss
 */
async function countReads(start: PrepareRun): Promise<number> {
  const { place, workload, open } = await start();
  try {
    const before = place.steps(READS);
    const engine = await withTimeout('open', open());
    await workload.readBack(engine);
    await withTimeout('close', engine.close());
    return place.steps(READS) - before;
  } catch {
    return 0;
  } finally {
    await place.dispose();
  }
}

/** @returns whether the fault was triggered */
async function failOneRead(
  { place, workload, incarnation, open }: PreparedRun,
  nth: number,
  crash: boolean,
): Promise<boolean> {
  try {
    const hits = place.arm(nth, { how: 'error', code: 'EIO', of: READS });
    const opened = await outcomeOf('open', open());
    if (opened.came === 'done') {
      assert.equal(opened.value.incarnation, incarnation, 'the incarnation');
      await workload.readBack(opened.value);
      if (!crash) await outcomeOf('close', opened.value.close());
    }
    place.heal();
    const again = await withTimeout('open', place.reopen(crash));
    assert.equal(again.incarnation, incarnation, 'the incarnation after another restart');
    await workload.verify(again);
    await withTimeout('close', again.close());
    return hits() > 0;
  } finally {
    await place.dispose();
  }
}

/** All runs share the service, so each writes its own segments first. */
function prepareOverLink({ definition, harness }: EngineTrial, link: FlakyLink): PrepareRun {
  let run = 0;
  return async () => {
    const place = new LinkEnvironment(harness, link, run++);
    const workload = new Workload(place.prefix, definition.capabilities.append);
    const engine = await withTimeout('open', place.open());
    await workload.run(engine);
    if (!workload.isDone) throw new NotClaimed(FAILS_WITHOUT_FAULTS);
    const { incarnation } = engine;
    return { place, workload, incarnation, open: () => place.reopen(harness.canCrash) };
  };
}

/** Writes the directory once and copies it for each run. */
async function prepareInDirectory(
  { definition, harness }: EngineTrial,
  workshop: EngineFactory,
  dir: string,
): Promise<PrepareRun> {
  const plan = new FaultPlan();
  const meta = new RecordedMeta(new RecordedLog());
  const root = join(dir, 'instance');
  const fs = faultyFileSystem(nodeFileSystem, plan);
  const { instance, unlock } = await workshop.open({ dir: root, meta, fs });
  const { incarnation } = instance.engine;
  const workload = new Workload('', definition.capabilities.append);
  let image: DiskImage;
  let commits: number;
  try {
    await workload.run(instance.engine);
    if (!workload.isDone) throw new NotClaimed(FAILS_WITHOUT_FAULTS);
    // an instance that was not closed has the most to read at its next start
    if (harness.canCrash) await plan.cut();
    else await instance.close();
    image = await readImage(root);
    commits = meta.commits;
  } finally {
    // closing an abandoned instance only releases its threads and descriptors
    await withTimeout('close', instance.close()).catch(() => {});
    await unlock();
  }
  return async () => {
    const place = new DirectoryEnvironment(workshop, { image, meta: await meta.after(commits) });
    return { place, workload: workload.copy(), incarnation, open: () => place.open() };
  };
}
