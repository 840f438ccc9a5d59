/**
 * `npm run bench -- features [--features tls,schema --protocols mqtt --pairs 3 --seconds 10 --warm-up 60 --bin PATH
 * --profile]`: the cost of each feature alone, in each protocol that has it. Runs the same load with the feature on and
 * off, by the method of support/comparison.ts. The command fails if a feature was not in force. Linux only.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { inTime } from '../../../test/support/wait.ts';
import { compareSides, type Figures, METHOD_FLAGS, methodOf, reportOf } from '../../support/comparison.ts';
import { machineFacts } from '../../support/machine.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { selectByName } from '../../support/select.ts';
import { usageOf } from '../../support/usage.ts';
import { amqp } from './amqp.ts';
import { type Comparison, FEATURES } from './comparisons.ts';
import { kafka } from './kafka.ts';
import { mqtt } from './mqtt.ts';
import { Nodes } from './nodes.ts';
import { rocketmq } from './rocketmq.ts';

const { values: flags } = parseArgs({
  options: {
    features: { type: 'string' },
    protocols: { type: 'string' },
    pairs: { type: 'string' },
    ...METHOD_FLAGS,
    bin: { type: 'string' },
    profile: { type: 'boolean' },
  },
});
const method = methodOf({ ...flags, rounds: flags.pairs ?? flags.rounds }, false);
const PROFILE_SECONDS = 2;

if (flags.profile) allowProfiles();
const folder = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const nodes = new Nodes(folder, flags.bin);
try {
  console.log(await machineFacts(folder));
  for (const [feature, prepare] of selectByName(FEATURES, flags.features))
    for (const [name, protocol] of selectByName({ kafka, mqtt, amqp, rocketmq }, flags.protocols)) {
      if (protocol.lacks.includes(feature)) continue;
      const title = `${feature}, ${name}`;
      try {
        await compare(title, await inTime('the clients', prepare(protocol, nodes)));
      } catch (error) {
        console.log(`\n${title} failed: ${error}`);
        process.exitCode = 1;
      }
    }
} finally {
  await nodes.kill();
  await rm(folder, { recursive: true });
}
// the clients are still open
process.exit();

async function compare(title: string, comparison: Comparison): Promise<void> {
  const sides = (['on', 'off'] as const).map((name) => ({
    name,
    run: (seconds: number) => measure(comparison, name, seconds),
  }));
  const results = await compareSides(sides, 'messages/s', method);
  if (flags.profile)
    await printProfile(
      comparison.nodes.map(({ pid }) => pid),
      () => measure(comparison, 'on', PROFILE_SECONDS),
    );
  await inTime('the verification', comparison.verify());
  console.log(reportOf(title, results));
}

async function measure(comparison: Comparison, side: 'off' | 'on', runSeconds: number): Promise<Figures> {
  const cpuSeconds = (): number => comparison.nodes.reduce((sum, { pid }) => sum + usageOf(pid).seconds, 0);
  const minSeconds = side === 'on' ? (comparison.minSeconds ?? 0) : 0;
  const [cpuBefore, began] = [cpuSeconds(), performance.now()];
  const messages = await inTime('the messages', comparison[side].run(Math.max(runSeconds, minSeconds)));
  const perSecond = (1000 * messages) / (performance.now() - began);
  if (side === 'on') await comparison.settle?.();
  return { 'messages/s': perSecond, 'CPU us/message': (1e6 * (cpuSeconds() - cpuBefore)) / messages };
}
