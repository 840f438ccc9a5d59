/** Topic rules for a queue that is stored in a separate topic, `amqp-.NAME`. */
import { subjectOf } from '@robustmq/broker-common/internal/schemas';
import { silentLogger } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { describe, expect, test } from 'vitest';
import { claimAnnotations, retainedAnnotations } from '../../../../core/src/archive/archived-annotations.ts';
import { QUEUE_RULES_CHECKED_KEY } from '../../../../core/src/storage/stored/queue-rules.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { urlOf, withNode } from '../../support/node-fixture.ts';
import { channelOn, http, PASSWORD, POLL_OPTIONS, send } from './clients.ts';

const AMQP = ['brokers.amqp.port=0', 'access.anonymous=admin'];
const rules = (...list) => `topics=${JSON.stringify(list)}`;

async function appOn(node, vhost = '/') {
  await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
  await http(node, `PUT permissions/${encodeURIComponent(vhost)}/app`, { configure: '.*', write: '.*', read: '.*' });
  return channelOn(node, { user: 'app', vhost });
}

async function reject(app, text) {
  await send(app, '', 'orders', text);
  app.reject(await app.get('orders'), false);
}

const lettersIn = (node, topic) =>
  expect.poll(async () => (await http(node, `GET v1/dead-letters/${topic}`)).json.letters, POLL_OPTIONS);
const nextIn = (app, queue) =>
  expect.poll(async () => String((await app.get(queue, { noAck: true })).content), POLL_OPTIONS);

test("a rule for a queue's name chooses its engine, schema and dead-letter topic, in the default vhost only", () => {
  const long = 'q'.repeat(240);
  const topics = rules(
    { match: 'orders', deadLetterTopic: 'failed', engine: 'memory' },
    { match: 'typed', valueSchema: '%t-value' },
    { match: long, maxDeliveries: 4 },
  );
  return withNode({ sets: [...AMQP, topics] }, async (node) => {
    const app = await appOn(node);
    for (const queue of ['orders', 'typed', long]) await app.assertQueue(queue, { durable: false });
    await send(app, '', 'orders', 'bad');
    app.reject(await app.get('orders'), false);
    const letters = async () => (await http(node, 'GET v1/dead-letters/failed')).json.letters;
    await expect.poll(letters, POLL_OPTIONS).toHaveLength(1);
    expect(await run(node, 'topic describe amqp-.orders')).toMatch(/engine +memory +rule orders/);
    expect(node.storage.topic('amqp-.typed').settings.valueSchema).toBe('typed-value');
    const shortened = [...node.storage.topics()].find(({ name }) => name.startsWith('amqp-.qqq'));
    expect(shortened.settings.maxDeliveries).toBe(4);

    await http(node, 'PUT vhosts/shop');
    await (await appOn(node, 'shop')).assertQueue('orders');
    expect(node.storage.topic('amqp-shop.orders').settings.deadLetterTopic).toBeUndefined();
  });
});

test("the first rule that matches the queue's name or the topic's applies", () =>
  withNodes(undefined, async ({ start, config }) => {
    const node = await start(1, ...AMQP);
    await (await appOn(node)).assertQueue('orders', { durable: false });
    for (const [patterns, winner] of [
      [['orders', '*'], 'orders'],
      [['*s', 'ord*'], '*s'],
      [['amqp-.orders', 'orders'], 'amqp-.orders'],
      [['ord*', 'amqp-.*'], 'ord*'],
      [['amqp-*', 'orders'], 'amqp-*'],
      [['amqp-*', '*'], 'amqp-*'],
    ]) {
      await node.reload(await config(1, ...AMQP, rules(...patterns.map((match) => ({ match, maxDeliveries: 3 })))));
      expect(node.storage.topic('amqp-.orders').origins.maxDeliveries, String(patterns)).toBe(`rule ${winner}`);
    }
    const hidden = async () =>
      node.reload(await config(1, ...AMQP, rules({ match: 'ord*' }, { match: 'amqp-.orders' })));
    await expect(hidden()).rejects.toThrow('"amqp-.orders" is never reached');
    const weaker = await config(1, ...AMQP, rules({ match: 'orders', engine: 'memory' }));
    await expect(node.reload(weaker)).rejects.toThrow('amqp-.orders (engine memory');
  }));

test.each(['shop.events', '*.events', 'amqp-.*'])("a rule for %s puts the queue's name into its subject", (match) =>
  withNode({ sets: [...AMQP, rules({ match, valueSchema: '%t-value' })] }, async (node) => {
    await (await appOn(node)).assertQueue('shop.events');
    expect(subjectOf(node.storage.topic('amqp-.shop.events'), 'value')).toBe('shop.events-value');
  }),
);

test("%t in the defaults is the queue's name too, also after a restore", () => {
  const topics = rules({ match: 'amqp-.pinned', valueSchema: 'amqp-.%t-value' });
  return withNode({ sets: [...AMQP, topics, 'defaults.valueSchema="%t-value"'] }, async (node) => {
    const app = await appOn(node);
    for (const queue of ['orders', 'pinned']) await app.assertQueue(queue);
    const subject = (name) => subjectOf(node.storage.topic(name), 'value');
    expect([subject('amqp-.orders'), subject('amqp-.pinned')]).toEqual(['orders-value', 'amqp-.pinned-value']);
    // a publisher whose schema is under the other name is told so
    await expect(send(app, '', 'orders', '{}')).rejects.toThrow();

    const annotations = claimAnnotations(node.storage.topic('amqp-.orders'));
    await (await appOn(node)).deleteQueue('orders');
    await node.storage.createTopic('amqp-.orders', { overrides: { annotations } });
    expect(subject('amqp-.orders')).toBe('orders-value');
  });
});

describe('the first start on the data of an earlier release', () => {
  const annotations = { 'robust.queue-name': 'orders' };
  const [ofQueue, ofAll] = [
    { match: 'ord*', retention: { ms: '1d' } },
    { match: 'amqp-.*', retention: { ms: '30d' } },
  ];

  /** Leaves the topic `amqp-.orders` and these settings behind, as a release without the check does. */
  async function store({ config, meta }, sets, overrides = { annotations }) {
    const opened = Promise.withResolvers();
    const wrapMeta = (own) => {
      opened.resolve(meta ?? own);
      return meta ?? own;
    };
    const node = await startNode(await config(1, ...sets), { logger: silentLogger, wrapMeta });
    try {
      await node.storage.createTopic('amqp-.orders', { overrides });
      await (await opened.promise).commit({ id: 'earlier', deletes: [QUEUE_RULES_CHECKED_KEY] });
    } finally {
      await node.stop();
    }
  }

  test.each([
    ['a single node', undefined],
    ['a cluster', new MemoryMeta()],
  ])('of %s refuses rules that would give a queue another retention', (_, meta) =>
    withNodes(meta, async (nodes) => {
      await store({ ...nodes, meta }, [rules(ofQueue, ofAll)]);
      await expect(nodes.start(1, rules(ofQueue, ofAll))).rejects.toThrow(
        'amqp-.orders (retention.ms from 2592000000 to 86400000)',
      );
    }),
  );

  test('accepts the corrected rules, and later starts do not compare again', () =>
    withNodes(undefined, async (nodes) => {
      await store(nodes, [rules(ofQueue, ofAll)]);
      for (const [list, winner] of [
        [[ofAll, ofQueue], 'amqp-.*'],
        [[ofQueue, ofAll], 'ord*'],
        [[ofQueue, ofAll], 'ord*'],
      ]) {
        const node = await nodes.start(1, rules(...list));
        expect(node.storage.topic('amqp-.orders').origins['retention.ms']).toBe(`rule ${winner}`);
        await node.stop();
      }
    }));

  test.each([
    ['a rule for the topic', rules({ match: 'amqp-.*', valueSchema: '%t-value' }), { annotations }],
    ['the defaults, in a topic of release 0.1.2', 'defaults.valueSchema="%t-value"', {}],
  ])('refuses another subject from %s, until a rule keeps it', (_, set, overrides) =>
    withNodes(undefined, async (nodes) => {
      await store(nodes, [set], overrides);
      await expect(nodes.start(1, set)).rejects.toThrow('valueSchema from "amqp-.orders-value" to "orders-value"');
      const node = await nodes.start(1, rules({ match: 'amqp-.*', valueSchema: 'amqp-.%t-value' }));
      expect(subjectOf(node.storage.topic('amqp-.orders'), 'value')).toBe('amqp-.orders-value');
    }),
  );

  test('accepts rules whose meaning is the same', () =>
    withNodes(undefined, async (nodes) => {
      const sets = ['defaults.keySchema="%t-key"', rules({ ...ofQueue, valueSchema: '%t-value' }, { match: '*' })];
      await store(nodes, sets);
      const { settings } = (await nodes.start(1, ...sets)).storage.topic('amqp-.orders');
      expect([settings.keySchema, settings.valueSchema]).toEqual(['orders-key', 'orders-value']);
    }));
});

describe('dead letters that reach a separate topic before its queue is declared', () => {
  const sets = [...AMQP, rules({ match: 'orders', deadLetterTopic: 'amqp-.failed' })];

  test.each([{}, { maxPriority: 2 }])('are delivered by a queue with the options %o', (options) =>
    withNode({ sets }, async (node) => {
      const app = await appOn(node);
      await app.assertQueue('orders');
      await reject(app, 'early');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      await Promise.all([app, await app.plain()].map((channel) => channel.assertQueue('failed', options)));
      await nextIn(app, 'failed').toBe('early');
      await reject(app, 'late');
      await nextIn(app, 'failed').toBe('late');
      await app.deleteQueue('failed');
      await expect.poll(() => node.storage.topic('amqp-.failed'), POLL_OPTIONS).toBeUndefined();
    }),
  );

  test("are delivered if the setting was the topic's own, and get the rule for the queue's name", () =>
    withNode({ sets: [...AMQP, rules({ match: 'failed', maxDeliveries: 7 })] }, async (node) => {
      const app = await appOn(node);
      await app.assertQueue('orders');
      await run(node, 'topic alter amqp-.orders --dead-letter-topic amqp-.failed');
      await reject(app, 'early');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      await app.deleteQueue('orders');
      await app.assertQueue('failed');
      await nextIn(app, 'failed').toBe('early');
      expect(node.storage.topic('amqp-.failed').settings.maxDeliveries).toBe(7);
    }));

  test('are delivered in another virtual host', () =>
    withNode(
      {
        sets: [...AMQP, 'defaults.shards=3', rules({ match: 'amqp-shop.orders', deadLetterTopic: 'amqp-shop.failed' })],
      },
      async (node) => {
        await http(node, 'PUT vhosts/shop');
        const app = await appOn(node, 'shop');
        await app.assertQueue('orders');
        await reject(app, 'early');
        await lettersIn(node, 'amqp-shop.failed').toHaveLength(1);
        expect(node.storage.topic('amqp-shop.failed').shards).toBe(3);
        await app.assertQueue('failed');
        await nextIn(app, 'failed').toBe('early');
      },
    ));

  test('are delivered after a restore from the archive', () =>
    withNode({ sets }, async (node) => {
      const app = await appOn(node);
      await app.assertQueue('orders');
      await reject(app, 'early');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      const annotations = retainedAnnotations(node.storage.topic('amqp-.failed'));
      await node.storage.deleteTopic('amqp-.failed');
      await node.storage.createTopic('amqp-.failed', { overrides: { annotations, shards: 2 } });
      await reject(app, 'restored');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      await app.assertQueue('failed');
      await nextIn(app, 'failed').toBe('restored');
    }));

  test('do not open a topic that existed before, although the configuration names it', () =>
    withNode({ sets }, async (node) => {
      const app = await appOn(node);
      await node.storage.createTopic('amqp-.failed');
      await app.assertQueue('orders');
      await reject(app, 'early');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      await expect(app.assertQueue('failed')).rejects.toThrow('403');
    }));

  test('stay closed to a user who has a deny rule for their topic', () =>
    withNode({ sets }, async (node) => {
      const app = await appOn(node);
      await app.assertQueue('orders');
      await reject(app, 'early');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      await run(node, 'acl add deny app read topic amqp-.failed');
      await expect(app.assertQueue('failed')).rejects.toThrow('403');
    }));

  test('stay closed to such a user in another virtual host', () =>
    withNode(
      { sets: [...AMQP, rules({ match: 'amqp-shop.orders', deadLetterTopic: 'amqp-shop.failed' })] },
      async (node) => {
        await http(node, 'PUT vhosts/shop');
        const app = await appOn(node, 'shop');
        await app.assertQueue('orders');
        await reject(app, 'early');
        await lettersIn(node, 'amqp-shop.failed').toHaveLength(1);
        await run(node, 'acl add deny app read topic amqp-shop.failed');
        await expect(app.assertQueue('failed')).rejects.toThrow('403');
      },
    ));

  test("stay closed if the deny rule also covers the queue's name, since a queue can expire with them", () =>
    withNode({ sets }, async (node) => {
      await run(node, 'acl add deny app delete topic *');
      const app = await appOn(node);
      await app.assertQueue('orders');
      await reject(app, 'early');
      await lettersIn(node, 'amqp-.failed').toHaveLength(1);
      await expect(app.assertQueue('failed', { expires: 100 })).rejects.toThrow('403');
    }));

  test('get the shards of a rule that names their topic', () =>
    withNode(
      {
        sets: [
          ...AMQP,
          rules({ match: 'orders', deadLetterTopic: 'amqp-dead.all' }, { match: 'amqp-dead.*', shards: 4 }),
        ],
      },
      async (node) => {
        const app = await appOn(node);
        await app.assertQueue('orders');
        await reject(app, 'early');
        await expect.poll(() => node.storage.topic('amqp-dead.all')?.shards, POLL_OPTIONS).toBe(4);
      },
    ));

  test('do not keep a queue from being declared if they went to the topic of its name, and stay closed to it', () =>
    withNode({ sets: [...AMQP, rules({ match: 'orders', deadLetterTopic: 'failed' })] }, async (node) => {
      const app = await appOn(node);
      await app.assertQueue('orders');
      await reject(app, 'early');
      await lettersIn(node, 'failed').toHaveLength(1);
      await app.assertQueue('failed');
      expect(await app.get('failed')).toBe(false);
      await app.deleteQueue('failed');
      await lettersIn(node, 'failed').toHaveLength(1);
    }));
});

test('a restored separate topic of unknown origin opens to users who have rules for it and for the queue', () =>
  withNode({ sets: AMQP }, async (node) => {
    const annotations = { 'robust.hold': JSON.stringify({ id: 'source', name: 'a queue', isRestored: true }) };
    await node.storage.createTopic('amqp-.orders', { overrides: { annotations } });
    const declare = async () => (await appOn(node)).assertQueue('orders');
    await run(node, 'acl add allow app create,read,write topic orders');
    await expect(declare()).rejects.toThrow('403');
    await run(node, 'acl add allow app create,read,write topic amqp-.orders');
    await declare();
    const app = await appOn(node);
    await send(app, '', 'orders', 'm');
    await nextIn(app, 'orders').toBe('m');
    expect(node.storage.topic('orders')).toBeUndefined();
  }));

test("a queue refuses messages while only a subject with its topic's name has a schema", () =>
  withNode({ sets: [...AMQP, 'defaults.valueSchema="%t-value"'] }, async (node) => {
    const register = (subject, type) =>
      fetch(`${urlOf(node)}/subjects/${subject}/versions`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ schemaType: 'JSON', schema: JSON.stringify({ type }) }),
      });
    const publish = async (text) => send(await appOn(node), '', 'orders', text);
    await (await appOn(node)).assertQueue('orders');
    await register('amqp-.orders-value', 'object');
    await expect(publish('{}')).rejects.toThrow();
    await register('orders-value', 'object');
    await publish('{}');
  }));

test('a producer cannot choose the schema of a queue that is not declared yet', () =>
  withNode({ sets: [...AMQP, rules({ match: 'amqp-.orders', valueSchema: '%t-value' })] }, async (node) => {
    await appOn(node);
    await run(node, 'acl add allow app write topic *');
    const register = (subject) =>
      fetch(`${urlOf(node)}/subjects/${subject}/versions`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', authorization: `Basic ${btoa(`app:${PASSWORD}`)}` },
        body: JSON.stringify({ schemaType: 'JSON', schema: '{}' }),
      });
    expect([(await register('other-value')).status, (await register('orders-value')).status]).toEqual([200, 403]);
  }));

describe('a deadLetterTopic that names a queue', () => {
  const withTarget = (deadLetterTopic, body) =>
    withNode({ sets: [...AMQP, rules({ match: 'orders', deadLetterTopic })] }, async (node) =>
      body(node, await appOn(node)),
    );

  test.each(['before', 'after'])('reaches it in its separate topic, if it is declared %s the first letter', (when) =>
    withTarget('failed', async (node, app) => {
      await app.assertQueue('orders');
      if (when === 'after') {
        await reject(app, 'early');
        await lettersIn(node, 'failed').toHaveLength(1);
      }
      await app.assertQueue('failed');
      await reject(app, 'bad');
      await nextIn(app, 'failed').toBe('bad');
      expect((await http(node, 'GET v1/dead-letters')).json.topics).toContainEqual({
        name: 'amqp-.failed',
        of: ['amqp-.orders'],
      });
    }),
  );

  test('reaches it in the topic of its name, if it names the separate one', () =>
    withTarget('amqp-.failed', async (node, app) => {
      await run(node, 'acl add allow app read,write topic failed');
      for (const queue of ['orders', 'failed']) await app.assertQueue(queue);
      await reject(app, 'bad');
      await nextIn(app, 'failed').toBe('bad');
      expect(node.storage.topic('amqp-.failed')).toBeUndefined();
    }));

  test("does not return that queue's own rejected messages to it", () =>
    withNode({ sets: [...AMQP, 'defaults.deadLetterTopic=failed'] }, async (node) => {
      const app = await appOn(node);
      for (const queue of ['orders', 'failed']) await app.assertQueue(queue);
      await reject(app, 'bad');
      await expect.poll(async () => (await app.checkQueue('failed')).messageCount, POLL_OPTIONS).toBe(1);
      app.reject(await app.get('failed'), false);
      await lettersIn(node, 'failed').toHaveLength(1);
      expect(await app.get('failed')).toBe(false);
    }));

  test('does not open the records of another protocol to a user with only a RabbitMQ permission', () =>
    withTarget('failed', async (node, app) => {
      await app.assertQueue('failed');
      await run(node, 'topic create orders');
      const admin = await channelOn(node);
      await admin.assertQueue('orders');
      await reject(admin, 'secret');
      await lettersIn(node, 'failed').toHaveLength(1);
      expect(await app.get('failed')).toBe(false);
    }));

  test('does not write to a queue that is denied to the user who set it', () =>
    withNode({ sets: AMQP }, async (node) => {
      const app = await appOn(node);
      for (const queue of ['orders', 'failed']) await app.assertQueue(queue);
      await http(node, 'PUT v1/users/ops', { role: 'write', password: PASSWORD });
      await run(node, 'acl add allow ops alter,alter-configs topic amqp-.orders');
      await run(node, 'acl add deny ops write topic amqp-.failed');
      const settings = { deadLetterTopic: 'failed' };
      expect((await http(node, 'PATCH v1/topics/amqp-.orders', { settings }, 'ops')).status).toBe(200);
      await reject(app, 'bad');
      await lettersIn(node, 'failed').toHaveLength(1);
      expect(await app.get('failed')).toBe(false);
    }));
});
