import { until } from '../../support/wait.ts';
import { expectOthersKeepServing, RECOVERY_LIMIT_MS, type ScenarioContext, type Scenarios } from '../scenario.ts';

export const FULL_DISKS: Scenarios = {
  'full-disk': {
    what: 'the disk of a node fills up, and then has space again; the node is not restarted',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) => fill(stage, stage.victim),
  },
  'full-disk-leader': {
    what: 'the disk of the leader of Meta fills up, and then has space again',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: async (stage) => fill(stage, await stage.nodes.leader()),
  },
  'full-disk-nearly': {
    what: 'a node has no space for records, but enough for Meta, so it does not look dead',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) => fill(stage, stage.victim, 48 * 2 ** 20),
  },
};

function fill(stage: ScenarioContext, id: number, leftBytes = 0): Promise<void> {
  const { nodes, disks } = stage;
  return disks.whileFull(nodes.diskOf(id), leftBytes, async () => {
    await until('/readyz to say that the disk is full', async () => {
      const said = await nodes.admin(id, 'GET', '/readyz').catch(String);
      return said.includes('DISK_FULL') || said;
    });
    await expectOthersKeepServing(stage);
  });
}
