import { expectOthersServe, type Scenarios, sleepUpTo } from '../scenario.ts';

export const PAUSES: Scenarios = {
  pause: {
    what: 'SIGSTOP of a node, for about as long as the others take to notice',
    async run({ nodes, victim, random }) {
      await nodes.node(victim).pause();
      await sleepUpTo(random, 4000);
      nodes.node(victim).resume();
    },
  },
  'pause-leader': {
    what: 'SIGSTOP of the leader of Meta, which resumes after other nodes have taken over its shards',
    async run(stage) {
      const node = stage.nodes.node(await stage.nodes.leader());
      await node.pause();
      await expectOthersServe(stage);
      node.resume();
    },
  },
};
