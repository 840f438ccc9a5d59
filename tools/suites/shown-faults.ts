import type { Facts, Proof } from '@robustmq/conformance';
import { countInWords, inWords } from '../../conformance/src/cli/verdict.ts';

/**
 * Engines that do all I/O through `ctx.fs`. If one stopped doing so, the suite would report the fault checks as "not
 * claimed" and pass.
 */
const SHOWN: ReadonlySet<string> = new Set(['local-file', 'template']);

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
/** Facts whose cases must all be tried. For the others, the suite tries as many as time allows. */
const WHOLE: ReadonlySet<string> = new Set<keyof Facts>(['crashPoints']);

/** The size at which 32-bit byte offsets overflow. */
const LARGE_MIB = 4096;

/**
 * @returns one line per problem, if an engine that must support fault injection ran a fault check without exercising
 * its faults
 */
export function unshownFaults(name: string, { cards, facts }: Pick<Proof, 'cards' | 'facts'>): string[] {
  if (!SHOWN.has(name)) return [];
  // a failed check is already reported
  const asked = new Set(cards.flatMap(({ passed, notClaimed }) => [...passed, ...notClaimed]));
  const wrong: string[] = [];
  for (const [fact, ids] of COUNTED_BY) {
    if (!ids.some((id) => asked.has(id))) continue;
    const count = facts[fact];
    const what = inWords(fact);
    const told = count === undefined ? 'none' : countInWords(count);
    if (typeof count !== 'object' || !('tried' in count) || count.tried === 0)
      wrong.push(`${name} shows no ${what} (${told}): its I/O does not all go through ctx.fs any more`);
    else if (WHOLE.has(fact) && count.tried < count.of)
      wrong.push(`${name} shows ${what} ${told} only: opening it has become too slow to try them all`);
  }
  const { mebibytes = 0 } = facts.largestSegment ?? {};
  if (asked.has('SHARD-299') && mebibytes < LARGE_MIB)
    wrong.push(
      `${name} shows no segment above ${LARGE_MIB} MiB (${mebibytes}): zeros take room in its files, or much time`,
    );
  if (facts.faultsPastCtxFs !== undefined) wrong.push(`${name} does a part of its I/O past ctx.fs`);
  return wrong;
}
