import { until } from '../../../support/wait.ts';
import { type ScenarioContext, type Scenarios, sleepUpTo } from '../scenario.ts';

const MAX_STOP_MS = 30_000;

export const RESTARTS: Scenarios = {
  'rolling-restart': {
    what: 'each node in turn is drained, stopped and started, as the manual says',
    async run(stage) {
      const { nodes, workload } = stage;
      for (const id of nodes.ids) {
        // --force accepts that the topic on the nodes' own disks is unavailable meanwhile
        await nodes.command(id, 'cluster', 'drain', `${id}`, ...(workload.has('local') ? ['--force'] : []));
        await restart(stage, id);
        await nodes.allUp();
        await workload.waitUntilServed();
      }
    },
  },
  restart: { what: 'SIGTERM of a node that was not drained', run: (stage) => restart(stage, stage.victim) },
  drain: {
    what: 'a node is stopped while a drain is still moving its shards',
    async run(stage) {
      await drain(stage, stage.victim);
      await sleepUpTo(stage.random, 1000);
      await restart(stage, stage.victim);
    },
  },
  'stop-alone': {
    what: 'SIGTERM stops a node while the other two are dead',
    async run({ nodes, victim, random }) {
      await Promise.all(nodes.others(victim).map((id) => nodes.node(id).kill()));
      await sleepUpTo(random, 8000);
      await stopInTime(nodes, victim);
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
  shutdown: {
    what: 'SIGTERM of all nodes, one after the other and then all at once; each must exit within 30 s',
    async run({ nodes, workload }) {
      for (const id of nodes.ids) await stopInTime(nodes, id);
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
      await workload.waitUntilServed();
      await Promise.all(nodes.ids.map((id) => stopInTime(nodes, id)));
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
};

function drain({ nodes }: ScenarioContext, id: number): Promise<void> {
  // Retry, because the drain is refused while a busy machine makes the node look dead.
  return until(`node ${id} to be drained`, () =>
    nodes.admin(id, 'POST', `cluster/nodes/${id}/drain`, { force: true }).then(() => true),
  );
}

async function stopInTime(nodes: ScenarioContext['nodes'], id: number): Promise<void> {
  const began = performance.now();
  await nodes.stop(id);
  const tookMs = Math.round(performance.now() - began);
  console.log(`  node ${id} exited ${tookMs} ms after SIGTERM`);
  if (tookMs > MAX_STOP_MS) throw new Error(`node ${id} took ${tookMs} ms to exit`);
}

async function restart({ nodes }: ScenarioContext, id: number): Promise<void> {
  await nodes.stop(id);
  await nodes.start(id);
}
