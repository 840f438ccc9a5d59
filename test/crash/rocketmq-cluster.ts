/**
 * `npm test -- crash-rocketmq [--rounds N] [--seed S]` tests RocketMQ on three real servers. In each round every node
 * is killed with -9, and stays down until the others acknowledge and deliver without it.
 */
import { FaultRunner } from '../support/fault-runner.ts';
import { until } from '../support/wait.ts';
import { ROCKET_SETTINGS, RocketLoad } from './rocketmq.ts';

const runner = await FaultRunner.start('crash-rocketmq', { rocketmq: true, sets: ROCKET_SETTINGS });
const load = new RocketLoad(() => runner.nextPorts(), runner.random);

await load.begin(new AbortController().signal);
await runner.run({
  faults: ['kill'],
  counts: () => load.counts,
  before: () => progress('all three nodes'),
  during: (id) => progress(`the nodes other than node ${id}`),
});
await load.finish();
await load.readAgain();
await runner.finish(load.counts, load.violations);

function progress(who: string): Promise<void> {
  const before = { ...load.counts };
  const hasGrown = () =>
    (['halves', 'checks', 'pulled', 'received'] as const).every((key) => load.counts[key] > before[key] + 20);
  return until(`messages and transaction checks from ${who}`, () => hasGrown() || JSON.stringify(load.counts));
}
