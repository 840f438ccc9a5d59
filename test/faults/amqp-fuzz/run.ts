/**
 * Sends `--frames N` mutated AMQP 0-9-1 frames, generated from `--seed S`. The connections use a scripted virtual host
 * or, with `--node`, the topology and queues of a real node.
 */
import { parseArgs } from 'node:util';
import type { BrokerContext } from '@robustmq/core';
import { AmqpBroker } from '../../../brokers/amqp/src/broker.ts';
import type { VirtualHosts } from '../../../brokers/amqp/src/model/port.ts';
import { openQueueStore } from '../../../brokers/amqp/src/queue/store.ts';
import type { AmqpSettings } from '../../../brokers/amqp/src/settings.ts';
import { openVirtualHosts } from '../../../brokers/amqp/src/topology/virtual-hosts.ts';
import { fuzz } from '../../../brokers/amqp/test/v091/fuzz.ts';
import { withNode } from '../../../server/test/support/node-fixture.ts';
import { seed as defaultSeed } from '../../support/seeds.ts';

const { values } = parseArgs({
  options: {
    frames: { type: 'string', default: '1000000' },
    seed: { type: 'string', default: String(defaultSeed) },
    node: { type: 'boolean', default: false },
  },
});
const [seed, frames] = [Number(values.seed), Number(values.frames)];

console.log(`seed ${seed}, ${frames} mutated frames`);
const answers = values.node ? await fuzzNode() : await fuzz(seed, frames);
for (const [answer, count] of Object.entries(answers).sort()) console.log(`${String(count).padStart(9)}  ${answer}`);

function fuzzNode(): ReturnType<typeof fuzz> {
  let hosts: VirtualHosts | undefined;
  const open = async (given: BrokerContext): Promise<AmqpBroker> => {
    const ctx = given as BrokerContext<AmqpSettings>;
    const opened = await openVirtualHosts<AmqpSettings>(ctx, openQueueStore);
    hosts = opened;
    return AmqpBroker.open(ctx, opened);
  };
  return withNode(
    {
      sets: ['brokers.amqp.port=0'],
      change: (config) => ({
        ...config,
        brokers: config.brokers
          .filter(({ name }) => name === 'amqp')
          .map((broker) => ({ ...broker, definition: { ...broker.definition, open } })),
      }),
    },
    () => fuzz(seed, frames, hosts),
  );
}
