import { type EngineDefinition, systemClock } from '@robustmq/core';
import type { Facts } from './check.ts';
import { checksOf, currentIds } from './promises.ts';
import { belongsOn, type RunOptions, runCheck, type Stage } from './run-check.ts';

export interface Scorecard {
  readonly stage: Stage['kind'];
  readonly passed: readonly string[];
  readonly failed: readonly { readonly id: string; readonly error: Error }[];
  /** Every check without a result, including those in `notTested`. */
  readonly notClaimed: readonly string[];
  /** Checks that apply but could not be tested, with the reason and what would test them. */
  readonly notTested?: readonly { readonly id: string; readonly reason: string }[];
  readonly seconds: number;
  readonly facts: Facts;
}

export interface ScorecardOptions extends RunOptions {
  /** Ids to run; all by default. */
  readonly only?: readonly string[];
  onStart?(id: string): void;
  onResult?(id: string, result: 'passed' | 'failed' | 'not claimed', error?: Error): void;
}

/** Runs the checks one after the other without a test runner. */
export async function runScorecard(
  definition: EngineDefinition,
  stage: Stage,
  options: ScorecardOptions = {},
): Promise<Scorecard> {
  const passed: string[] = [];
  const failed: { id: string; error: Error }[] = [];
  const notClaimed: string[] = [];
  const notTested: { id: string; reason: string }[] = [];
  const from = systemClock.monotonic();
  const only = options.only === undefined ? undefined : currentIds(options.only);
  let facts: Facts = {};
  const onFacts = (more: Facts): void => {
    facts = mergeFacts(facts, more);
  };
  for (const check of checksOf(definition)) {
    if (!belongsOn(check, stage.kind) || only?.includes(check.id) === false) continue;
    const onNotTested = (reason: string): void => {
      notTested.push({ id: check.id, reason });
      options.onNotTested?.(reason);
    };
    options.onStart?.(check.id);
    try {
      const ran = await runCheck(check, definition, stage, { ...options, onFacts, onNotTested });
      (ran ? passed : notClaimed).push(check.id);
      options.onResult?.(check.id, ran ? 'passed' : 'not claimed');
    } catch (thrown) {
      const error = thrown instanceof Error ? thrown : new Error(String(thrown));
      failed.push({ id: check.id, error });
      options.onResult?.(check.id, 'failed', error);
    }
  }
  return {
    stage: stage.kind,
    passed,
    failed,
    notClaimed,
    notTested,
    facts,
    seconds: (systemClock.monotonic() - from) / 1000,
  };
}

/**
 * Formats one row for an engine from the scorecards of its stages: `memory passed 93 (engine 72, shard 21) failed 0 not
 * claimed 16 0.8 s`.
 * @param seconds the elapsed time, if the checks ran in parallel
 */
export function formatScorecard(
  name: string,
  cards: readonly Scorecard[],
  seconds: number = cards.reduce((sum, card) => sum + card.seconds, 0),
): string {
  const count = (of: 'passed' | 'failed' | 'notClaimed'): number =>
    cards.reduce((sum, card) => sum + card[of].length, 0);
  const failed = cards.flatMap((card) => card.failed.map(({ id }) => `${card.stage} ${id}`));
  const notTested = cards.flatMap((card) => card.notTested ?? []).length;
  return [
    name.padEnd(12),
    `passed ${count('passed')} (${cards.map(({ stage, passed }) => `${stage} ${passed.length}`).join(', ')})`,
    `failed ${failed.length}${failed.length === 0 ? '' : ` (${failed.join(', ')})`}`,
    `not claimed ${count('notClaimed') - notTested}`,
    ...(notTested === 0 ? [] : [`not tested ${notTested}`]),
    `${seconds.toFixed(1)} s`,
  ].join('   ');
}

/** Merges the facts of one more check into those recorded so far. */
export function mergeFacts(facts: Facts, more: Facts): Facts {
  const { largestSegment } = facts;
  return {
    ...facts,
    ...more,
    ...sumFaultSteps(facts.faultSteps, more.faultSteps),
    ...(largestSegment === undefined ? {} : { largestSegment: { ...largestSegment, ...more.largestSegment } }),
  };
}

/** Several checks count fault steps, each for its own kind of fault, so the counts are summed. */
function sumFaultSteps(soFar: Facts['faultSteps'], more: Facts['faultSteps']): Pick<Facts, 'faultSteps'> {
  if (soFar === undefined || soFar === 'n/a' || more === undefined || more === 'n/a')
    return more === undefined ? {} : { faultSteps: more };
  return { faultSteps: { tried: soFar.tried + more.tried, of: soFar.of + more.of } };
}
