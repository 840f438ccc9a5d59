import { ratesRows, summaryOf, testedRows } from './card.ts';
import type { Proof } from './prove.ts';
import { inapplicable, outcomeOf, splitFailures, type Verdict } from './verdict.ts';

/** A badge and a table, for a README or the summary of a CI run. */
export function formatMarkdown(proof: Proof, verdict: Verdict): string {
  const { definition } = proof.subject;
  const [failed] = splitFailures(verdict.failures);
  const { leftOut } = verdict;
  const notClaimed = inapplicable(verdict);
  const { counted, color } = badgeOf(verdict);
  const label = `RobustMQ conformance ${proof.contract}`;
  const badge = `![${label}: ${counted}](https://img.shields.io/badge/${[label, counted, color].map(badgeText).join('-')})`;
  const rows: (readonly [string, string])[] = [
    ['engine', `${definition.name} ${definition.version}`],
    ...testedRows(proof),
    ['passed', String(verdict.passed.length)],
    ['failed', failed.length === 0 ? '0' : failed.map(({ id, promise }) => `${id} ${promise}`).join('<br>')],
    ['not claimed', notClaimed.length === 0 ? '0' : `${notClaimed.length}: ${notClaimed.join(', ')}`],
    ...(leftOut.length === 0
      ? []
      : [['left out', `${leftOut.length}: this was a partial run, so the engine as a whole is not proven`] as const]),
    ['durability claimed', verdict.durability.claimed],
    ['durability shown', verdict.durability.shown],
    ...verdict.facts,
    ...(proof.rates === undefined ? [] : ratesRows(proof.rates)),
    ['contract', `${proof.contract} (suite ${proof.suite}, seed ${proof.seed})`],
  ];
  const table = rows.map(([name, value]) => `| ${name} | ${value.replaceAll('|', '\\|').replaceAll('\n', ' ')} |`);
  const summary = summaryOf(verdict).flatMap(([title, lines]) => [
    `**${title}**`,
    '',
    ...lines.map((line) => `- ${line}`),
    '',
  ]);
  return [badge, '', '| | |', '| --- | --- |', ...table, '', ...summary].join('\n');
}

/** Only a run of the whole suite that proves the declared durability gets a green badge. */
function badgeOf(verdict: Verdict): { readonly counted: string; readonly color: string } {
  const { passed, failures, leftOut } = verdict;
  const outcome = outcomeOf(verdict);
  const [{ length: failed }] = splitFailures(failures);
  if (outcome === 'nothing ran' || outcome === 'could not tell') return { counted: outcome, color: 'lightgrey' };
  if (failed > 0) return { counted: `${failed} failed`, color: outcome === 'failed' ? 'red' : 'yellow' };
  if (failures.length > 0) return { counted: `${failures.length} could not tell`, color: 'yellow' };
  if (leftOut.length === 0 && verdict.isDurabilityProven === false)
    return { counted: `${passed.length} passed, durability not proven`, color: 'yellow' };
  if (leftOut.length === 0) return { counted: `${passed.length} passed`, color: 'brightgreen' };
  return { counted: `partial, ${passed.length} passed, ${leftOut.length} left out`, color: 'lightgrey' };
}

function badgeText(text: string): string {
  return encodeURIComponent(text.replaceAll('-', '--').replaceAll('_', '__'));
}
