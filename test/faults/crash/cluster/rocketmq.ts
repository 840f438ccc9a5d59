import type { FaultRunner } from '../../../support/fault-runner.ts';
import { until } from '../../../support/wait.ts';
import { RocketLoad } from '../rocketmq.ts';
import type { ClusterLoad } from './load.ts';

/** RocketMQ's messages, transactions, acknowledgements and offsets. */
export async function rocketmq(runner: FaultRunner): Promise<ClusterLoad> {
  const load = new RocketLoad(() => runner.nextPorts(), runner.random);

  await load.begin(new AbortController().signal);
  return {
    counts: () => load.counts,
    before: () => progress('all three nodes'),
    // These clients have no timeouts, so they wait for a paused node.
    during: async (id, fault) => (fault === 'kill' ? progress(`the nodes other than node ${id}`) : undefined),
    async finish() {
      await load.finish();
      await load.readAgain();
      return load.violations;
    },
  };

  function progress(who: string): Promise<void> {
    const before = { ...load.counts };
    const hasGrown = () =>
      (['halves', 'checks', 'pulled', 'received'] as const).every((key) => load.counts[key] > before[key] + 20);
    return until(`messages and transaction checks from ${who}`, () => hasGrown() || JSON.stringify(load.counts));
  }
}
