import assert from 'node:assert/strict';
import { SERVICE_RETURNS_MS } from '../../support/service-returns.ts';
import { until } from '../../support/wait.ts';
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
          await nodes.node(former).kill();
          const rejoined = nodes.rejoin(former);
          await stage.recovers('the node rejoins', rejoined, SERVICE_RETURNS_MS);
          const id = await rejoined;
          await workload.withReducedLoad(() =>
            until(`node ${id} to pass its probe`, () => nodes.admin(id, 'GET', '/readyz/node').then(() => true)),
          );
          assert.deepEqual(await votersAt(stage, id), nodes.ids);
          await nodes.admin(id, 'POST', `cluster/nodes/${id}/confirm`);
        }
        await workload.readAgain('journal');
      }),
  },
};

async function votersAt({ nodes }: ScenarioContext, asked: number): Promise<number[]> {
  return (await nodes.meta(asked))?.members.flatMap(({ id, isVoter }) => (isVoter ? id : [])) ?? [];
}
