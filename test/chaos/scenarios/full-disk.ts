import { until } from '../../support/wait.ts';
import { othersKeepServing, RECOVERY_LIMIT_MS, type Scenarios, type Stage } from '../scenario.ts';

export const FULL_DISKS: Scenarios = {
  'full-disk': {
    what: 'the disk of a node is full, then has room again; nobody restarts it',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) => fill(stage, stage.victim),
  },
  'full-disk-leader': {
    what: 'the same for the leader of Meta',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: async (stage) => fill(stage, await stage.nodes.leader()),
  },
  'full-disk-nearly': {
    what: 'a node has no room for records, but enough for Meta: it does not look dead',
    needs: 'disks',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run: (stage) => fill(stage, stage.victim, 48 * 2 ** 20),
  },
};

function fill(stage: Stage, id: number, leftBytes = 0): Promise<void> {
  const { nodes, disks } = stage;
  return disks.whileFull(nodes.diskOf(id), leftBytes, async () => {
    await until('/readyz to say that the disk is full', async () => {
      const said = await nodes.admin(id, 'GET', '/readyz').catch(String);
      return said.includes('DISK_FULL') || said;
    });
    await othersKeepServing(stage);
  });
}
