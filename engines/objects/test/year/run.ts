/** `npm test -- year [--seed S --weeks 52 --no-snapshots]` prints the events, the weekly figures and the result. */
import { parseArgs } from 'node:util';
import { seed } from '../../../../test/support/seeds.ts';
import { simulate } from './simulation.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: String(seed) },
    weeks: { type: 'string', default: '52' },
    'no-snapshots': { type: 'boolean' },
  },
});
const { weeks: _, ...result } = await simulate(
  Number(values.seed),
  Number(values.weeks),
  console.log,
  !values['no-snapshots'],
);
console.log(result);
process.exitCode = result.violations.length > 0 ? 1 : 0;
