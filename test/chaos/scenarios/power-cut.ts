import { othersServe, type Scenarios, type Stage, upTo } from '../scenario.ts';

export const POWER_CUTS: Scenarios = {
  'nats-7564-power-cut': {
    what: 'all nodes lose power within a second, and all that they had not synced',
    needs: 'disks',
    async run(stage) {
      const { nodes, random } = stage;
      // biased toward short gaps, because a node that lives longer has time to sync
      const withinMs = 1000 * random.next() ** 3;
      await Promise.all(nodes.ids.map((id) => upTo(random, withinMs).then(() => cutPower(stage, id))));
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
  'nats-7567-split-brain': {
    what: 'two nodes acknowledge while the third sleeps; one of them loses power, and is then a majority with the sleeper',
    needs: 'disks',
    async run(stage) {
      const { nodes, victim } = stage;
      const [sleeper = 0, witness = 0] = nodes.others(victim);
      await nodes.node(sleeper).pause();
      await othersServe(stage);
      await Promise.all([cutPower(stage, victim), nodes.node(witness).pause()]);
      nodes.node(sleeper).resume();
      await nodes.start(victim);
      await othersServe(stage);
      nodes.node(witness).resume();
    },
  },
};

async function cutPower({ nodes, disks }: Stage, id: number): Promise<void> {
  await nodes.node(id).kill();
  await disks.cutPower(nodes.diskOf(id));
}
