import type { Cut } from '../network.ts';
import {
  expectOthersKeepServing,
  pick,
  RECOVERY_LIMIT_MS,
  type Scenario,
  type ScenarioContext,
  type Scenarios,
} from '../scenario.ts';

type Link = readonly [from: number, to: number];

/** Only `cluster.port` is cut. All nodes still reach Meta, so their heartbeats continue. */
export const DATA_PORT_CUTS: Scenarios = {
  'data-port-both': dataPortScenario('a node and the others cannot reach each other on the data port', (stage) => [
    ...inbound(stage),
    ...outbound(stage),
  ]),
  'data-port-inbound': dataPortScenario("the others cannot reach a node's data port", inbound),
  'data-port-outbound': dataPortScenario("a node cannot reach the others' data ports", outbound),
  'data-port-pair': dataPortScenario(
    'two nodes cannot reach each other on the data port, and both reach the third',
    (stage) => {
      const other = pick(stage.random, stage.nodes.others(stage.victim));
      return [
        [stage.victim, other],
        [other, stage.victim],
      ];
    },
  ),
};

function dataPortScenario(what: string, links: (stage: ScenarioContext) => readonly Link[]): Scenario {
  return {
    what,
    needs: 'network',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run(stage) {
      const cuts = links(stage).map(
        ([from, to]): Cut => ({ from, ports: [stage.nodes.portsOf(to).cluster], loses: 'requests' }),
      );
      return stage.network.during(cuts, () => expectOthersKeepServing(stage));
    },
  };
}

function inbound({ nodes, victim }: ScenarioContext): Link[] {
  return nodes.others(victim).map((other) => [other, victim]);
}

function outbound({ nodes, victim }: ScenarioContext): Link[] {
  return nodes.others(victim).map((other) => [victim, other]);
}
