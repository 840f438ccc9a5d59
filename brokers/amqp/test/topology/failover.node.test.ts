import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../../../../test/support/wait.ts';
import { FakeStorage } from '../../../common/test/fake-storage.ts';
import { NO_FIELDS } from '../../src/model/message.ts';
import { Catalog } from '../../src/topology/catalog.ts';
import { Topology } from '../../src/topology/topology.ts';

/** Three nodes, each with its own list of the nodes that are up. Calls to and from a node in `cutOff` fail. */
async function openCluster() {
  const [meta, handlers, cutOff] = [new MemoryMeta(), new Map(), new Set()];
  const open = async (id) => {
    const up = new Set([1, 2, 3]);
    const counts = { messages: 1, unacknowledged: 0, consumers: 1 };
    const store = {
      topicOf: (_, name) => name,
      open: () => ({ close() {}, counts: async () => counts }),
      async destroy() {},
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
    const storage = new FakeStorage();
    storage.placement.nodes = () => [...up].map((node) => ({ id: node }));
    const world = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };
    const topology = new Topology(
      { ...brokerContextDefaults(), ...world, config: {}, node: { id }, nodes, storage },
      meta,
      store,
    );
    await topology.open();
    onTestFinished(() => topology.close());
    return {
      up,
      counts,
      bind(queueId) {
        const [source, destination] = ['amq.fanout@/', queueId].map((each) => topology.catalog.byId(each));
        return topology.bind({ source, destination, routingKey: '', arguments: NO_FIELDS });
      },
      isBound: (queueId) => topology.catalog.bindingsTo(queueId).size > 0,
      declare: (queueId, flags) =>
        topology.addQueue('/', { name: 'q', arguments: NO_FIELDS, ...flags }, queueId, false),
      routesTo: () => topology.catalog.host('/').queues.get('q')?.id,
      knows: (queueId) => topology.catalog.byId(queueId) !== undefined,
    };
  };
  return { cutOff, failed: await open(1), declarer: await open(2), publisher: await open(3) };
}

test.each([{ exclusive: true }, { durable: true }])(
  'a queue that is declared again after a failover gets its name on all nodes, and the old one is drained: %o',
  async (flags) => {
    const { cutOff, failed, declarer, publisher } = await openCluster();
    await failed.declare('old', { exclusive: true });
    await failed.bind('old');
    cutOff.add(1);
    declarer.up.delete(1);
    await until('the declarer to drop the old queue', () => !declarer.knows('old'));
    expect(publisher.routesTo()).toBe('old');
    await declarer.declare('new', flags);
    expect(publisher.routesTo()).toBe('new');

    cutOff.clear();
    declarer.up.add(1);
    await until('the old queue to return', () => declarer.knows('old'));
    await until('the new queue to arrive', () => failed.knows('new'));
    expect([failed.routesTo(), declarer.routesTo(), publisher.routesTo()]).toEqual(['new', 'new', 'new']);

    await until('the old queue to be unbound', () => !publisher.isBound('old'));
    expect(failed.knows('old')).toBe(true);
    failed.counts.messages = 0;
    declarer.counts.messages = 0;
    await until('the old queue to be deleted', () => !failed.knows('old') && !publisher.knows('old'));
    expect([failed.routesTo(), declarer.routesTo(), publisher.routesTo()]).toEqual(['new', 'new', 'new']);
  },
  20_000,
);

test.each(['abcde', 'edcba', 'cebda'])('queues of one name rank the same in any order of arrival: %s', (order) => {
  const dated = (declaredAt) => ({ node: 1, declaredAt });
  const queues = { a: {}, b: dated(3), d: dated(2), c: dated(2), e: dated(1) };
  const catalog = new Catalog({ open: () => ({ close() {} }), topicOf: (_, name) => name });
  for (const id of order) catalog.set(id, { kind: 'queue', vhost: '/', name: 'q', id, arguments: [], ...queues[id] });
  for (const id of Object.keys(queues)) {
    expect(catalog.host('/').queues.get('q').id).toBe(id);
    catalog.set(id, undefined);
  }
});
