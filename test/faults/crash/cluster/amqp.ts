import type { FaultRunner } from '../../../support/fault-runner.ts';
import { until } from '../../../support/wait.ts';
import { AMQP_QUEUES, AmqpLoad } from '../amqp.ts';
import type { ClusterLoad } from './load.ts';

const HEARTBEAT_SECONDS = 4;

/** AMQP queues. A node is given the work queue before its fault. */
export async function amqp(runner: FaultRunner): Promise<ClusterLoad> {
  const load = new AmqpLoad(() => runner.nextPorts().amqp, runner.random, HEARTBEAT_SECONDS);

  await load.begin(new AbortController().signal);
  return {
    counts: () => load.counts,
    async before(id) {
      // A node that was down owns no shards, so give it the work queue. The other queues go to other nodes, so that
      // dead letters cross nodes.
      for (const [at, topic] of Object.values(AMQP_QUEUES).entries())
        await runner.move(topic, 0, ((id + at - 1) % 3) + 1);
      await progress('all three');
      load.caughtUp();
    },
    async during(id, fault) {
      if (fault === 'pause') load.paused(runner.nodes.portsOf(id).amqp);
      await progress(`the nodes other than node ${id}`);
    },
    async finish() {
      await progress('all three');
      await load.finish();
      return load.violations;
    },
  };

  function progress(who: string): Promise<void> {
    const { confirmed, letters } = load.counts;
    const hasGrown = () => load.counts.confirmed > confirmed + 100 && load.counts.letters > letters + 20;
    return until(`confirms and dead letters by ${who}`, () => hasGrown() || JSON.stringify(load.counts));
  }
}
