/** `npm test -- year [--seed S --weeks 52 --no-snapshots]` prints the events, the weekly figures and the result. */
import { createHash, subtle } from 'node:crypto';
import { parseArgs } from 'node:util';
import { seed } from '../../../../test/support/seeds.ts';
import { simulate } from './simulation.ts';

// snapshots hash large files in the thread pool, and virtual time would pass meanwhile, differently in each run
subtle.digest = async (algorithm, bytes) => new Uint8Array(createHash(algorithm).update(bytes).digest()).buffer;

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
