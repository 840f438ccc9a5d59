/**
 * `npm run bench -- same-work [--only queues,rules] [--scale 1] [--profile]`: runs the same workloads on two nodes, of
 * which one holds ten times as much of something that they do not use. Reports the node's CPU time before and after
 * kill -9. Exits with 1 if a workload fails or takes more than twice as long. `--scale` multiplies both sizes, but not
 * the work.
 */
import { inTime } from '../../../test/support/wait.ts';
import { compareSizes, runSelected } from '../../support/two-sizes.ts';
import { CASES } from './cases.ts';

await runSelected(CASES, (name, one) =>
  compareSizes(name, {
    ...one,
    maxFactor: 2,
    options: (count, folder) => one.node?.(count, folder),
    async run(node, count) {
      await one.fill(node.ports, count);
      await node.idle();
      for (const phase of ['first', 'again', 'restarted']) {
        if (phase === 'restarted') await node.measureRestart('start', () => node.idle());
        for (const [step, work] of Object.entries(one.workloads))
          await node.measure(`${step}, ${phase}`, () => inTime(step, work(node.ports, count)));
      }
    },
  }),
);
