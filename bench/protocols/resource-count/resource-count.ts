/**
 * `npm run bench -- tenfold [--only topics,amqp] [--scale 1] [--profile]`: runs each job against a new node, at a
 * typical size and at ten times that size. For each step it reports the node's CPU time, including the background work
 * that follows, and its memory. Exits with 1 if a step's cost grows much faster than the job. `--scale 10` starts at
 * ten times the typical sizes. The `limits` job exceeds the manual's limits and prints the errors that clients get.
 */

import { compareSizes, type MeasuredNode, runSelected, withNode } from '../../support/two-sizes.ts';
import { usageOf } from '../../support/usage.ts';
import { amqp } from './amqp.ts';
import { type Job, STEPS } from './job.ts';
import { groups, members, partitions, topics } from './kafka.ts';
import { LIMITS } from './limits.ts';
import { clients, sessions } from './mqtt.ts';
import { rocketmq } from './rocketmq.ts';

const JOBS: Readonly<Record<string, Job>> = { topics, partitions, groups, members, clients, sessions, amqp, rocketmq };

await runSelected<Job | null>({ ...JOBS, limits: null }, async (name, job) => {
  if (job === null) await withNode(() => ({ amqp: true, rocketmq: true }), exceedLimits);
  else
    await compareSizes(name, {
      what: job.what,
      count: job.typicalCount,
      maxFactor: 15,
      options: () => job.node,
      run: (node, count) => runSteps(node, job, count),
    });
});

async function runSteps(node: MeasuredNode, job: Job, count: number): Promise<void> {
  const steps = job.steps(count, () => node.ports);
  await node.idle();
  for (const step of STEPS) {
    const work = () => steps[step]().then(() => node.idle());
    await (step === 'restart' ? node.measureRestart(step, work) : node.measure(step, work));
    const failure = node.costs.get(step)?.failure;
    // each step needs the earlier ones
    if (failure !== undefined) throw new Error(`${step}: ${failure}`);
  }
}

async function exceedLimits({ ports, process: { pid } }: MeasuredNode): Promise<void> {
  console.log('\nlimits, with the processor time to reach them');
  for (const [what, exceed] of Object.entries(LIMITS)) {
    const before = usageOf(pid).seconds;
    const errorMessage = await exceed(ports);
    console.log(`  ${what}, ${(usageOf(pid).seconds - before).toFixed(2)} s: ${errorMessage}`);
  }
}
