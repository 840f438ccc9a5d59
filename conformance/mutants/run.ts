import { checks } from '../src/promises.ts';
import { runScorecard } from '../src/scorecard.ts';
import type { FoundMutant } from './all.ts';
import { stageOf } from './mutant.ts';

/**
 * Which checks to run. `meant`: only the check meant to catch the mutant. `quick`: that one and all short checks.
 * `whole`: all but the randomized checks, which may find any bug. `search`: the randomized checks too.
 */
export type Scope = 'meant' | 'quick' | 'whole' | 'search';

export interface Verdict {
  readonly file: string;
  readonly caught: boolean;
  /** The failure message of the `caughtBy` check. */
  readonly message: string;
  /** Checks that failed although the mutant does not list them. */
  readonly surprises: readonly string[];
  /** Checks that the mutant lists as failing, but that passed or did not run. */
  readonly missed: readonly string[];
  /** Randomized checks that found the bug. They are not required to find it, and finding it is not an error. */
  readonly found: readonly string[];
  readonly passed: number;
  readonly seconds: number;
}

/**
 * Checks whose results depend on timing and the seed: random commands, killed processes, and power cuts around
 * checkpoints.
 */
const RANDOM_SEARCH_CHECKS: ReadonlySet<string> = new Set(
  checks.filter(({ id, area }) => area === 'model' || area === 'process' || id === 'SHARD-304').map(({ id }) => id),
);
/**
 * Checks on large segments. Other checks find most bugs with small segments, so a scale check runs only for a mutant
 * that it is meant to catch.
 */
const SCALE_CHECKS: ReadonlySet<string> = new Set(checks.filter(({ area }) => area === 'scale').map(({ id }) => id));
/** The timeouts are short, so that a hanging mutant fails quickly. */
const TIMEOUT_MS = { meant: 3000, else: 15_000 } as const;

export async function runMutant(mutant: FoundMutant, scope: Scope, seed = 1): Promise<Verdict> {
  const { caughtBy, alsoFails, mayFail = [] } = mutant;
  const declared = new Set([caughtBy, ...alsoFails]);
  const only = checks
    .filter((check) => {
      const { id } = check;
      if (scope === 'meant') return id === caughtBy;
      if (id === caughtBy) return true;
      if (SCALE_CHECKS.has(id)) return false;
      return scope === 'search' || (!RANDOM_SEARCH_CHECKS.has(id) && (scope === 'whole' || !check.isLong));
    })
    .map(({ id }) => id);
  const card = await runScorecard(mutant.definition, stageOf(mutant, mutant.module), {
    only,
    seed,
    timeoutMs: scope === 'meant' ? TIMEOUT_MS.meant : TIMEOUT_MS.else,
  });
  const failed = card.failed.map(({ id }) => id);
  return {
    file: mutant.file,
    caught: failed.includes(caughtBy),
    message: card.failed.find(({ id }) => id === caughtBy)?.error.message ?? '',
    surprises: failed.filter((id) => !declared.has(id) && !mayFail.includes(id) && !RANDOM_SEARCH_CHECKS.has(id)),
    missed: only.filter((id) => declared.has(id) && !failed.includes(id)),
    found: failed.filter((id) => !declared.has(id) && RANDOM_SEARCH_CHECKS.has(id)),
    passed: card.passed.length,
    seconds: card.seconds,
  };
}
