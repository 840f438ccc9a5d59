/**
 * `npm run bench -- tenfold [--only topics,amqp] [--scale 1] [--profile]`: runs each job against a new node, at a
 * typical size and at ten times that size. For each step it reports the node's CPU time, including the background work
 * that follows, and its memory. Exits with 1 if a step's cost grows much faster than the job. `--scale 10` starts at
 * ten times the typical sizes. The `limits` job exceeds the manual's limits and prints the errors that clients get.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../test/support/server-process.ts';
import { usageOf } from '../peers/brokers.ts';
import { waitUntilIdle } from '../support/idle.ts';
import { machineFacts } from '../support/machine.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { amqp } from './amqp.ts';
import { type Job, STEPS } from './job.ts';
import { groups, members, partitions, topics } from './kafka.ts';
import { LIMITS } from './limits.ts';
import { clients, sessions } from './mqtt.ts';
import { rocketmq } from './rocketmq.ts';

const JOBS: Readonly<Record<string, Job>> = { topics, partitions, groups, members, clients, sessions, amqp, rocketmq };
const NAMES = [...Object.keys(JOBS), 'limits'];
const MAX_FACTOR = 15;
/** Shorter times are noise, because the kernel counts in steps of 10 ms. */
const MIN_SECONDS = 0.05;

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', default: NAMES.join() },
    scale: { type: 'string', default: '1' },
    profile: { type: 'boolean', default: false },
  },
});

interface Cost {
  readonly seconds: number;
  readonly megabytes: number;
}

if (flags.profile) allowProfiles();
console.log(await machineFacts(tmpdir()));
for (const name of flags.only.split(',')) {
  if (name === 'limits') {
    await exceedLimits();
    continue;
  }
  const job = JOBS[name];
  if (job === undefined) throw new Error(`unknown job ${name}: choose from ${NAMES.join(', ')}`);
  const count = Math.round(job.typicalCount * Number(flags.scale));
  console.log(`\n${name}: ${count} and ${10 * count} ${job.what}`);
  const usual = await run(job, count, false);
  for (const [step, cost] of await run(job, 10 * count, flags.profile)) print(step, usual.get(step) ?? cost, cost);
}
// exit explicitly: client connections to the stopped nodes may still be open
process.exit();

async function run(job: Job, count: number, isProfiled: boolean): Promise<Map<string, Cost>> {
  const data = await mkdtemp(join(tmpdir(), 'robust-tenfold-'));
  const start = (): ServerProcess => new ServerProcess({ data, ...job.node });
  let node = start();
  const steps = job.steps(count, () => node.ports);
  const restart = async (): Promise<void> => {
    await node.kill();
    node = start();
    await node.ready();
    await steps.restart();
  };
  const costs = new Map<string, Cost>();
  try {
    await node.ready();
    await waitUntilIdle(node.pid);
    for (const step of STEPS) {
      const before = step === 'restart' ? 0 : usageOf(node.pid).seconds;
      const work = () => (step === 'restart' ? restart() : steps[step]()).then(() => waitUntilIdle(node.pid));
      if (isProfiled && step !== 'restart') {
        console.log(step);
        await printProfile([node.pid], work);
      } else await work();
      const { seconds, residentBytes } = usageOf(node.pid);
      costs.set(step, { seconds: seconds - before, megabytes: residentBytes / 1e6 });
    }
    return costs;
  } catch (error) {
    console.error(node.log);
    throw error;
  } finally {
    await node.kill();
    await rm(data, { recursive: true });
  }
}

async function exceedLimits(): Promise<void> {
  const data = await mkdtemp(join(tmpdir(), 'robust-tenfold-'));
  const node = new ServerProcess({ data, amqp: true, rocketmq: true });
  try {
    await node.ready();
    console.log('\nlimits, with the processor time to reach them');
    for (const [what, exceed] of Object.entries(LIMITS)) {
      const before = usageOf(node.pid).seconds;
      const errorMessage = await exceed(node.ports);
      console.log(`  ${what}, ${(usageOf(node.pid).seconds - before).toFixed(2)} s: ${errorMessage}`);
    }
  } finally {
    await node.kill();
    await rm(data, { recursive: true });
  }
}

function print(step: string, usual: Cost, tenfold: Cost): void {
  const factor = tenfold.seconds / Math.max(usual.seconds, MIN_SECONDS);
  const both = (of: keyof Cost, digits: number): string =>
    [usual, tenfold].map((cost) => cost[of].toFixed(digits).padStart(7)).join('');
  const verdict = factor > MAX_FACTOR ? '  GROWS FASTER THAN THE JOB' : '';
  console.log(
    `  ${step.padEnd(8)}${both('seconds', 2)} s${factor.toFixed(1).padStart(7)} times${both('megabytes', 0)} MB${verdict}`,
  );
  if (factor > MAX_FACTOR) process.exitCode = 1;
}
