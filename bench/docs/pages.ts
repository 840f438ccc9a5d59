import { fillSections, type Page } from '../../tools/docs/generated-page.ts';
import { readResults } from '../peers/figures/results.ts';
import { catalogSections } from './catalog.ts';
import { chartOf } from './chart.ts';
import { figureSections } from './figures.ts';
import { headlineTable } from './headline.ts';

/** The pages with sections that derive from the benchmarks. A test checks that they are current. */
export function benchmarkPages(): readonly Page[] {
  const results = readResults();
  return [
    {
      path: 'docs/reference/benchmarks.md',
      text: fillSections('docs/reference/benchmarks.md', figureSections(results)),
    },
    { path: 'README.md', text: fillSections('README.md', { figures: headlineTable(results) }) },
    { path: 'docs/reference/peers.svg', text: chartOf(results) },
    { path: 'bench/README.md', text: fillSections('bench/README.md', catalogSections()) },
  ];
}
