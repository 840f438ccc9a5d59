import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { until } from '../../../support/wait.ts';
import { expectOthersServe, pick, type ScenarioContext, type Scenarios } from '../scenario.ts';
import { waitForAllCopies } from './wipe.ts';

export const MEMBERSHIP_CHANGES: Scenarios = {
  'new-machines': {
    what: 'three new nodes join, and the three old ones are decommissioned and removed',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const old = stage.nodes.ids;
        await stage.nodes.grow(3);
        await retire(stage, old);
      }),
  },
  'grow-and-shrink': {
    what: 'the cluster grows to five nodes, and shrinks to three',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes, workload, victim, random } = stage;
        await nodes.grow(2);
        await workload.moveTo('journal', ...nodes.ids.toReversed());
        await workload.waitUntilServed();
        await retire(stage, [victim, pick(random, nodes.others(victim))]);
      }),
  },
  'drain-refused': {
    what: 'a drain is refused while another node is down',
    // without the local topic, which would be a second reason to refuse
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes, victim, random } = stage;
        const dead = pick(random, nodes.others(victim));
        await nodes.node(dead).kill();
        await expectOthersServe(stage);
        await assert.rejects(nodes.admin(victim, 'POST', `cluster/nodes/${victim}/drain`, {}), /409.*QUORUM_AT_RISK/);
        assert.equal((await nodes.status(victim)).nodes.find(({ id }) => id === victim)?.state, 'up');
        await expectOthersServe(stage);
        await nodes.start(dead);
      }),
  },
  'init-on-empty-disk': {
    what: 'the first node comes back with an empty disk and `cluster init`; it must refuse, and name the next step',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes } = stage;
        const [first = 0] = nodes.ids;
        await waitForAllCopies(stage);
        await nodes.node(first).kill();
        await rm(nodes.dataOf(first), { recursive: true });
        await expectOthersServe(stage);
        await assert.rejects(
          nodes.start(first, nodes.initFlags()),
          /cluster (remove|join)/,
          'the node did not refuse to start',
        );
        assert.ok(!nodes.node(first).running, `node ${first} neither starts nor exits`);
        await nodes.replace(first);
      }),
  },
  'new-addresses': {
    what: 'all nodes are killed, and come back with their data at new addresses',
    async run({ nodes }) {
      const [first = 0] = nodes.ids;
      await nodes.kill();
      for (const id of nodes.ids) await nodes.assignPorts(id);
      await Promise.all(
        nodes.ids.map((id) => nodes.start(id, id === first ? nodes.initFlags() : nodes.joinFlags(first))),
      );
    },
  },
};

/** Uses the commands in the manual, and none that accepts data loss. */
export async function retire({ nodes, workload }: ScenarioContext, ids: readonly number[]): Promise<void> {
  for (const id of ids) {
    await nodes.command(id, 'cluster', 'drain', `${id}`, '--decommission');
    await nodes.stop(id);
    nodes.forget(id);
    await nodes.command(nodes.ids.at(-1) ?? 0, 'cluster', 'remove', `${id}`, '--machine-is-off');
    await workload.waitUntilServed();
  }
  await until('the three remaining nodes to vote', async () => {
    const members = (await nodes.meta(await nodes.leader()))?.members ?? [];
    return (members.length === 3 && members.every(({ isVoter }) => isVoter)) || JSON.stringify(members);
  });
  await workload.readAgain('journal');
}
