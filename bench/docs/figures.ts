/** Turns the saved results of `npm run bench -- figures` into the tables of the benchmarks page. */
import { GROUPS } from '../peers/figures/groups.ts';
import type { Results, SavedResult } from '../peers/figures/results.ts';
import { METHOD, ratiosOf, spreadOf, valuesOf, warmUpOf } from '../support/comparison.ts';

export interface Figure extends SavedResult {
  readonly unit: string;
}

/** The page's generated sections, by the names of their markers. */
export function figureSections(results: Results): Record<string, string> {
  const setups = Object.values(results).map(({ machine, java, commit, date }) => {
    const lasting = machine.replace(/, \d+ GiB free/, '').split('\n', 2);
    return `- ${[...lasting, java, `commit ${commit}`, date].filter(Boolean).join('; ')}\n`;
  });
  const tables = Object.keys(GROUPS).map((group) => [`${group} figures`, tableOf(figuresOf(results, group))]);
  return { machines: [...new Set(setups)].join(''), ...Object.fromEntries(tables) };
}

/** Throws for a result from a shortened run, so that a trial is never published. */
export function figuresOf(results: Results, group: string): Figure[] {
  return Object.entries(GROUPS[group].workloads).flatMap(([workload, units]) => {
    const result = results[workload];
    if (result === undefined) return [];
    if (result.method.seconds < METHOD.seconds || result.method.rounds < METHOD.rounds)
      throw new Error(`The saved run of ${workload} is too short to publish. Run: npm run bench -- figures ${group}`);
    return units.map((unit) => ({ ...result, unit }));
  });
}

function tableOf(figures: readonly Figure[]): string {
  if (figures.length === 0) return 'No results are recorded.\n';
  const peerNames = [...new Set(figures.flatMap(({ sides }) => sides.slice(1).map(({ name }) => name)))];
  const peerColumns = peerNames.flatMap((name) => [name, 'Ratio']);
  const head = ['Workload', 'Unit', 'RobustMQ', ...peerColumns, 'Warm-up'];
  const rows = figures.map(({ what, unit, sides }, at) => {
    const [ours, ...peers] = sides;
    return [
      what === figures[at - 1]?.what ? '' : what,
      unit,
      spreadOf(valuesOf(ours, unit)),
      ...peerNames.flatMap((name) => {
        const peer = peers.find((side) => side.name === name);
        return peer ? [spreadOf(valuesOf(peer, unit)), spreadOf(ratiosOf(ours, peer, unit), 2)] : ['', ''];
      }),
      sides.map(warmUpOf).join(', '),
    ];
  });
  const table = [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('');
  const { disk, what } = figures.find((figure) => figure.disk !== undefined) ?? {};
  if (disk === undefined) return table;
  const [median, p99] = [disk['ms p50'], disk['ms p99']].map((ms) => ms.toPrecision(2));
  return `${table}\nIn the run of "${what}", a synced write to the disk itself took ${median} ms (p50) and ${p99} ms (p99).\n`;
}
