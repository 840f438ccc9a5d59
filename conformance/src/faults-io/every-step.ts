import { type StorageEngine, systemClock } from '@robustmq/core';
import type { StepFault } from '@robustmq/core/internal/testing';
import { BYPASSES_CTX_FS, type EngineTrial, NotClaimed, NotTested } from '../check.ts';
import { inParallel } from '../faults/in-parallel.ts';
import { bypassesCtxFs } from '../faults/recording.ts';
import { withScratch } from '../faults/scratch.ts';
import { shuffled } from '../faults/shuffled.ts';
import { DirectoryEnvironment, type FaultEnvironment, LinkEnvironment } from './fault-environment.ts';
import { describeCause, outcomeOf, withTimeout } from './ledger.ts';
import { Workload } from './workload.ts';

/** No engine should need this many steps for so small a workload. Further steps are not tried. */
const MAX_STEPS = 2000;
/**
 * The fraction of counted steps that must be reached. Grouping and timers vary the number a little, but not by half.
 */
const MIN_REACHED_FRACTION = 0.5;
/** Time budget for one kind of fault when each step is a request. Multiplied by the effort. */
const LINK_BUDGET_MS = 10_000;

/**
 * Runs the workload once per I/O step, with that step failing. It then reopens the engine, alternately after a close
 * and after a crash, and verifies its contents.
 *
 * Threads and timers can change the number of steps between runs, so testing stops at the first step that is not
 * reached in two attempts. Stopping far short of the counted steps is an error. Runs against a service are slower, so
 * there it tries as many steps as time allows.
 */
export async function failEachStep(trial: EngineTrial, fault: StepFault): Promise<void> {
  const { definition, harness } = trial;
  if (harness.link !== undefined && (fault.how === 'forgotten' || fault.code === 'ENOSPC') && fault.how !== 'short')
    throw new NotClaimed('full disks and failed syncs do not apply to a connection');
  if (harness.link !== undefined && fault.how === 'short' && fault.code !== 'ENOSPC')
    throw new NotClaimed('the error code makes no difference to a request that is cut off');
  let run = 0;
  const environment = (): FaultEnvironment => environmentFor(trial, run++);
  const { all, steps } = await countSteps(trial, environment(), fault);
  if (all === 0) {
    if (harness.link !== undefined) throw noRequestsError();
    trial.note({ faultSteps: 'n/a' });
    throw new NotTested(BYPASSES_CTX_FS);
  }
  let firstUnreached = MAX_STEPS + 1;
  function* reachable(from: number, to: number): Generator<number> {
    for (let step = from; step <= to && step < firstUnreached; step++) yield step;
  }
  let tried = 0;
  const tryStep = async (step: number): Promise<void> => {
    const once = async (): Promise<boolean> => {
      try {
        const crash = step % 2 === 1 && harness.canCrash;
        return await runWithFault(environment(), definition.capabilities.append, { nth: step, fault, crash });
      } catch (error) {
        throw new Error(`step ${step} of about ${steps} ${describe(fault)}: ${describeCause(error)}`, { cause: error });
      }
    };
    if ((await once()) || (await once())) tried++;
    else firstUnreached = Math.min(firstUnreached, step);
  };
  if (harness.link === undefined) {
    await inParallel(reachable(1, steps), tryStep);
    // try steps beyond the counted ones, which may not exist, one at a time
    await inParallel(reachable(steps + 1, MAX_STEPS), tryStep, 1);
  } else for (const step of timeBoxedSteps(steps, trial, LINK_BUDGET_MS)) await tryStep(step);
  trial.note({ faultSteps: { tried, of: Math.max(tried, steps) } });
  if (harness.link === undefined && tried < Math.min(steps, MAX_STEPS) * MIN_REACHED_FRACTION)
    throw new Error(
      `a run without faults made ${steps} of these steps, and only ${tried} could be reached in runs with a fault: most were never tried`,
    );
  if (tried === 0) throw new NotClaimed('it has no such step');
}

/**
 * Picks steps at random until time runs out or all have been tried. Used for runs against a service, which are slow.
 */
export function* timeBoxedSteps(steps: number, { random, effort }: EngineTrial, boxMs: number): Generator<number> {
  const all = Array.from({ length: Math.min(steps, MAX_STEPS) }, (_, i) => i + 1);
  const until = systemClock.monotonic() + boxMs * effort;
  for (const step of shuffled(all, random).reverse()) {
    yield step;
    if (systemClock.monotonic() >= until) return;
  }
}

export function noRequestsError(): Error {
  return new Error(
    'no request came through the fault-injecting proxy: the engine does not connect to the address in its settings',
  );
}

/** A fresh environment for one run. @throws NotClaimed if the harness cannot inject I/O faults */
export function environmentFor({ harness }: EngineTrial, run: number): FaultEnvironment {
  const { link, workshop } = harness;
  if (link !== undefined) return new LinkEnvironment(harness, link, run);
  if (workshop !== undefined) return new DirectoryEnvironment(workshop);
  throw new NotClaimed('the harness has neither a workshop nor a link');
}

/** Counts the steps of one run: all of them, and those that the fault applies to. */
export async function countSteps(
  { definition }: EngineTrial,
  place: FaultEnvironment,
  { of }: StepFault,
): Promise<{ readonly all: number; readonly steps: number }> {
  try {
    const engine = await place.open();
    const workload = new Workload(place.prefix, definition.capabilities.append);
    await workload.run(engine);
    await engine.close();
    return { all: place.steps(), steps: place.steps(of) };
  } finally {
    await place.dispose();
  }
}

/** Records a fact if the engine also changes its directory without going through `ctx.fs`. */
export async function noteIoBypassingCtxFs({ definition, harness, note }: EngineTrial): Promise<void> {
  const { link, workshop } = harness;
  if (link !== undefined || workshop === undefined) return;
  const bypasses = await withScratch((dir) =>
    bypassesCtxFs(workshop, dir, async ({ start }) => {
      await new Workload('', definition.capabilities.append).run(await start());
    }),
  );
  if (bypasses)
    note({
      faultsPastCtxFs: 'not tried: some of its I/O does not go through ctx.fs, and fault steps cover only the rest',
    });
}

/** @returns whether the fault was triggered */
async function runWithFault(
  place: FaultEnvironment,
  appends: boolean,
  { nth, fault, crash }: { readonly nth: number; readonly fault: StepFault; readonly crash: boolean },
): Promise<boolean> {
  try {
    const hits = place.arm(nth, fault);
    const workload = new Workload(place.prefix, appends);
    const opened = await outcomeOf('open', place.open());
    const engine: StorageEngine | undefined = opened.came === 'done' ? opened.value : undefined;
    if (engine !== undefined) await workload.run(engine);
    // a fault during `close` can only be triggered if the engine is closed
    const abandon = crash && hits() > 0;
    if (engine !== undefined && !abandon) await outcomeOf('close', engine.close());
    place.heal();
    const again = await withTimeout('open', place.reopen(abandon));
    await workload.verify(again);
    await withTimeout('close', again.close());
    return hits() > 0;
  } finally {
    await place.dispose();
  }
}

function describe({ how, code = 'EIO' }: StepFault): string {
  return {
    error: `failed with ${code}`,
    short: `was cut short with ${code}`,
    forgotten: `failed with ${code} and lost the data it should have synced`,
    lost: `succeeded but returned ${code}`,
    held: 'was held',
    late: 'was answered late',
  }[how];
}
