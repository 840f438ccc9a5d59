/**
 * `npm run bench -- same-work [--only queues,rules] [--scale 1] [--profile]`: runs the same workloads on two nodes, of
 * which one holds ten times as much of something that they do not use. Reports the node's CPU time before and after
 * kill -9. Exits with 1 if a workload fails or takes more than twice as long. `--scale` multiplies both sizes, but not
 * the work.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../test/support/server-process.ts';
import { inTime } from '../../test/support/wait.ts';
import { usageOf } from '../peers/brokers.ts';
import { waitUntilIdle } from '../support/idle.ts';
import { machineFacts } from '../support/machine.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { selectByName } from '../support/select.ts';
import { CASES, type Case } from './cases.ts';

const MAX_FACTOR = 2;
/** Shorter times are noise, because the kernel counts in steps of 10 ms. */
const MIN_SECONDS = 0.05;

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string' },
    scale: { type: 'string', default: '1' },
    profile: { type: 'boolean', default: false },
  },
});

interface Cost {
  readonly seconds: number;
  readonly failure?: string | undefined;
}

const scale = Number(flags.scale);
if (!(scale > 0)) throw new Error('--scale must be a positive number');
if (flags.profile) allowProfiles();
console.log(await machineFacts(tmpdir()));
for (const [name, one] of selectByName(CASES, flags.only)) {
  const count = Math.ceil(one.count * scale);
  console.log(`\n${name}: ${count} and ${10 * count} ${one.what}`);
  const small = await run(one, count, false);
  for (const [step, large] of await run(one, 10 * count, flags.profile)) print(step, small.get(step) ?? large, large);
}
// exit explicitly: client connections to the stopped nodes may still be open
process.exit();

async function run(one: Case, count: number, isProfiled: boolean): Promise<Map<string, Cost>> {
  const folder = await mkdtemp(join(tmpdir(), 'robust-same-work-'));
  const options = { data: join(folder, 'data'), ...(await one.node?.(count, folder)) };
  let node = new ServerProcess(options);
  const costs = new Map<string, Cost>();
  const measure = async (phase: string): Promise<void> => {
    for (const [name, work] of Object.entries(one.workloads)) {
      const step = `${name}, ${phase}`;
      const timed = async (): Promise<void> => {
        const before = usageOf(node.pid).seconds;
        const failure = await inTime(step, work(node.ports, count)).then(() => undefined, String);
        costs.set(step, { seconds: usageOf(node.pid).seconds - before, failure });
      };
      if (isProfiled) {
        console.log(step);
        await printProfile([node.pid], timed);
      } else await timed();
    }
  };
  try {
    await node.ready();
    await one.fill(node.ports, count);
    await waitUntilIdle(node.pid);
    await measure('first');
    await measure('again');
    await node.kill();
    node = new ServerProcess(options);
    await node.ready();
    await waitUntilIdle(node.pid);
    costs.set('start', usageOf(node.pid));
    await measure('restarted');
    return costs;
  } catch (error) {
    console.error(node.log);
    throw error;
  } finally {
    await node.kill();
    await rm(folder, { recursive: true });
  }
}

function print(step: string, small: Cost, large: Cost): void {
  const factor = Math.max(large.seconds, MIN_SECONDS) / Math.max(small.seconds, MIN_SECONDS);
  const times = [small, large].map(({ seconds }) => seconds.toFixed(2).padStart(7)).join('');
  const failure = small.failure ?? large.failure;
  const slowdown = factor > MAX_FACTOR ? '  MORE THAN TWICE AS SLOW' : '';
  const verdict = failure === undefined ? slowdown : `  FAILED: ${failure}`;
  console.log(`  ${step.padEnd(36)}${times} s${factor.toFixed(1).padStart(7)} times${verdict}`);
  if (verdict !== '') process.exitCode = 1;
}
