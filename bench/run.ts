/**
 * `npm run bench -- NAME [flags]`: installs a benchmark's prerequisites and runs it. Without a name, lists the
 * benchmarks.
 */
import { install } from '../tools/install/install.ts';
import { BENCHMARKS } from './catalog.ts';

const [name = ''] = process.argv.splice(2, 1);
const benchmark = BENCHMARKS[name];
if (benchmark === undefined) {
  const lines = Object.entries(BENCHMARKS).map(([each, { what }]) => `  ${each.padEnd(16)}${what}`);
  console.error(`npm run bench -- NAME [flags]\n\n${lines.join('\n')}`);
  process.exit(2);
}
install(...(benchmark.needs ?? []));
await import(`./${benchmark.file}`);
