// The second part of `npm run docs`: writes the sections that derive from the benchmarks.
import { writePages } from '../../tools/docs/generated-page.ts';
import { benchmarkPages } from './pages.ts';

writePages(benchmarkPages());
