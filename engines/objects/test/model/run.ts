// Runs seeds of the model: `npm test -- s3-model --seeds 10000`.
//   --seeds N      number of seeds; 1000 by default
//   --seed N       first seed; ROBUSTMQ_SEED or 1 by default
//   --kind KIND    objects (S3) by default, or files (HDFS)
//   --seconds N    time limit; prints how many seeds ran
import { parseArgs } from 'node:util';
import { seed as defaultSeed } from '../../../../test/support/seeds.ts';
import { openObjects } from '../../src/open.ts';
import { runModel } from './model.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1000' },
    seed: { type: 'string', default: String(defaultSeed) },
    kind: { type: 'string', default: 'objects' },
    seconds: { type: 'string', default: '36000' },
  },
});
// an unhandled rejection is a failure too
process.on('unhandledRejection', (reason) => {
  console.error('unhandled promise rejection:', reason);
  process.exitCode = 1;
});
const kind = values.kind === 'files' ? 'files' : 'objects';
const keepAlive = setInterval(() => {}, 60_000);
const first = Number(values.seed);
const until = performance.now() + Number(values.seconds) * 1000;
let [ran, failed, acknowledged] = [0, 0, 0];
for (let seed = first; seed < first + Number(values.seeds) && performance.now() < until; seed++) {
  ran++;
  try {
    acknowledged += (await runModel(seed, openObjects, kind)).acknowledged;
  } catch (error) {
    failed++;
    console.error(`seed ${seed}: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`);
    if (error instanceof Error && error.cause !== undefined) console.error('caused by', error.cause);
  }
}
clearInterval(keepAlive);
console.log(
  `${kind}: ${ran} seeds from ${first}: ${acknowledged} acknowledged appends, ${failed} seeds with a violation`,
);
if (failed > 0) process.exitCode = 1;
