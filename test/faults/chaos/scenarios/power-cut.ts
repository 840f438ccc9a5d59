import { expectOthersServe, type ScenarioContext, type Scenarios, sleepUpTo } from '../scenario.ts';

export const POWER_CUTS: Scenarios = {
  'nats-7564-power-cut': {
    what: 'all nodes lose power within a second, and lose all unsynced data',
    needs: 'disks',
    async run(stage) {
      const { nodes, random } = stage;
      // biased toward short gaps, because a node that lives longer has time to sync
      const withinMs = 1000 * random.next() ** 3;
      await Promise.all(nodes.ids.map((id) => sleepUpTo(random, withinMs).then(() => cutPower(stage, id))));
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
  'nats-7567-split-brain': {
    what: 'two nodes acknowledge while the third is paused; one of them loses power, and then forms a majority with the resumed node',
    needs: 'disks',
    async run(stage) {
      const { nodes, victim } = stage;
      const [sleeper = 0, witness = 0] = nodes.others(victim);
      await nodes.node(sleeper).pause();
      await expectOthersServe(stage);
      await Promise.all([cutPower(stage, victim), nodes.node(witness).pause()]);
      nodes.node(sleeper).resume();
      await nodes.start(victim);
      await expectOthersServe(stage);
      nodes.node(witness).resume();
    },
  },
};

async function cutPower({ nodes, disks }: ScenarioContext, id: number): Promise<void> {
  await nodes.node(id).kill();
  await disks.cutPower(nodes.diskOf(id));
}
