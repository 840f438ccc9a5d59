/**
 * `npm run bench -- figures kafka|cluster|mqtt|amqp|rocketmq [--only NAMES --warm-up SECONDS --save FILE]`: measures a
 * group of the published comparisons, and saves each workload in results.json, for `npm run docs`. Further flags go to
 * the group's benchmark, `node` or `cluster`.
 */
import { selectByName } from '../../support/select.ts';
import { GROUPS } from './groups.ts';
import { RESULTS_FILE } from './results.ts';

const [[, { command, workloads }]] = selectByName(GROUPS, process.argv[2] ?? '');
const [file, ...flags] = command;
process.argv.splice(2, 1, ...flags, '--only', Object.keys(workloads).join(), '--save', RESULTS_FILE);
await import(`../../${file}`);
