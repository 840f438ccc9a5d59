import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SERVICE_RETURNS_MS } from '../../../support/service-returns.ts';
import { until } from '../../../support/wait.ts';
import { expectOthersServe, pick, type ScenarioContext, type Scenarios } from '../scenario.ts';
import { retire } from './membership.ts';
import { waitForAllCopies } from './wipe.ts';

export const REPLACEMENTS: Scenarios = {
  'dead-voter': {
    what: 'a voter stays dead until a spare member has its vote; a second voter is killed, and both return',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes, victim, random } = stage;
        const second = pick(random, nodes.others(victim));
        await nodes.grow(1);
        await waitForAllCopies(stage);
        await nodes.node(victim).kill();
        const isReplaced = async () => `${await votersAt(stage, second)}` === `${nodes.others(victim)}`;
        await stage.recovers('the spare votes', until('the spare to vote', isReplaced), SERVICE_RETURNS_MS);
        await expectOthersServe(stage);
        await nodes.node(second).kill();
        // an open segment may have had both dead nodes as replicas, so only Meta is sure to work
        const [survivor = 0] = nodes.others(victim).filter((id) => id !== second);
        await until('Meta to record the second failure', async () =>
          (await nodes.status(survivor)).nodes.some(({ id, state }) => id === second && state === 'down'),
        );
        await Promise.all([victim, second].map((id) => nodes.start(id)));
        await stage.recovers('service returns', stage.workload.waitUntilServed(), SERVICE_RETURNS_MS);
        await nodes.allUp();
        await retire(stage, [victim]);
      }),
  },
  'wiped-members-rejoin': {
    what: 'each node returns with an empty disk at its address, as soon as the previous one passes its probe and is confirmed',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes, workload } = stage;
        await waitForAllCopies(stage);
        for (const former of nodes.ids) {
          const id = await rejoin(stage, former);
          await nodes.admin(id, 'POST', `cluster/nodes/${id}/confirm`);
        }
        await workload.readAgain('journal');
      }),
  },
  'late-volume': {
    what: 'a node boots without its volume and replaces itself; at its next boot the volume is back',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes, workload, victim } = stage;
        await waitForAllCopies(stage);
        const id = await rejoin(stage, await rejoin(stage, victim), victim);
        await nodes.admin(id, 'POST', `cluster/nodes/${id}/confirm`);
        await rm(join(nodes.dataOf(id), `replaced-node-${victim}`), { recursive: true });
        await workload.readAgain('journal');
      }),
  },
};

/** Kills a node, and waits until its successor has its replicas and its vote. */
async function rejoin(stage: ScenarioContext, former: number, volumeOf?: number): Promise<number> {
  const { nodes, workload } = stage;
  await nodes.node(former).kill();
  const rejoined = nodes.rejoin(former, volumeOf);
  await stage.recovers('the node rejoins', rejoined, SERVICE_RETURNS_MS);
  const id = await rejoined;
  await workload.withReducedLoad(() =>
    until(`node ${id} to pass its probe`, () => nodes.admin(id, 'GET', '/readyz/node').then(() => true)),
  );
  assert.deepEqual(await votersAt(stage, id), nodes.ids);
  return id;
}

async function votersAt({ nodes }: ScenarioContext, asked: number): Promise<number[]> {
  return (await nodes.meta(asked))?.members.flatMap(({ id, isVoter }) => (isVoter ? id : [])) ?? [];
}
