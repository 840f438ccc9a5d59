import { setTimeout as sleep } from 'node:timers/promises';
import { Clients } from '../../../support/clients.ts';
import { inTime, until } from '../../../support/wait.ts';
import type { Cut } from '../network.ts';
import {
  expectOthersKeepServing,
  pick,
  RECOVERY_LIMIT_MS,
  type Scenario,
  type ScenarioContext,
  type Scenarios,
  withTopicOn,
} from '../scenario.ts';

const MTU = 1450;
/** Long enough for the blocked connections to be closed and opened again. */
const FAULT_MS = 30_000;

interface Fault {
  readonly loses: readonly ('in' | 'out')[];
  readonly isLeader?: boolean;
  readonly ports?: readonly ('cluster' | 'meta')[];
}

/** Large packets between one node and the others are dropped, and small ones pass. */
export const WRONG_MTUS: Scenarios = {
  'mtu-outbound': wrongMtu('a follower in Meta sends no large packets', { loses: ['out'] }),
  'mtu-inbound': wrongMtu('a follower in Meta receives no large packets', { loses: ['in'] }),
  'mtu-leader-outbound': wrongMtu('the leader of Meta sends no large packets', { loses: ['out'], isLeader: true }),
  'mtu-leader-inbound': wrongMtu('the leader of Meta receives no large packets', { loses: ['in'], isLeader: true }),
  'mtu-data-port': wrongMtu('a node exchanges no large packets on the data ports', {
    loses: ['in', 'out'],
    ports: ['cluster'],
  }),
};

function wrongMtu(what: string, fault: Fault): Scenario {
  return {
    what,
    needs: 'network',
    maxOutageMs: RECOVERY_LIMIT_MS,
    async run(context) {
      const { nodes, network, random } = context;
      const leader = await nodes.leader();
      const stage = { ...context, victim: fault.isLeader === true ? leader : pick(random, nodes.others(leader)) };
      await withTopicOn(stage, stage.victim, (topic) =>
        network.during(cutsOf(stage, fault), () => expectExcluded(stage, topic)),
      );
    },
  };
}

function cutsOf({ nodes, victim }: ScenarioContext, { loses, ports = ['cluster', 'meta'] }: Fault): Cut[] {
  const portsOf = (id: number): number[] => ports.map((name) => nodes.portsOf(id)[name]);
  const packets = (from: number, to: number): Cut[] => [
    { from, ports: portsOf(to), loses: 'requests', mtu: MTU },
    { from: to, ports: portsOf(from), loses: 'answers', mtu: MTU },
  ];
  return nodes
    .others(victim)
    .flatMap((other) => loses.flatMap((way) => (way === 'out' ? packets(victim, other) : packets(other, victim))));
}

async function expectExcluded(stage: ScenarioContext, topic: string): Promise<void> {
  const end = performance.now() + FAULT_MS;
  const via = pick(stage.random, stage.nodes.others(stage.victim));
  const written = new Clients(stage.nodes.portsOf(via)).kcatPublish(topic, ['x'.repeat(5000)]);
  const reported = until('the fault to be reported', () => isReported(stage, via));
  await Promise.all([
    stage.recovers("a large write by kcat to the node's shard", inTime('kcat to write', written)),
    stage.recovers('the report in the probe and in cluster status', reported),
    expectOthersKeepServing(stage),
  ]);
  for (; performance.now() < end; await sleep(500)) {
    const report = await isReported(stage, via);
    if (report !== true) throw new Error(`node ${stage.victim} has returned during the fault: ${report}`);
  }
}

async function isReported({ nodes, victim }: ScenarioContext, via: number): Promise<true | string> {
  const probe = await nodes.admin(victim, 'GET', '/readyz/node').catch(String);
  const node = (await nodes.status(via)).nodes.find(({ id }) => id === victim);
  const isShown = node?.state === 'down' || node?.impaired === 'network';
  return (isShown && probe.includes('NODE_IMPAIRED')) || JSON.stringify({ probe, node });
}
