import { Clients } from '../../../support/clients.ts';
import { KafkaWire } from '../../../support/kafka-wire.ts';
import { inTime, until } from '../../../support/wait.ts';
import {
  expectOthersKeepServing,
  RECOVERY_LIMIT_MS,
  type ScenarioContext,
  type Scenarios,
  withTopicOn,
} from '../scenario.ts';
import { cutsBetween } from './partition.ts';

const METADATA_TIMEOUT_MS = 3000;

export const ISOLATIONS: Scenarios = {
  'isolated-node': {
    what: 'a node is cut off from the others; it must stop naming itself as an owner, so that a client bootstrapped at it moves on',
    needs: 'network',
    maxOutageMs: RECOVERY_LIMIT_MS,
    run(stage) {
      const { nodes, network, victim } = stage;
      const cuts = nodes.others(victim).flatMap((other) => cutsBetween(stage, victim, other));
      return withTopicOn(stage, victim, (topic) =>
        network.during(cuts, () => {
          const written = new Clients(nodes.portsOf(victim)).kcatPublish(topic, ['bootstrapped at the isolated node']);
          return Promise.all([
            stage.recovers('dropping the stale owner from Metadata', waitForNoStaleOwner(stage, topic)),
            stage.recovers('a write by kcat, bootstrapped at the isolated node', inTime('kcat to write', written)),
            expectOthersKeepServing(stage),
          ]);
        }),
      );
    },
  },
};

function waitForNoStaleOwner({ nodes, victim }: ScenarioContext, topic: string): Promise<void> {
  return until(`node ${victim} to stop naming itself as the owner`, async () => {
    const wire = await KafkaWire.open(nodes.portsOf(victim).kafka, METADATA_TIMEOUT_MS);
    // closing the connection also makes a client ask another node
    const owners = await wire.leaders(topic).catch((): number[] => []);
    wire.close();
    return !owners.includes(victim);
  });
}
