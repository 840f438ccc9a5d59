import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { FakeStorage } from '../../../common/test/fake-storage.ts';
import { AmqpError } from '../../src/errors.ts';
import { NO_FIELDS } from '../../src/model/message.ts';
import { openVirtualHosts } from '../../src/topology/virtual-hosts.ts';

const QUEUE = { name: 'q', durable: true, exclusive: false, autoDelete: false, arguments: NO_FIELDS };
const EXCHANGE = { ...QUEUE, name: 'x', type: 'fanout', internal: false };

/** Opens a node that passes every write to Meta or to topics through `step`. */
async function open(meta, topics, step = (write) => write()) {
  const store = {
    check: () => {},
    unapplied: { report() {} },
    topicOf: (_, name) => name,
    restrictsTopic: () => false,
    isForeignTopic: () => false,
    create: ({ id }) => step(async () => topics.add(id)),
    destroy: ({ id }) => step(async () => topics.delete(id)),
    open: () => ({ counts: async () => ({ messages: 0, consumers: 0 }), close: () => {} }),
    releaseAbandoned: async (readQueueIds) => {
      store.queueIds = await readQueueIds();
    },
    close: async () => {},
  };
  const ctx = {
    ...brokerContextDefaults(),
    config: {},
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    node: { id: 1 },
    storage: new FakeStorage(),
    meta: {
      ...Object.fromEntries(['get', 'list', 'watch'].map((name) => [name, meta[name].bind(meta)])),
      commit: (mutation) => step(() => meta.commit(mutation)),
    },
  };
  const hosts = await openVirtualHosts(ctx, () => store);
  return { hosts, session: await hosts.open('/', { name: 'u' }) };
}

async function kindsIn(meta) {
  const { entries } = await meta.list({ prefix: '' });
  return entries.flatMap(({ key }) => (key.includes('/') ? key.split('/')[0] : []));
}

test('after a crash at any write, a restart leaves either the complete queue or no trace of it', async () => {
  const outcomes = [];
  for (let writes = 0, isOver = false; !isOver; writes++) {
    const [meta, topics] = [new MemoryMeta(), new Set()];
    const crashed = Promise.withResolvers();
    let left = writes;
    const { hosts, session } = await open(meta, topics, (write) =>
      left-- > 0 ? write() : new Promise(() => crashed.resolve()),
    );
    const work = async () => {
      await session.declareExchange(EXCHANGE);
      await session.declareQueue(QUEUE);
      await session.bind({
        source: 'x',
        destination: 'q',
        destinationType: 'queue',
        routingKey: '',
        arguments: NO_FIELDS,
      });
      await session.deleteQueue('q', {});
      isOver = true;
    };
    await Promise.race([work(), crashed.promise]);
    await hosts.close();

    const next = await open(meta, topics);
    await next.hosts.topology.repair();
    const queues = [...next.hosts.topology.catalog.host('/').queues.values()];
    expect([...topics]).toEqual(queues.map(({ id }) => id));
    outcomes.push((await kindsIn(meta)).join());
    await next.hosts.close();
  }
  expect(outcomes).toEqual([
    ...['', 'exchange'],
    ...Array(3).fill('exchange,queue'),
    'binding,exchange,queue',
    ...Array(4).fill('exchange'),
  ]);
});

test('a repair tells the store which queues exist', async () => {
  const { hosts, session } = await open(new MemoryMeta(), new Set());
  for (const name of ['kept', 'deleted']) await session.declareQueue({ ...QUEUE, name });
  await session.deleteQueue('deleted', {});
  const { topology } = hosts;
  await topology.repair();
  expect([...topology.store.queueIds]).toEqual([topology.catalog.host('/').queues.get('kept').id]);
  await hosts.close();
});

test('a queue whose topic cannot be created releases its name', async () => {
  const meta = new MemoryMeta();
  const refusing = { add: () => Promise.reject(new AmqpError('PRECONDITION_FAILED', 'no')), delete: () => {} };
  const { hosts, session } = await open(meta, refusing);
  await expect(session.declareQueue(QUEUE)).rejects.toThrow('no');
  expect(await kindsIn(meta)).toEqual([]);
  await hosts.close();
});

test('queues in memory and their bindings write nothing to Meta', async () => {
  const meta = new MemoryMeta();
  const { hosts, session } = await open(meta, new Set());
  for (const queue of [
    { name: '', exclusive: true },
    { durable: false, autoDelete: true },
  ]) {
    const { name } = await session.declareQueue({ ...QUEUE, ...queue });
    await session.bind({
      source: 'amq.topic',
      destination: name,
      destinationType: 'queue',
      routingKey: '#',
      arguments: NO_FIELDS,
    });
  }
  await session.close();
  expect((await meta.list({ prefix: '' })).entries).toEqual([]);
  expect(hosts.topology.catalog.size).toBe(2);
  await hosts.close();
});
