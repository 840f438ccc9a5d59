/**
 * `npm test -- crash-delayed [--rounds N] [--seed S]` tests delayed messages on three real servers. In each round every
 * node is given part of `__later`, and is killed with -9 and later paused, each time until the others deliver without
 * it.
 */
import { FaultRunner } from '../support/fault-runner.ts';
import { until } from '../support/wait.ts';
import { DELAYED_SETTING, DELAYED_TOPIC, DelayedLoad } from './delayed.ts';

const INTERNAL_SHARDS = 16;

const runner = await FaultRunner.start('crash-delayed', { sets: [DELAYED_SETTING] });
const port = (protocol: 'admin' | 'mqtt' | 'kafka') => () => runner.nextPorts()[protocol];
const load = new DelayedLoad({ admin: port('admin'), mqtt: port('mqtt'), kafka: port('kafka') }, runner.random);

await load.begin(new AbortController().signal);
await runner.run({
  faults: ['kill', 'pause'],
  counts: () => load.counts,
  async before(id) {
    // A node that was down owns no shards, so move some to it before the fault.
    await runner.move(DELAYED_TOPIC, 0, id);
    for (let shard = 0; shard < INTERNAL_SHARDS; shard += 3) await runner.move('__later', shard, id);
    await progress('deliveries');
  },
  during: (id) => progress(`deliveries without node ${id}`),
});
await load.finish();
await runner.finish(load.counts, load.violations);

function progress(what: string): Promise<void> {
  const { delivered, ticks } = load.counts;
  return until(what, () => load.counts.delivered > delivered + 50 && load.counts.ticks > ticks + 1);
}
