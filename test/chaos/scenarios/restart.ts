import { until } from '../../support/wait.ts';
import { type Scenarios, type Stage, upTo } from '../scenario.ts';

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
      await stopInTime(nodes, victim);
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
  shutdown: {
    what: 'SIGTERM of all nodes, one after the other and then all at once; each must exit within 30 s',
    async run({ nodes, workload }) {
      for (const id of nodes.ids) await stopInTime(nodes, id);
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
      await workload.served();
      await Promise.all(nodes.ids.map((id) => stopInTime(nodes, id)));
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
    },
  },
};

function drain({ nodes }: Stage, id: number): Promise<void> {
  // refused while a busy machine makes the node look dead
  return until(`node ${id} to be drained`, () =>
    nodes.admin(id, 'POST', `cluster/nodes/${id}/drain`, { force: true }).then(() => true),
  );
}

async function stopInTime(nodes: Stage['nodes'], id: number): Promise<void> {
  const began = performance.now();
  await nodes.stop(id);
  const tookMs = Math.round(performance.now() - began);
  console.log(`  node ${id} exited ${tookMs} ms after SIGTERM`);
  if (tookMs > MAX_STOP_MS) throw new Error(`node ${id} took ${tookMs} ms to exit`);
}

async function restart({ nodes }: Stage, id: number): Promise<void> {
  await nodes.stop(id);
  await nodes.start(id);
}
