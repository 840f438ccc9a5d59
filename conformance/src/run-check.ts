import type { EngineDefinition } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import {
  type Check,
  type EngineHarness,
  type Facts,
  FailedWithSeed,
  type Log,
  NotClaimed,
  NotTested,
  type ShardHarness,
} from './check.ts';
import { DEFAULT_TIMEOUT_MS, deadlines, withDeadline } from './deadline.ts';
import { gotNoAnswer, type ServiceWatch } from './inconclusive.ts';
import { IngestedLog } from './ingested-log.ts';
import { commandFor, rerunCommand } from './run-again.ts';
import { SegmentLog } from './segment-log.ts';
import { shardLog } from './shard-log.ts';

/** What a check runs on: an engine alone, or a shard on top of it. */
export type Stage =
  | {
      readonly kind: 'engine';
      readonly open: () => Promise<EngineHarness>;
      /** @internal Replaces `open` in the checks of a store. */
      readonly openWithoutEngine?: (() => Promise<EngineHarness>) | undefined;
    }
  | { readonly kind: 'shard'; readonly open: () => Promise<ShardHarness> };

export interface RunOptions {
  readonly seed?: number;
  /**
   * A check that takes longer ends with "could not tell", unless it declares a longer timeout. Above the default of
   * 20 s, the limits of single calls grow in proportion.
   */
  readonly timeoutMs?: number;
  /** Multiplier for how long randomized checks run. Defaults to `ROBUST_CONFORMANCE_EFFORT`, or 1. */
  readonly effort?: number;
  /**
   * The rerun command that a failure prints, without the check and the seed: `robust-conformance` and its
   * arguments.
   */
  readonly command?: string;
  /** @internal If this service is down after a check has failed, the failure is not the engine's. */
  readonly serviceWatch?: ServiceWatch | undefined;
  onFacts?(facts: Facts): void;
  /** Called if the check applies but could not be tested, with the reason and what would test it. */
  onNotTested?(reason: string): void;
}

/** True when the check belongs on this stage. */
export function belongsOn(check: Check, kind: Stage['kind']): boolean {
  return check.subject === 'log' || check.subject === kind;
}

/**
 * Whether the check applies to an engine with these capabilities. Shard checks do not apply to an engine that only
 * ingests whole segments.
 */
export function isClaimed(
  check: Check,
  { capabilities }: Pick<EngineDefinition, 'capabilities'>,
  kind: Stage['kind'],
  harness: { readonly canCrash: boolean },
): boolean {
  if (kind === 'shard' && !capabilities.append) return false;
  return check.claimed?.(capabilities, harness) ?? true;
}

/** Runs one check on a fresh harness. @returns false if the check does not apply, or could not be tested */
export async function runCheck(
  check: Check,
  definition: EngineDefinition,
  stage: Stage,
  options: RunOptions = {},
): Promise<boolean> {
  // most claims depend only on the declared capabilities, so do not open a harness for an unclaimed check
  const claimed = (canCrash: boolean): boolean => isClaimed(check, definition, stage.kind, { canCrash });
  if (!claimed(true)) return false;
  // a driver that waits for its service would use up the time limit of every check
  const outage = await options.serviceWatch?.lastingOutage();
  if (outage !== undefined) throw await checkFailure(check, { ...options, serviceWatch: undefined }, outage);
  const timeoutMs = timeoutOf(check, options);
  deadlines.scale = Math.max(1, (options.timeoutMs ?? 0) / DEFAULT_TIMEOUT_MS);
  // opening, running and disposing each have the limit
  deadlines.announce?.(3 * timeoutMs);
  // the harness's timers do not keep the process alive, so it could otherwise exit in the middle of a check
  const alive = setInterval(() => {}, 60_000);
  // an unhandled rejection would end the process and lose the results of all other checks
  const unhandledRejections = new Map<Promise<unknown>, unknown>();
  const unhandled = (reason: unknown, promise: Promise<unknown>): void => void unhandledRejections.set(promise, reason);
  const handled = (promise: Promise<unknown>): void => void unhandledRejections.delete(promise);
  process.on('unhandledRejection', unhandled);
  process.on('rejectionHandled', handled);
  try {
    const opening = (check.isOfStore && stage.kind === 'engine' && stage.openWithoutEngine?.()) || stage.open();
    const harness = await withTimeout<EngineHarness | ShardHarness>(timeoutMs, opening, 'open').catch(
      async (error: unknown) => {
        throw await checkFailure(check, options, error);
      },
    );
    let runs = claimed(harness.canCrash);
    let failure: { readonly error: unknown } | undefined;
    try {
      if (runs) await withTimeout(timeoutMs, runOn(check, definition, stage.kind, harness, options));
    } catch (error) {
      if (error instanceof NotTested) options.onNotTested?.(error.message);
      if (error instanceof NotClaimed) runs = false;
      else failure = { error };
    }
    try {
      await withTimeout(timeoutMs, harness.dispose());
    } catch (error) {
      failure ??= { error };
    }
    // unhandled rejections are reported at the end of the tick
    await new Promise((resolve) => setImmediate(resolve));
    // if the check has already failed, they are treated as part of that failure
    for (const reason of unhandledRejections.values())
      failure ??= { error: new Error(`unhandled promise rejection: ${reason}`, { cause: reason }) };
    if (failure !== undefined) throw await checkFailure(check, options, failure.error);
    return runs;
  } finally {
    process.off('unhandledRejection', unhandled);
    process.off('rejectionHandled', handled);
    clearInterval(alive);
    deadlines.announce?.(null);
  }
}

async function runOn(
  check: Check,
  definition: EngineDefinition,
  kind: Stage['kind'],
  harness: EngineHarness | ShardHarness,
  options: RunOptions,
): Promise<void> {
  const { seed = 1, onFacts = () => {} } = options;
  const effort = effortOf(options);
  const random = new SeededRandom(seed);
  if (check.subject === 'log') {
    await check.run({ definition, log: await logOver(harness, definition), random });
  } else if (check.subject === 'engine' && 'engine' in harness) {
    const store = check.isOfStore ? undefined : harness.engine.store;
    if (store !== undefined) onFacts({ store });
    const trial = { definition, harness, random, seed, effort, note: onFacts };
    await check.run(
      Object.defineProperty(trial, 'engine', { get: () => harness.engine }) as typeof trial & EngineHarness,
    ); // the property was just defined
  } else if (check.subject === 'shard' && 'shard' in harness) {
    const trial = { definition, harness, random, seed, effort, note: onFacts };
    // the property was just defined
    await check.run(Object.defineProperty(trial, 'shard', { get: () => harness.shard }) as typeof trial & ShardHarness);
  } else throw new Error(`${check.id} does not apply to the ${kind} stage`);
}

async function logOver(harness: EngineHarness | ShardHarness, { capabilities }: EngineDefinition): Promise<Log> {
  if (!('engine' in harness)) return shardLog(harness);
  return capabilities.append ? await SegmentLog.open(harness) : new IngestedLog(harness);
}

/** The time that one check may take, which grows with the effort. */
export function timeoutOf(check: Check, options: RunOptions): number {
  return (
    Math.max(1, effortOf(options)) * (Math.max(check.timeoutMs ?? 0, options.timeoutMs ?? 0) || DEFAULT_TIMEOUT_MS)
  );
}

function effortOf({ effort = Number(process.env.ROBUST_CONFORMANCE_EFFORT ?? 1) }: RunOptions): number {
  return effort > 0 ? effort : 1;
}

function withTimeout<T>(ms: number, work: Promise<T>, what = 'it'): Promise<T> {
  return withDeadline(work, ms, () => `${what} did not end within ${ms} ms`, 1);
}

/** Builds the failure message: the promise, its reason, what happened instead, and how to rerun only this check. */
async function checkFailure(check: Check, options: RunOptions, thrown: unknown): Promise<Error> {
  const { id, level, promise, why } = check;
  const { command = commandFor({}), serviceWatch } = options;
  const seed = thrown instanceof FailedWithSeed ? thrown.seed : (options.seed ?? 1);
  const error = (await serviceWatch?.outage(thrown)) ?? thrown;
  const isInconclusive = gotNoAnswer(error);
  const seen = error instanceof Error ? error.message : String(error);
  const lines = [
    `${id} ${level} ${promise}: ${isInconclusive ? 'could not tell: ' : ''}${seen} (seed ${seed})`,
    `  why: ${why}`,
    `  run just this: ${rerunCommand(command, { id, seed, effort: effortOf(options) })}`,
  ];
  return new FailedWithSeed(lines.join('\n'), seed, { cause: error }, isInconclusive);
}
