import { setTimeout as sleep } from 'node:timers/promises';
import type { Cut } from '../network.ts';
import { expectOthersServe, pick, type Scenario, type ScenarioContext, type Scenarios } from '../scenario.ts';

/** Longer than an election and the controller's reaction take. */
const DETECTION_MS = 3000;

/**
 * Clients and the object store can always reach all nodes, so that an isolated node has the chance to acknowledge
 * writes wrongly.
 */
export const PARTITIONS: Scenarios = {
  'partition-leader': partition('the leader of Meta and the others do not reach each other', (stage, leader) =>
    stage.nodes.others(leader).flatMap((other) => cutsBetween(stage, leader, other)),
  ),
  'partition-bridge': partition('the leader and another node reach only the third', (stage, leader) =>
    cutsBetween(stage, leader, pick(stage.random, stage.nodes.others(leader))),
  ),
  'partition-one-way': partition('a node can send packets, but receives none', (stage) =>
    stage.nodes
      .others(stage.victim)
      .flatMap((other) => [cut(stage, other, stage.victim), cut(stage, stage.victim, other, 'answers')]),
  ),
  'partition-inbound': partition('a firewall blocks connections to the leader, but not from it', (stage, leader) =>
    stage.nodes.others(leader).map((other) => cut(stage, other, leader)),
  ),
  'partition-outbound': partition('a firewall blocks connections from a node, but not to it', (stage) =>
    stage.nodes.others(stage.victim).map((other) => cut(stage, stage.victim, other)),
  ),
  'partition-all': {
    what: 'no node reaches another',
    needs: 'network',
    run(stage) {
      const { nodes, network, random } = stage;
      const cuts = nodes.ids.flatMap((id) => nodes.others(id).map((other) => cut(stage, id, other)));
      return network.during(cuts, () => sleep(DETECTION_MS + random.next() * 10_000));
    },
  },
};

export function cutsBetween(stage: ScenarioContext, one: number, other: number): Cut[] {
  return (['requests', 'answers'] as const).flatMap((loses) => [
    cut(stage, one, other, loses),
    cut(stage, other, one, loses),
  ]);
}

function partition(what: string, cuts: (stage: ScenarioContext, leader: number) => readonly Cut[]): Scenario {
  return {
    what,
    needs: 'network',
    run: async (stage) =>
      stage.network.during(cuts(stage, await stage.nodes.leader()), async () => {
        await sleep(DETECTION_MS);
        await expectOthersServe(stage);
      }),
  };
}

function cut({ nodes }: ScenarioContext, from: number, to: number, loses: Cut['loses'] = 'requests'): Cut {
  return { from, ports: Object.values(nodes.portsOf(to)), loses };
}
