/**
 * `npm test -- crash-amqp [--rounds N] [--seed S]` tests AMQP queues on three real servers. In each round every node is
 * given the work queue, and is killed with -9 and later paused, each time until the others confirm and deliver without
 * it.
 */
import { FaultRunner } from '../support/fault-runner.ts';
import { until } from '../support/wait.ts';
import { AMQP_QUEUES, AmqpLoad } from './amqp.ts';

const HEARTBEAT_SECONDS = 4;

const runner = await FaultRunner.start('crash-amqp', { amqp: true, sets: [] });
const load = new AmqpLoad(() => runner.nextPorts().amqp, runner.random, HEARTBEAT_SECONDS);

await load.begin(new AbortController().signal);
await runner.run({
  faults: ['kill', 'pause'],
  counts: () => load.counts,
  async before(id) {
    // A node that was down owns no shards, so give it the work queue. The other queues go to other nodes, so that dead
    // letters cross nodes.
    for (const [at, topic] of Object.values(AMQP_QUEUES).entries())
      await runner.move(topic, 0, ((id + at - 1) % 3) + 1);
    await progress('all three');
    load.caughtUp();
  },
  async during(id, fault) {
    if (fault === 'pause') load.paused(runner.nodes.portsOf(id).amqp);
    await progress(`the nodes other than node ${id}`);
  },
});
await progress('all three');
await load.finish();
await runner.finish(load.counts, load.violations);

function progress(who: string): Promise<void> {
  const { confirmed, letters } = load.counts;
  const hasGrown = () => load.counts.confirmed > confirmed + 100 && load.counts.letters > letters + 20;
  return until(`confirms and dead letters by ${who}`, () => hasGrown() || JSON.stringify(load.counts));
}
