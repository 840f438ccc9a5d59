import { expectOthersServe, type ScenarioContext, type Scenarios, sleepUpTo } from '../scenario.ts';

export const KILLS: Scenarios = {
  kill: { what: 'kill -9 of a node', run: (stage) => kill(stage, stage.victim) },
  'kill-leader': {
    what: 'kill -9 of the leader of Meta',
    run: async (stage) => kill(stage, await stage.nodes.leader()),
  },
  'kill-in-takeover': {
    what: 'a second node is killed while it takes over from the first',
    async run({ nodes, victim, random }) {
      const both = nodes.others(victim);
      for (const id of both) {
        await nodes.node(id).kill();
        await sleepUpTo(random, 3500);
      }
      await Promise.all(both.map((id) => nodes.start(id)));
    },
  },
};

async function kill(stage: ScenarioContext, id: number): Promise<void> {
  await stage.nodes.node(id).kill();
  await expectOthersServe(stage);
  await stage.nodes.start(id);
}
