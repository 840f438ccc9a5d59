import type { FaultRunner } from '../../../support/fault-runner.ts';
import { until } from '../../../support/wait.ts';
import { DELAYED_TOPIC, DelayedLoad } from '../delayed.ts';
import { type ClusterLoad, INTERNAL_SHARDS } from './load.ts';

/** Delayed messages. A node is given part of `__later` before its fault. */
export async function delayed(runner: FaultRunner): Promise<ClusterLoad> {
  const port = (protocol: 'admin' | 'mqtt' | 'kafka') => () => runner.nextPorts()[protocol];
  const load = new DelayedLoad({ admin: port('admin'), mqtt: port('mqtt'), kafka: port('kafka') }, runner.random);

  await load.begin(new AbortController().signal);
  return {
    counts: () => load.counts,
    async before(id) {
      // A node that was down owns no shards, so move some to it before the fault.
      await runner.move(DELAYED_TOPIC, 0, id);
      for (let shard = 0; shard < INTERNAL_SHARDS; shard += 3) await runner.move('__later', shard, id);
      await progress('deliveries');
    },
    during: (id) => progress(`deliveries without node ${id}`),
    async finish() {
      await load.finish();
      return load.violations;
    },
  };

  function progress(what: string): Promise<void> {
    const { delivered, ticks } = load.counts;
    return until(what, () => load.counts.delivered > delivered + 50 && load.counts.ticks > ticks + 1);
  }
}
