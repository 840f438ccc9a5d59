import assert from 'node:assert/strict';
import { type Clock, isStorageError, type OpenEngineInstance, type StorageEngine, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import {
  type Check,
  durable,
  type EngineFactory,
  type EngineTrial,
  NO_RESTART,
  NotClaimed,
  NotTested,
  workshopOf,
} from '../check.ts';
import { withScratch } from '../faults/scratch.ts';
import { IO_FAILURE_CODES, isIoFailure, withTimeout } from '../faults-io/ledger.ts';
import { pause } from '../resources.ts';
import { LeapingClock } from '../time/leaping-clock.ts';
import { type SegmentSummaries, summarizeSegments, writeOneOfEach } from './one-of-each.ts';
import { runMaintenance } from './upkeep.ts';

const DAY_MS = 86_400_000;
/** Clock jumps in days: an hour, a weekend, a month and a year. Together they exceed any plausible expiry time. */
const CLOCK_JUMP_DAYS = [1 / 24, 2, 38, 360];
const TOTAL_DAYS = 400;
/** A restarted store may have a lot to read before it responds. */
const STORE_RESTART_TIMEOUT_MS = 60_000;

/** Checks that stored data survives the passing of time and a restart of the store. */
export const agingChecks: readonly Check[] = [
  {
    id: 'SHARD-302',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'keep acknowledged data however many days pass, and when the clock is set back',
    why: 'Data in transit often gets an expiry time, and a bug can leave it set after the upload completes. Tests finish before it fires; a day later the only copy of a segment is gone.',
    timeoutMs: 240_000,
    isLong: true,
    run: checkClockJumps,
  },
  {
    id: 'SHARD-303',
    level: 'MUST',
    area: 'durability',
    subject: 'engine',
    promise: 'keep acknowledged data when its backing store is restarted',
    why: 'A store that keeps everything in memory passes every test but this one. Someone else may have configured it that way, as a cache.',
    timeoutMs: 240_000,
    isLong: true,
    claimed: durable,
    run: checkStoreRestart,
  },
];

async function checkStoreRestart(trial: EngineTrial): Promise<void> {
  const { harness, note } = trial;
  const { restartService } = harness;
  if (restartService === undefined) {
    if (!hasExternalStore(trial)) throw new NotClaimed('it uses no service');
    note({ storeRestart: 'not shown: pass --restart-service with a command that restarts the store' });
    throw new NotTested(NO_RESTART);
  }
  const without = await summariesAfterAction(trial, systemClock, async () => {});
  const after = await summariesAfterAction(trial, systemClock, () => restartService());
  assert.deepEqual(after, without, 'segments after a restart of the store, compared with no restart');
  note({ storeRestart: 'shown' });
}

async function checkClockJumps(trial: EngineTrial): Promise<void> {
  const { restartServiceAhead } = trial.harness;
  const onlyEngineClockMoves = hasExternalStore(trial) && restartServiceAhead === undefined;
  const assertSame = (seen: SegmentSummaries, before: SegmentSummaries, when: string): void => {
    // a store that rejects requests because of clock skew has not lost data
    if (onlyEngineClockMoves && Object.values(seen).some((answer) => REFUSAL_CODES.has(answer)))
      throw new NotClaimed(CLOCK_SKEW_REASON);
    assert.deepEqual(seen, before, `segments ${when}, compared with before`);
  };
  // let the check's timeout timer be set on the real clock first
  await pause(0);
  const clock = new LeapingClock();
  try {
    const atOnce = await summariesAfterAction(trial, clock, (engine) => summarizeSegments(engine));
    const later = await summariesAfterAction(trial, clock, async (engine) => {
      const before = await summarizeSegments(engine);
      for (const days of CLOCK_JUMP_DAYS) {
        clock.leap(days * DAY_MS);
        await pause(10);
        await runMaintenance(engine);
      }
      assertSame(await summarizeSegments(engine), before, `${TOTAL_DAYS} days later`);
      await restartServiceAhead?.(TOTAL_DAYS);
    });
    assertSame(later, atOnce, `when it is opened ${TOTAL_DAYS} days later`);
    await restartServiceAhead?.(0);
    const back = await summariesAfterAction(trial, clock, async (engine) => {
      await summarizeSegments(engine);
      clock.setBack(2 * TOTAL_DAYS * DAY_MS);
    });
    assertSame(back, atOnce, `when it is opened with a clock that was set back by ${2 * TOTAL_DAYS} days`);
  } catch (error) {
    // an engine that keeps retrying requests rejected for clock skew has not lost data either
    if (!onlyEngineClockMoves || error instanceof assert.AssertionError) throw error;
    trial.note({ daysPassed: `not shown: ${CLOCK_SKEW_REASON}; ${DAYS_HINT}` });
    throw new NotTested(`${CLOCK_SKEW_REASON}: ${DAYS_HINT}`, { cause: error });
  } finally {
    clock.end();
  }
  trial.note({
    daysPassed: onlyEngineClockMoves ? `${TOTAL_DAYS} for the engine, none for its store: ${DAYS_HINT}` : TOTAL_DAYS,
  });
}

const CLOCK_SKEW_REASON = 'its store rejects an engine whose clock is ahead';
const DAYS_HINT = "use {days} in the --restart-service command to set the store's clock";
const TRANSIENT_CODES: ReadonlySet<string> = new Set(IO_FAILURE_CODES);
const REFUSAL_CODES: ReadonlySet<string> = new Set([...TRANSIENT_CODES, 'STORE_DENIED', 'STORE_MISCONFIGURED']);

/** Whether the engine's data is kept by a separate service with its own lifecycle and clock. */
function hasExternalStore({ harness, definition }: EngineTrial): boolean {
  return harness.link !== undefined || definition.capabilities.placement === 'cluster';
}

/**
 * Writes segments, runs `action`, then closes and reopens the engine. An engine that is not durable is not reopened.
 * @returns the summaries of its segments afterwards
 */
async function summariesAfterAction(
  trial: EngineTrial,
  clock: Clock,
  action: (engine: StorageEngine) => Promise<unknown>,
): Promise<SegmentSummaries> {
  const workshop = workshopOf(trial.harness);
  return await withScratch(async (dir) => {
    const place = { dir, meta: new MemoryMeta(), clock };
    let { instance } = await withTimeout('open', workshop.open(place));
    try {
      await writeOneOfEach(trial, instance.engine, 'kept');
      await action(instance.engine);
      if (durable(trial.definition.capabilities, trial.harness)) {
        // close may fail, since the store may have been restarted
        await withTimeout('close', instance.close()).catch(() => {});
        instance = await openWhenAvailable(() => workshop.open(place));
      }
      return await summariesWhenAvailable(instance.engine);
    } catch (error) {
      if (isStorageError(error)) return { opened: error.code };
      throw error;
    } finally {
      await withTimeout('close', instance.close()).catch(() => {});
    }
  });
}

/** Retries until the store responds, since an engine may open before that. */
async function summariesWhenAvailable(engine: StorageEngine): Promise<SegmentSummaries> {
  const until = systemClock.monotonic() + STORE_RESTART_TIMEOUT_MS;
  for (;;) {
    const answers = await summarizeSegments(engine, 2);
    const waits = Object.values(answers).some(
      (answer) => TRANSIENT_CODES.has(answer) || answer.endsWith('has not settled'),
    );
    if (!waits || systemClock.monotonic() > until) return answers;
    await pause(250);
  }
}

async function openWhenAvailable(open: () => ReturnType<EngineFactory['open']>): Promise<OpenEngineInstance> {
  const until = systemClock.monotonic() + STORE_RESTART_TIMEOUT_MS;
  for (;;)
    try {
      return (await withTimeout('open', open())).instance;
    } catch (error) {
      if (!isIoFailure(error) || systemClock.monotonic() > until) throw error;
      await pause(250);
    }
}
