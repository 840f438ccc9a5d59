import { setTimeout as sleep } from 'node:timers/promises';
import { withThreadKiller } from '../../../support/end-thread.ts';
import { until } from '../../../support/wait.ts';
import { expectOthersKeepServing, RECOVERY_LIMIT_MS, type ScenarioContext, type Scenarios } from '../scenario.ts';

const WRITES = 'pwrite64,pwritev,fsync,fdatasync';
const FAULT_MS = 10_000;
const PROBE_MS = 500;

export const STOPS: Scenarios = {
  'io-errors': {
    what: "a node's writes and syncs fail with EIO, and then work again; no node is restarted",
    needs: 'systemCalls',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) => failDisks(stage, [stage.victim], WRITES, 'EIO', () => expectOthersKeepServing(stage)),
  },
  'io-errors-all': {
    what: 'the same on all nodes at once',
    needs: 'systemCalls',
    run: (stage) => failDisks(stage, stage.nodes.ids, WRITES, 'EIO', () => sleep(FAULT_MS)),
  },
  'io-errors-open': {
    what: 'a node can neither write nor open a file for a while (EMFILE)',
    needs: 'systemCalls',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) =>
      failDisks(stage, [stage.victim], `${WRITES},openat`, 'EMFILE', () => expectOthersKeepServing(stage)),
  },
  'ended-wal-thread': {
    what: "the threads of a node's write-ahead logs end, and a supervisor follows /livez",
    run: (stage) => endThread(stage, 'robustmq-wal'),
  },
  'ended-meta-thread': {
    what: "a node's Raft thread ends, and a supervisor follows /livez",
    run: (stage) => endThread(stage, 'robustmq-meta'),
  },
};

function failDisks(
  stage: ScenarioContext,
  ids: readonly number[],
  calls: string,
  code: string,
  meanwhile: () => Promise<unknown>,
): Promise<void> {
  const { nodes, systemCalls } = stage;
  const pids = ids.map((id) => nodes.node(id).pid);
  return supervised(stage, [], () =>
    systemCalls.whileFailing(pids, calls, code, async () => {
      for (const id of ids)
        await until(`/readyz of node ${id} to report ${code}`, async () => {
          const said = await nodes.admin(id, 'GET', '/readyz').catch(String);
          return said.includes(code) || said;
        });
      await meanwhile();
    }),
  );
}

async function endThread(stage: ScenarioContext, thread: string): Promise<void> {
  const { nodes, workload, victim } = stage;
  await workload.withoutMeasuring(async () => {
    await nodes.stop(victim);
    await withThreadKiller(thread, () => nodes.start(victim));
    await workload.moveTo('journal', ...nodes.ids);
  });
  const { pid } = nodes.node(victim);
  await supervised(stage, [victim], async () => {
    process.kill(pid, 'SIGUSR2');
    await until('a restart', async () => nodes.node(victim).pid !== pid);
  });
}

/** While `fault` runs, restarts each node whose `/livez` fails. Those must be exactly the `expected` ones. */
async function supervised({ nodes }: ScenarioContext, expected: number[], fault: () => Promise<void>): Promise<void> {
  const restarted: number[] = [];
  let isOver = false;
  const supervise = async (id: number): Promise<void> => {
    for (; !isOver; await sleep(PROBE_MS)) {
      const said = await nodes.admin(id, 'GET', '/livez').catch(String);
      if (said === 'ok\n') continue;
      console.log(`restarting node ${id}: ${said.replaceAll('\n', ' ')}`);
      restarted.push(id);
      await nodes.node(id).stop();
      await nodes.start(id);
    }
  };
  const ended = fault().finally(() => {
    isOver = true;
  });
  await Promise.all([ended, ...nodes.ids.map(supervise)]);
  if (`${restarted}` !== `${expected}`) throw new Error(`nodes [${restarted}] were restarted instead of [${expected}]`);
}
