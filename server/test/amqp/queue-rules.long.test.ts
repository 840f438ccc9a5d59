/** Topic rules for a queue that is stored in a separate topic, `amqp-.NAME`. */
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, test } from 'vitest';
import { run, withNodes } from '../engine-nodes.ts';
import { withNode } from '../node-fixture.ts';
import { channelOn, http, PASSWORD, POLL_OPTIONS, send } from './clients.ts';

const AMQP = 'brokers.amqp.port=0';
const ACCEPT = 'cluster rules --apply --accept-data-loss';
const rules = (...list) => `topics=${JSON.stringify(list)}`;
const heldOf = (node) => node.status().warnings.flatMap(({ code, detail }) => (code === 'RULES_HELD' ? detail : []));

async function appOn(node, vhost = '/') {
  await http(node, 'PUT users/app', { tags: '', password: PASSWORD });
  await http(node, `PUT permissions/${encodeURIComponent(vhost)}/app`, { configure: '.*', write: '.*', read: '.*' });
  return channelOn(node, { user: 'app', vhost });
}

test("a rule for a queue's name chooses its engine, schema and dead-letter topic, in the default vhost only", () => {
  const long = 'q'.repeat(240);
  const topics = rules(
    { match: 'orders', deadLetterTopic: 'failed', engine: 'memory' },
    { match: 'typed', valueSchema: '%t-value' },
    { match: long, maxDeliveries: 4 },
  );
  return withNode({ sets: [AMQP, topics] }, async (node) => {
    const app = await appOn(node);
    for (const queue of ['orders', 'typed', long]) await app.assertQueue(queue);
    await send(app, '', 'orders', 'bad');
    app.reject(await app.get('orders'), false);
    const letters = async () => (await http(node, 'GET v1/dead-letters/failed')).json.letters;
    await expect.poll(letters, POLL_OPTIONS).toHaveLength(1);
    expect(await run(node, 'topic describe amqp-.orders')).toMatch(/engine +memory +rule orders/);
    expect(node.storage.topic('amqp-.typed').settings.valueSchema).toBe('typed-value');
    const shortened = [...node.storage.topics()].find(({ name }) => name.startsWith('amqp-.qqq'));
    expect(shortened.settings.maxDeliveries).toBe(4);
    expect(heldOf(node)).toEqual([]);

    await http(node, 'PUT vhosts/shop');
    await (await appOn(node, 'shop')).assertQueue('orders');
    expect(node.storage.topic('amqp-shop.orders').settings.deadLetterTopic).toBeUndefined();
  });
});

test('a reload applies the rule that names the queue most directly', () =>
  withNodes(undefined, async ({ start, config }) => {
    const node = await start(1, AMQP);
    await (await appOn(node)).assertQueue('orders');
    for (const [patterns, winner] of [
      [['orders', '*'], 'orders'],
      [['*', 'orders'], '*'],
      [['orders', 'amqp-.orders'], 'amqp-.orders'],
      [['ord*', 'amqp-.*'], 'amqp-.*'],
      [['amqp-*', 'orders'], 'orders'],
      [['amqp-*', '*'], 'amqp-*'],
    ]) {
      node.reload(await config(1, AMQP, rules(...patterns.map((match) => ({ match, maxDeliveries: 3 })))));
      expect(node.storage.topic('amqp-.orders').origins.maxDeliveries, String(patterns)).toBe(`rule ${winner}`);
    }
    const weaker = await config(1, AMQP, rules({ match: 'orders', engine: 'memory' }));
    expect(() => node.reload(weaker)).toThrow('amqp-.orders (engine memory');
  }));

describe.each([
  ['a single node', () => undefined, [1]],
  ['a cluster', () => new MemoryMeta(), [1, 2]],
])('on %s', (_, metaOf, ids) => {
  test('a topic of release 0.1.2 keeps the settings that protect its records, until the operator accepts the rule', () =>
    withNodes(metaOf(), async ({ start }) => {
      const topics = rules({ match: 'orders', engine: 'memory', retention: { ms: '1h' }, maxDeliveries: 3 });
      const startAll = async () => {
        const started = [];
        for (const id of ids) started.push(await start(id, topics));
        return started;
      };
      let nodes = await startAll();
      // as a deleted queue of that release leaves it, without retention of its own
      await nodes[0].storage.createTopic('amqp-.orders', { overrides: { annotations: { 'amqp.queue': 'deleted' } } });
      for (const node of nodes) await node.stop();
      nodes = await startAll();
      const settings = () => nodes.map(({ storage }) => storage.topic('amqp-.orders').settings);
      const kept = { engine: 'local', retention: { ms: 7 * 86_400_000 }, maxDeliveries: 3 };
      expect(settings()).toMatchObject(ids.map(() => kept));
      for (const node of nodes)
        expect(heldOf(node)).toEqual([expect.stringContaining('amqp-.orders (engine, retention.ms)')]);

      await run(nodes[0], ACCEPT);
      await expect.poll(settings).toMatchObject(ids.map(() => ({ engine: 'memory', retention: { ms: 3_600_000 } })));
      expect(nodes.flatMap(heldOf)).toEqual([]);
    }));
});
