import { describeError, isStorageError, RobustError } from '@robustmq/core';
import { type Facts, FailedWithSeed, isInconclusive } from '../check.ts';
import { allChecks, checksOf } from '../promises.ts';
import { commandFor, rerunCommand } from '../run-again.ts';
import { type Summary, summarize } from './evidence.ts';
import { relevantFrames } from './frames.ts';
import type { Proof } from './prove.ts';

/** A failed check, with the details needed to find the faulty line. */
export interface Failure {
  readonly id: string;
  readonly stage: string;
  readonly level: 'MUST' | 'SHOULD';
  readonly promise: string;
  readonly why: string;
  readonly seen: string;
  /** The engine's stack frames for the error, or the suite's if it has none. */
  readonly at: readonly string[];
  /** The command that reruns only this check. */
  readonly run: string;
  /** The check timed out or found the service down, so the promise is neither proven nor broken. */
  readonly isInconclusive?: boolean;
}

/** The overall result of a run. */
export interface Verdict extends Partial<Summary> {
  readonly passed: readonly string[];
  readonly failures: readonly Failure[];
  /** Every check that ran without a result, including those in `notTested`. */
  readonly notClaimed: readonly string[];
  /** Checks that this run did not include. If there are any, the run is partial and proves nothing. */
  readonly leftOut: readonly string[];
  /** No MUST failed and at least one check passed. `false` if the engine claims none of the selected checks. */
  readonly allMustPassed: boolean;
  /** The coverage figures, formatted as text. */
  readonly facts: readonly (readonly [what: string, count: string])[];
  readonly durability: { readonly claimed: string; readonly shown: string };
}

export function judge(proof: Proof): Verdict & Summary {
  const failures = proof.cards.flatMap(({ stage, failed }) =>
    failed.map(({ id, error }) => failureOf(proof, stage, id, error)),
  );
  const failed = new Set(failures.map(({ id }) => id));
  const passed = unique(proof.cards.flatMap((card) => card.passed)).filter((id) => !failed.has(id));
  const notClaimed = unique(proof.cards.flatMap((card) => card.notClaimed)).filter(
    (id) => !failed.has(id) && !passed.includes(id),
  );
  const summary = summarize(proof, passed, [...failed]);
  const hasMustFailed = failures.some(({ level }) => level === 'MUST');
  return {
    passed,
    failures,
    notClaimed,
    leftOut: checksOf(proof.subject.definition)
      .map(({ id }) => id)
      .filter((id) => ![...failed, ...passed, ...notClaimed].includes(id)),
    allMustPassed: passed.length > 0 && !hasMustFailed,
    facts: Object.entries(proof.facts).map(
      ([name, count]) => [inWords(name), `${countInWords(count)}${exhaustiveRunHint(name, count)}`] as const,
    ),
    durability: {
      claimed: proof.subject.definition.capabilities.durability,
      shown: describeDurabilityShown(proof, failures),
    },
    ...summary,
    isDurabilityProven: summary.isDurabilityProven && !hasMustFailed,
  };
}

/** A SHOULD does not decide the outcome. Nothing runs if the engine claims none of the selected checks. */
export function outcomeOf({ passed, failures }: Verdict): 'passed' | 'failed' | 'could not tell' | 'nothing ran' {
  if (passed.length + failures.length === 0) return 'nothing ran';
  const musts = failures.filter(({ level }) => level === 'MUST');
  if (musts.length === 0) return 'passed';
  return musts.every((failure) => failure.isInconclusive) ? 'could not tell' : 'failed';
}

/** Separates the checks that showed a broken promise from those that could not tell. */
export function splitFailures(failures: readonly Failure[]): [failed: Failure[], inconclusive: Failure[]] {
  return [failures.filter((each) => !each.isInconclusive), failures.filter((each) => each.isInconclusive)];
}

/** The checks that do not apply to the engine. */
export function inapplicable({ notClaimed, notTested = [] }: Verdict): string[] {
  return notClaimed.filter((id) => !notTested.some(({ ids }) => ids.includes(id)));
}

function failureOf(proof: Proof, stage: string, id: string, error: Error): Failure {
  const promise = allChecks.find((each) => each.id === id);
  const cause = error.cause instanceof Error ? error.cause : error;
  return {
    id,
    stage: promise?.isOfStore ? 'store' : stage,
    level: promise?.level ?? 'MUST',
    promise: promise?.promise ?? '',
    why: promise?.why ?? '',
    seen: messagesOf(cause),
    at: relevantFrames(cause, proof.subject.url),
    run: rerunCommandOf(proof, id, error),
    isInconclusive: isInconclusive(error),
  };
}

function rerunCommandOf({ subject, seed, timeoutMs }: Proof, id: string, error: Error): string {
  const command = commandFor({
    module: subject.module,
    config: subject.configFile,
    service: subject.service?.address,
    restartService: subject.restartService,
  });
  return rerunCommand(command, {
    id,
    // a check that generates its own seeds reports the one that failed
    seed: error instanceof FailedWithSeed ? error.seed : seed,
    timeoutMs,
    effort: Number(process.env.ROBUST_CONFORMANCE_EFFORT ?? 1),
  });
}

/** The messages of the error and its causes. */
function messagesOf(error: Error): string {
  const seen: string[] = [];
  for (let at: unknown = error; at instanceof Error && seen.length < 5; at = at.cause) {
    const text = messageOf(at);
    if (!seen.some((before) => before.includes(text))) seen.push(text);
  }
  return seen.join('\n  because ');
}

/** The message, plus the details that a RobustError carries. */
export function messageOf(error: Error): string {
  if (!(error instanceof RobustError)) return error.message;
  return `${describeError(error)}${isStorageError(error) ? ` [outcome ${error.outcome}]` : ''}`;
}

function describeDurabilityShown(proof: Proof, failures: readonly Failure[]): string {
  const { durability } = proof.subject.definition.capabilities;
  if (durability === 'none') return 'n/a: it promises no durability';
  const durable = allChecks.filter(({ area }) => DURABILITY_AREAS.has(area)).map(({ id }) => id);
  const broken = unique(failures.map(({ id }) => id).filter((id) => durable.includes(id)));
  if (broken.length > 0)
    return `NOT shown: ${broken.join(', ')} ${failures.every((each) => each.isInconclusive) ? 'could not tell' : 'failed'}`;
  const { crashPoints, kills, storeKills, tracedWrites } = proof.facts;
  const rounds = typeof kills === 'object' ? kills.rounds : storeKills;
  const ran = proof.cards.flatMap(({ passed }) => passed).filter((id) => durable.includes(id)).length;
  if (ran === 0) return 'not tested in this run';
  const ways = [
    typeof crashPoints === 'object' ? `cut off at ${countInWords(crashPoints)} steps` : undefined,
    rounds === undefined ? undefined : `killed with -9 in ${rounds} rounds`,
    tracedWrites === undefined ? undefined : `syncs traced for ${tracedWrites} writes`,
  ].filter((way) => way !== undefined);
  if (ways.length === 0) return 'by abandoned instances alone: no power cuts and no kills';
  // the kernel keeps what a killed process has written
  const isSyncUnproven = durability === 'fsync' && typeof crashPoints !== 'object' && tracedWrites === undefined;
  return `${ways.join(', ')}${isSyncUnproven ? '; no power cuts, so a missing sync would not be seen' : ''}`;
}

/** Areas whose checks show that acknowledged data survives. */
const DURABILITY_AREAS: ReadonlySet<string> = new Set(['durability', 'recovery', 'faults', 'process', 'model']);

/** Converts a fact's camelCase name to words. */
export function inWords(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

/** Formats a count as `tried of total`, followed by any other numbers with their names. */
export function countInWords(count: Facts[keyof Facts] | unknown): string {
  if (typeof count !== 'object' || count === null) return String(count);
  const { tried, of, ...more } = count as Readonly<Record<string, unknown>>; // the members are named numbers; see Facts
  const first = of === undefined ? [] : [`${tried} of ${of}`];
  return [...first, ...Object.entries(more).map(([name, value]) => `${value} ${inWords(name)}`)].join(', ');
}

/** Facts whose cases are sampled by seed for as long as time allows, and the check that records each. */
const SAMPLED_FACTS: Readonly<Record<string, string>> = {
  tornTails: 'SHARD-220',
  bitFlips: 'SHARD-222',
  bitFlipsOpen: 'SHARD-223',
  failedReads: 'SHARD-287',
  errorReplies: 'SHARD-313',
  lateRequests: 'SHARD-296',
  cutsAfterKills: 'SHARD-297',
};

/** A hint on how to run the cases that there was no time for. */
function exhaustiveRunHint(name: string, count: unknown): string {
  const id = SAMPLED_FACTS[name];
  if (id === undefined || typeof count !== 'object' || count === null) return '';
  // sampled facts have this shape; see Facts
  const { tried, of } = count as { readonly tried: number; readonly of: number };
  return tried < of ? ` (all of them: ROBUST_CONFORMANCE_EFFORT=1000 and --only ${id})` : '';
}

function unique(ids: readonly string[]): string[] {
  return [...new Set(ids)];
}
