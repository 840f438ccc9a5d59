import { SERVICE_RETURNS_MS } from '../../../support/service-returns.ts';
import { until } from '../../../support/wait.ts';
import { DiskFiller } from '../disk-filler.ts';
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
  'full-disks-retention': {
    what: "an idempotent producer fills the disks of all nodes, and its topic's retention is lowered",
    needs: 'disks',
    run: async (stage) => {
      const filler = await fillAll(stage, (one) => one.lowerRetention({ ms: 1000 }));
      await filler.expectDuplicates();
      await filler.deleteTopic();
    },
  },
  'full-disks-deletion': {
    what: 'an idempotent producer fills the disks of all nodes, and its topic is deleted',
    needs: 'disks',
    run: async (stage) => void (await fillAll(stage, (one) => one.deleteTopic())),
  },
};

/** Only the remedy frees space: the files that shrink the disks stay until writes have resumed. */
async function fillAll(stage: ScenarioContext, remedy: (filler: DiskFiller) => Promise<void>): Promise<DiskFiller> {
  const { nodes, disks, workload } = stage;
  const withFree = async (mib: number, [id, ...others]: readonly number[], run: () => Promise<void>): Promise<void> =>
    id === undefined ? run() : disks.whileFull(nodes.diskOf(id), mib * 2 ** 20, () => withFree(mib, others, run));
  const filler = await DiskFiller.create(nodes, 'filler', 'journal');
  await withFree(180, nodes.ids, async () => {
    await filler.fill();
    const resume = async (): Promise<void> => {
      await remedy(filler);
      for (const id of nodes.ids)
        await until(`node ${id} to be ready`, () => nodes.admin(id, 'GET', '/readyz').then(() => true));
      await workload.waitUntilServed();
    };
    await stage.recovers('writes resume', resume(), SERVICE_RETURNS_MS);
  });
  return filler;
}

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
