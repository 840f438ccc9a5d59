import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { expectOthersServe, RECOVERY_LIMIT_MS, type ScenarioContext, type Scenarios } from '../scenario.ts';

const FAILURES = 3;
/**
 * How long to check that the node gets no shards back. This is longer than the one minute that any freshly started node
 * waits, and shorter than the two minutes that apply after repeated failures.
 */
const WATCH_MS = 75_000;
const BUSY_LOOPS = 8;
const OVERLOAD_MS = 30_000;

export const INSTABILITIES: Scenarios = {
  flapping: {
    what: 'a node fails three times in a row, and then gets no shards back for more than the usual minute',
    maxOutageMs: RECOVERY_LIMIT_MS,
    async run(stage) {
      const { nodes, workload, victim } = stage;
      const changesBefore = workload.ownerChanges;
      let fewest = Infinity;
      for (let failure = 0; failure < FAILURES; failure++) {
        await workload.moveTo('journal', ...nodes.ids);
        await nodes.node(victim).kill();
        await expectOthersServe(stage);
        // The count may be above zero, because shards stored on the node's own disk stay with it.
        fewest = await shardsOf(stage, victim);
        await nodes.start(victim);
      }
      const changes = workload.ownerChanges - changesBefore;
      if (changes < FAILURES) throw new Error(`${FAILURES} failures caused only ${changes} owner changes`);
      for (const end = performance.now() + WATCH_MS; performance.now() < end; await sleep(1000)) {
        const owned = await shardsOf(stage, victim);
        if (owned > fewest) throw new Error(`node ${victim} got ${owned - fewest} shards back too soon`);
        fewest = owned;
      }
    },
  },
  overload: {
    what: 'eight busy loops compete with the nodes for 30 s; shards must not keep changing owners',
    async run({ workload }) {
      const loops = Array.from({ length: BUSY_LOOPS }, () =>
        // Each loop exits by itself if this process is killed.
        spawn('sh', ['-c', `while kill -0 ${process.pid}; do :; done`], { stdio: 'ignore' }),
      );
      const changesInHalf = async (): Promise<number> => {
        const before = workload.ownerChanges;
        await Promise.all([sleep(OVERLOAD_MS / 2), workload.waitUntilServed()]);
        return workload.ownerChanges - before;
      };
      try {
        const [early, late] = [await changesInHalf(), await changesInHalf()];
        console.log(`  owner changes: ${early} in the first half, ${late} in the second`);
        // one change may come from the balancer
        if (late > 1) throw new Error(`ownership did not settle: ${late} changes in the second half`);
      } finally {
        for (const loop of loops) loop.kill('SIGKILL');
      }
    },
  },
};

async function shardsOf({ nodes }: ScenarioContext, id: number): Promise<number> {
  const [asked = 0] = nodes.others(id);
  const node = (await nodes.status(asked)).nodes.find((one) => one.id === id);
  if (node === undefined) throw new Error(`node ${asked} does not list node ${id}`);
  return node.shards;
}
