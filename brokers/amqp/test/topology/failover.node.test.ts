import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../../../test/support/wait.ts';
import { NO_FIELDS } from '../../src/model/message.ts';
import { Topology } from '../../src/topology/topology.ts';

/** Three nodes, each with its own list of the nodes that are up. Calls to and from a node in `cutOff` fail. */
async function openCluster() {
  const [meta, handlers, cutOff] = [new MemoryMeta(), new Map(), new Set()];
  const open = async (id) => {
    const up = new Set([1, 2, 3]);
    const store = {
      topicOf: (_, name) => name,
      open: () => ({ close() {} }),
      async create() {},
      async releaseAbandoned() {},
    };
    const nodes = {
      serve(_, handler) {
        handlers.set(id, handler);
        return () => handlers.delete(id);
      },
      async call(node, _, request) {
        if (cutOff.has(id) || cutOff.has(node)) throw new Error('no answer');
        return await handlers.get(node)(request, id);
      },
    };
    const storage = { topic: () => undefined, nodes: () => [...up].map((node) => ({ id: node })) };
    const world = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };
    const topology = new Topology({ ...world, config: {}, node: { id }, nodes, storage }, meta, store);
    await topology.open();
    onTestFinished(() => topology.close());
    return {
      up,
      declare: (queueId, flags) =>
        topology.addQueue('/', { name: 'q', arguments: NO_FIELDS, ...flags }, queueId, false),
      routesTo: () => topology.catalog.host('/').queues.get('q')?.id,
      knows: (queueId) => topology.catalog.byId(queueId) !== undefined,
    };
  };
  return { cutOff, failed: await open(1), declarer: await open(2), publisher: await open(3) };
}

test.each([{ exclusive: true }, { durable: true }])(
  'a queue that is declared again after a failover gets its name on a node that still knows the old one: %o',
  async (flags) => {
    const { cutOff, failed, declarer, publisher } = await openCluster();
    await failed.declare('old', { exclusive: true });
    cutOff.add(1);
    declarer.up.delete(1);
    await until('the declarer to drop the old queue', () => !declarer.knows('old'));
    expect(publisher.routesTo()).toBe('old');
    await declarer.declare('new', flags);
    expect(publisher.routesTo()).toBe('new');

    cutOff.clear();
    declarer.up.add(1);
    await until('the old queue to return', () => declarer.knows('old'));
    expect([failed.routesTo(), declarer.routesTo(), publisher.routesTo()]).toEqual(['old', 'new', 'new']);
  },
);
