import type { Facts, Proof } from '@robustmq/conformance';
import { countInWords, inWords } from '../../conformance/src/cli/verdict.ts';

/**
 * Engines that do all I/O through `ctx.fs`. If one stopped doing so, the suite would report the fault checks as "not
 * claimed" and pass.
 */
const FAULT_INJECTED_ENGINES: ReadonlySet<string> = new Set(['local-file', 'template']);

/** The scorecard fact that each of these checks records when it runs. */
const COUNTED_BY: readonly (readonly [fact: keyof Facts, ids: readonly string[]])[] = [
  ['crashPoints', ['SHARD-200']],
  ['faultSteps', ['SHARD-210']],
  ['tornTails', ['SHARD-220']],
  ['tornSectors', ['SHARD-221']],
  ['bitFlips', ['SHARD-222']],
  ['bitFlipsOpen', ['SHARD-223']],
  ['failedReads', ['SHARD-287']],
];
/** Facts for which the suite must try every case. For the other facts, it tries as many cases as time allows. */
const EXHAUSTIVE_FACTS: ReadonlySet<string> = new Set<keyof Facts>(['crashPoints']);

/** The size at which 32-bit byte offsets overflow. */
const LARGE_MIB = 4096;

/**
 * @returns one line per problem, if an engine that must support fault injection ran a fault check without exercising
 * its faults
 */
export function findUnexercisedFaults(name: string, { cards, facts }: Pick<Proof, 'cards' | 'facts'>): string[] {
  if (!FAULT_INJECTED_ENGINES.has(name)) return [];
  // Failed checks are left out, because they are already reported.
  const asked = new Set(cards.flatMap(({ passed, notClaimed }) => [...passed, ...notClaimed]));
  const problems: string[] = [];
  for (const [fact, ids] of COUNTED_BY) {
    if (!ids.some((id) => asked.has(id))) continue;
    const count = facts[fact];
    const what = inWords(fact);
    const countText = count === undefined ? 'none' : countInWords(count);
    if (typeof count !== 'object' || !('tried' in count) || count.tried === 0)
      problems.push(`${name} exercised no ${what} (${countText}): some of its I/O bypasses ctx.fs`);
    else if (EXHAUSTIVE_FACTS.has(fact) && count.tried < count.of)
      problems.push(
        `${name} exercised only some ${what} (${countText}): opening the engine has become too slow to try them all`,
      );
  }
  const { mebibytes = 0 } = facts.largestSegment ?? {};
  if (asked.has('SHARD-299') && mebibytes < LARGE_MIB)
    problems.push(
      `${name} shows no segment above ${LARGE_MIB} MiB (${mebibytes}): zeros take room in its files, or much time`,
    );
  if (facts.faultsPastCtxFs !== undefined) problems.push(`some of the I/O of ${name} bypasses ctx.fs`);
  return problems;
}
