import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../support/wait.ts';
import { copyDirectory } from '../copy-directory.ts';
import { expectOthersServe, type ScenarioContext, type Scenarios } from '../scenario.ts';
import { JOURNAL, waitForAllCopies } from './wipe.ts';

/**
 * How long the restored node and the node that was down run without the witness, the only node with the newest writes.
 * It is long enough for them to elect a leader and take over the witness's shards, if they wrongly would.
 */
const WITHOUT_WITNESS_MS = 8000;
/** Meta records the end of a journal's log every second. */
const WAL_END_RECORDED_MS = 3000;

export const RESTORES: Scenarios = {
  'restored-node': {
    what: 'a node is restored from an older backup, and starts with a node that was down; they must wait for the third',
    run: (stage) =>
      restore(stage, '', async () => {
        const waiting = stage.workload.waitingWriters('replicated');
        const writers = waiting().length;
        await sleep(WITHOUT_WITNESS_MS);
        assert.equal(waiting().length, writers, 'writes were acknowledged without the only up-to-date node');
      }),
  },
  'restored-journal': {
    what: "like restored-node, but only the journal's directory is restored",
    // Meta is intact, so topics on other engines may be served. The history shows whether the journal has lost
    // anything.
    run: (stage) => restore(stage, JOURNAL, () => sleep(WITHOUT_WITNESS_MS)),
  },
  'journal-snapshot': {
    what: 'like restored-journal, but from a block-level snapshot, which only the other nodes can notice',
    run: (stage) => restore(stage, JOURNAL, () => sleep(WITHOUT_WITNESS_MS), true),
  },
  'running-copy': {
    what: "a copy of a member's directory is started twice beside the original, and must give way",
    async run(stage) {
      const { nodes, workload, victim } = stage;
      const data = backupOf(stage, victim);
      await nodes.node(victim).pause();
      await copyDirectory(nodes.dataOf(victim), data);
      nodes.node(victim).resume();
      await workload.waitUntilServed();
      // a supervisor would restart the copy
      for (let starts = 0; starts < 2; starts++) {
        const copy = await nodes.startCopy(victim, data);
        await assert.rejects(copy.ready(), /NODE_TWICE/).finally(() => copy.kill());
      }
      await rm(data, { recursive: true });
      for (const engine of ['journal', 'local', 's3']) await workload.readAgain(engine);
    },
  },
  'three-copies': {
    what: 'all nodes are killed, and start together from copies of their data directories',
    async run(stage) {
      const { nodes, workload } = stage;
      await nodes.kill();
      for (const id of nodes.ids) {
        await copyDirectory(nodes.dataOf(id), backupOf(stage, id));
        await restoreBackup(stage, id, nodes.dataOf(id));
      }
      await Promise.all(nodes.ids.map((id) => nodes.start(id)));
      await workload.readAgain('journal');
    },
  },
};

/**
 * Backs up a directory of the victim while a second node is down, restores it later, and starts those two nodes before
 * the third (the witness).
 * @param directory relative to the victim's data directory
 */
function restore(
  stage: ScenarioContext,
  directory: string,
  withoutWitness: () => Promise<void>,
  isBlockLevel = false,
): Promise<void> {
  const { nodes, workload, victim } = stage;
  const [away = 0, witness = 0] = nodes.others(victim);
  const path = join(nodes.dataOf(victim), directory);
  const startWitnessLast = async (): Promise<void> => {
    for (const id of [victim, away])
      await until(`the Admin API of node ${id}`, () => nodes.admin(id, 'GET', '/status.json').then(() => true));
    await withoutWitness();
    await nodes.start(witness);
  };
  return workload.withoutLocal(async () => {
    await waitForAllCopies(stage);
    await nodes.node(away).kill();
    await expectOthersServe(stage);
    await nodes.node(victim).pause();
    await copyDirectory(path, backupOf(stage, victim));
    nodes.node(victim).resume();
    // after the restore, only the witness has what is acknowledged now
    await expectOthersServe(stage);
    if (isBlockLevel) await sleep(WAL_END_RECORDED_MS);
    await nodes.kill();
    await restoreBackup(stage, victim, path);
    // a missing marker is trusted, like the intact one of a snapshot
    if (isBlockLevel) await rm(join(path, 'MARKER'));
    await Promise.all([nodes.start(victim), nodes.start(away), startWitnessLast()]);
    await workload.waitUntilServed();
    await workload.readAgain('journal');
  });
}

async function restoreBackup(stage: ScenarioContext, id: number, path: string): Promise<void> {
  await copyDirectory(backupOf(stage, id), path);
  await rm(backupOf(stage, id), { recursive: true });
}

function backupOf({ nodes }: ScenarioContext, id: number): string {
  return `${nodes.diskOf(id)}-backup`;
}
