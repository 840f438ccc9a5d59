import { until } from '../../support/wait.ts';
import { type Scenarios, type Stage, upTo } from '../scenario.ts';

export const RESTARTS: Scenarios = {
  'rolling-restart': {
    what: 'each node in turn is drained, stopped and started, as the manual says',
    async run(stage) {
      const { nodes, workload } = stage;
      for (const id of nodes.ids) {
        await drain(stage, id);
        await until(
          `node ${id} to be empty`,
          async () => !(await nodes.status(id)).nodes.find((one) => one.id === id)?.leaving,
        );
        await restart(stage, id);
        await workload.served();
      }
    },
  },
  restart: { what: 'SIGTERM of a node that was not drained', run: (stage) => restart(stage, stage.victim) },
  drain: {
    what: 'a node is stopped while its shards are on their way',
    async run(stage) {
      await drain(stage, stage.victim);
      await upTo(stage.random, 1000);
      await restart(stage, stage.victim);
    },
  },
  'stop-alone': {
    what: 'SIGTERM ends a node whose two others are dead',
    async run({ nodes, victim, random }) {
      await Promise.all(nodes.others(victim).map((id) => nodes.node(id).kill()));
      await upTo(random, 8000);
      await nodes.stop(victim);
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
};

function drain({ nodes }: Stage, id: number): Promise<void> {
  // refused while a busy machine makes it look dead
  return until(`node ${id} to be drained`, () =>
    nodes.admin(id, 'POST', `cluster/nodes/${id}/drain`, { force: true }).then(() => true),
  );
}

async function restart({ nodes }: Stage, id: number): Promise<void> {
  await nodes.stop(id);
  await nodes.start(id);
}
