/** A promotion refuses for state that is not copied only if some is left on the promoted topics. */
import { setTimeout as sleep } from 'node:timers/promises';
import { MemoryMeta } from '@robustmq/core/testing';
import mqtt from 'mqtt';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SourceClient } from '../../../../brokers/kafka/src/mirror/client/source-client.ts';
import { CODES, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { PASSWORD as AMQP_PASSWORD, channelOn, drainQueue, send } from '../../protocols/amqp/clients.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { portOf } from '../../support/node-fixture.ts';
import { following, PASSWORD, startSite } from './site.ts';

const AMQP = 'brokers.amqp.port=0';
const PROMOTE = 'mirror promote --source old';
const LOGIN = ['sasl.mechanism=PLAIN', 'sasl.user=mirror', `sasl.password=${PASSWORD}`];
const RECIPE = ['read,describe-configs topic orders*', 'describe group *'];

async function asDevice({ node }, options, use = async (_client) => {}) {
  const url = `mqtt://127.0.0.1:${portOf(node, 'mqtt')}`;
  const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, ...options });
  await use(client);
  await client.endAsync();
}

const retain = (site, name, payload) =>
  asDevice(site, {}, (client) => client.publishAsync(name, payload, { qos: 1, retain: true }));
const subscribe = (site, clientId, filter) =>
  asDevice(site, { clientId, clean: false }, (client) => client.subscribeAsync(filter, { qos: 1 }));

async function standbyOf(primary, ...rules) {
  await primary.addUser('mirror', ...RECIPE, ...rules);
  return startSite([AMQP, ...following(primary, ...LOGIN, 'groups=[]')]);
}

/** The source then tells which kinds of state it has used, but not for which topics. */
function withoutStateAnswers() {
  const { request } = SourceClient.prototype;
  const spy = vi.spyOn(SourceClient.prototype, 'request').mockImplementation(function (broker, api, body, ...rest) {
    const isUnknown = api === 'DescribeConfigs' && body.resources[0]?.resourceName.startsWith('robustmq.state-in.');
    const sent = isUnknown ? { resources: [{ ...body.resources[0], resourceName: 'unknown' }] } : body;
    return request.call(this, broker, api, sent, ...rest);
  });
  onTestFinished(() => spy.mockRestore());
}

async function addApplication(site) {
  await site.http('PUT', '/api/v1/users/app', { role: 'none', password: AMQP_PASSWORD });
  await site.http('PUT', '/api/permissions/%2F/app', { configure: '.*', write: '.*', read: '.*' });
}

describe('a source that tells its state', () => {
  const rules = ['describe cluster'];

  test('is refused for the state on mirrored topics, until that is deleted', async () => {
    const primary = await startSite();
    for (const topic of ['orders-r', 'orders-s', 'other']) await primary.run(`topic create ${topic}`);
    for (const topic of ['orders-r', 'orders-s', 'orders-d', 'other']) await primary.run(`pub ${topic} one`);
    for (const name of ['orders-r', 'other', 'lamps/1']) await retain(primary, name, 'on');
    await subscribe(primary, 'reader', '$share/all/orders-s');
    await primary.run('later add other two --delay 1h');
    const { id } = JSON.parse(await primary.run('later add orders-d two --delay 1h --json'));
    const standby = await standbyOf(primary, ...rules);
    const refusal = await standby.run(PROMOTE).catch(({ message }) => message);
    expect(refusal).toMatch(/orders-r: the source has MQTT retained messages/);
    expect(refusal).toMatch(/orders-s: the source has MQTT sessions/);
    expect(refusal).toMatch(/orders-d: the source has delayed messages/);

    await retain(primary, 'orders-r', '');
    await asDevice(primary, { clientId: 'reader', clean: true });
    await primary.run(`later cancel orders-d ${id}`);
    await standby.run(PROMOTE);
  }, 120_000);

  test('is promoted despite an expired retained message, a session on other names, and a payload that names the topic', async () => {
    const primary = await startSite();
    await primary.run('topic create orders-r');
    for (const topic of ['orders-r', 'orders-d', 'other']) await primary.run(`pub ${topic} one`);
    const expiring = { qos: 1, retain: true, properties: { messageExpiryInterval: 1 } };
    await asDevice(primary, { protocolVersion: 5 }, (client) => client.publishAsync('orders-r', 'on', expiring));
    await primary.run('later add other {"topic":"orders-d"} --delay 1h');
    await subscribe(primary, 'lamp', 'lamps/#');
    await sleep(1000);
    await (await standbyOf(primary, ...rules)).run(PROMOTE);
  }, 120_000);

  test('is refused for a session that reads the topic through a mapping that only the source has', async () => {
    const primary = await startSite(['brokers.mqtt.mappings=[{"match":"lamps/#","topic":"orders"}]']);
    await subscribe(primary, 'lamp', 'lamps/#');
    await asDevice(primary, {}, (client) => client.publishAsync('lamps/1', 'on', { qos: 1 }));
    const standby = await standbyOf(primary, ...rules);
    await expect(standby.run(PROMOTE)).rejects.toThrow('orders: the source has MQTT sessions');
  }, 120_000);

  test('is promoted once its queue is empty, which then repeats no message', async () => {
    const primary = await startSite([AMQP]);
    const before = await channelOn(primary.node);
    for (const queue of ['orders', 'orders-unused']) await before.assertQueue(queue);
    await before.assertQueue('retry', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'orders' });
    await send(before, '', 'orders', 'a');
    await send(before, '', 'retry', 'ends with a transaction marker');
    await expect.poll(async () => (await before.checkQueue('orders')).messageCount).toBe(2);
    const [first, second] = [await before.get('orders'), await before.get('orders')];
    before.ack(second);
    const standby = await standbyOf(primary, ...rules);
    await expect(standby.run(PROMOTE)).rejects.toThrow(/^[^;]*orders: a queue reads it[^;]*$/);

    before.ack(first);
    await standby.run(PROMOTE);
    const after = await channelOn(standby.node);
    await after.assertQueue('orders');
    await send(after, '', 'orders', 'new');
    expect(await drainQueue(after, 'orders')).toEqual(['new']);
  }, 120_000);
});

test('a mirror has an MQTT name only if its source has', async () => {
  const primary = await startSite();
  await primary.run('topic create orders');
  await primary.run('pub orders-by-client one');
  const standby = await standbyOf(primary, 'describe cluster');
  const lackName = async () =>
    Promise.all(
      ['orders', 'orders-by-client'].map(async (name) =>
        (await standby.run(`topic describe ${name}`)).includes('only through a mapping'),
      ),
    );
  await expect.poll(lackName).toEqual([false, true]);
  await standby.run(PROMOTE);
  expect(await lackName()).toEqual([false, true]);
}, 120_000);

test('sessions on other names do not stop a promotion, and one that would read a later topic does', async () => {
  const primary = await startSite();
  await subscribe(primary, 'lamp', 'lamps/#');
  await subscribe(primary, 'early', '+');
  // `topic create` would leave the MQTT name to that session
  await primary.node.storage.createTopic('orders');
  await primary.run('pub orders one');
  const standby = await standbyOf(primary, 'describe cluster');
  await expect(standby.run(PROMOTE)).rejects.toThrow('orders: the source has MQTT sessions');
  await asDevice(primary, { clientId: 'early', clean: true });
  await standby.run(PROMOTE);
}, 120_000);

test(
  'a source with several nodes finds the state that any of them holds',
  () =>
    withNodes(new MemoryMeta(), async ({ start }) => {
      const [one, two] = [{ node: await start(1) }, { node: await start(2) }];
      await run(one.node, 'topic create orders');
      await run(one.node, 'pub orders one');
      const clients = ['a', 'b', 'c', 'd', 'e', 'f'];
      for (const clientId of clients) await subscribe(two, clientId, 'orders');
      const standby = await startSite(following(one));
      for (const clientId of clients) {
        await expect(standby.run(PROMOTE)).rejects.toThrow('orders: the source has MQTT sessions that');
        await asDevice(two, { clientId, clean: true });
      }
      await standby.run(PROMOTE);
    }),
  120_000,
);

test("a RocketMQ group's offset stops the promotion of its own topic only", async () => {
  const primary = await startSite(['brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0']);
  for (const topic of ['orders', 'orders-unread', 'other']) await primary.run(`pub ${topic} one`);
  const wire = new RemotingWire(portOf(primary.node, 'rocketmq-remoting'));
  for (const topic of ['orders', 'other'])
    await wire.must(CODES.commitOffset, { consumerGroup: 'g', topic, queueId: 0, commitOffset: 1 });
  wire.close();
  const standby = await startSite(following(primary));
  await expect(standby.run(PROMOTE)).rejects.toThrow(/^\w+: orders: the source has RocketMQ groups[^;]*$/);
}, 120_000);

test('a source that does not tell its state is refused, with the permission that is missing', async () => {
  const primary = await startSite();
  await primary.run('pub orders one');
  const standby = await standbyOf(primary);
  await expect(standby.run(PROMOTE)).rejects.toThrow(
    /does not tell whether it has MQTT sessions.*describe the cluster/,
  );
  await standby.run('mirror promote orders');
}, 120_000);

test('a source that tells only which kinds of state it has used is refused for them', async () => {
  const primary = await startSite();
  await primary.run('pub orders one');
  for (const payload of ['on', '']) await retain(primary, 'orders', payload);
  withoutStateAnswers();
  const standby = await standbyOf(primary, 'describe cluster');
  await expect(standby.run(PROMOTE)).rejects.toThrow(
    /has used MQTT retained messages, but does not tell whether any are left.*upgrade the source/,
  );
  expect(await standby.run('mirror promote orders')).toBe('Promoted orders. It accepts writes.\n');
}, 120_000);

test('a queue counts as not empty if the source does not tell what it has finished', async () => {
  const primary = await startSite([AMQP]);
  const channel = await channelOn(primary.node);
  await channel.assertQueue('orders');
  await send(channel, '', 'orders', 'waiting');
  withoutStateAnswers();
  const standby = await standbyOf(primary, 'describe cluster');
  await expect(standby.run(PROMOTE)).rejects.toThrow(/may not be empty.*upgrade the source/);
}, 120_000);

test.each([
  ['planned', 'mirror promote orders'],
  ['forced', `${PROMOTE} --force`],
])(
  'a %s promotion names the command that lets an application declare an inferred queue',
  async (kind, promote) => {
    const primary = await startSite([AMQP]);
    const before = await channelOn(primary.node);
    await before.assertQueue('orders');
    if (kind === 'forced') await send(before, '', 'orders', 'old');
    const standby = await standbyOf(primary);
    await expect.poll(() => standby.run('mirror verify orders'), { timeout: 20_000 }).toContain('orders: equal');
    if (kind === 'forced') await primary.node.stop();
    const output = await standby.run(promote);
    await addApplication(standby);
    const refused = await channelOn(standby.node, { user: 'app' });
    await expect(refused.assertQueue('orders')).rejects.toThrow('ACCESS_REFUSED');

    const [, repair] = output.match(/^Warning: orders: .*run: robust-server (.*)$/m) ?? [];
    expect(repair).toBeDefined();
    await standby.run(repair.replace('USER', 'app'));
    const after = await channelOn(standby.node, { user: 'app' });
    await after.assertQueue('orders');
    await send(after, '', 'orders', 'new');
    expect(await drainQueue(after, 'orders')).toEqual(kind === 'forced' ? ['old', 'new'] : ['new']);
    await after.assertQueue('orders');
  },
  120_000,
);

describe('a queue in a separate topic', () => {
  async function withWaitingMessage(...queues) {
    const primary = await startSite([AMQP]);
    await addApplication(primary);
    await primary.run('pub orders-log one');
    const channel = await channelOn(primary.node, { user: 'app' });
    for (const queue of queues) {
      await channel.assertQueue(queue);
      await send(channel, '', queue, 'waiting');
    }
    return { primary, channel };
  }

  test("is selected by the queue's name", async () => {
    const { primary } = await withWaitingMessage('orders');
    const standby = await startSite([AMQP, ...following(primary)]);
    await expect(standby.run(PROMOTE)).rejects.toThrow('amqp-.orders: a queue reads it');
  }, 120_000);

  test("that the mirror's user cannot see stops a promotion until it is empty", async () => {
    const { primary, channel } = await withWaitingMessage('orders', 'other');
    const standby = await standbyOf(primary, 'describe cluster');
    const refusal = /hides an AMQP queue that matches "orders\*" and has messages.*on amqp-\.orders\*/;
    await expect(standby.run(PROMOTE)).rejects.toThrow(refusal);
    const message = await channel.get('orders');
    await expect(standby.run('mirror verify')).rejects.toThrow(refusal);

    channel.ack(message);
    await channel.checkQueue('orders');
    const warning = 'an AMQP queue that matches "orders\\*" is not mirrored.*DescribeConfigs on amqp-\\.orders\\*';
    expect(await standby.run(`${PROMOTE} --dry-run`)).toMatch(new RegExp(warning));
    expect(await standby.run(PROMOTE)).toMatch(
      new RegExp(`^Promoted orders-log. It accepts writes.\\nWarning: ${warning}\\n$`),
    );
    const { unchecked } = JSON.parse(await standby.run(`${PROMOTE} --json`));
    expect(unchecked).toMatchObject([{ check: 'topics', message: expect.stringMatching(warning) }]);
  }, 120_000);

  test('stops a promotion while a delayed message waits for it', async () => {
    const { primary, channel } = await withWaitingMessage();
    await channel.assertQueue('orders');
    await channel.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } });
    await channel.bindQueue('orders', 'later', 'key');
    await send(channel, 'later', 'key', 'delayed', { headers: { 'x-delay': 3_600_000 } });
    const standby = await standbyOf(primary, 'describe cluster');
    await expect(standby.run(PROMOTE)).rejects.toThrow('matches "orders*" and has messages');
  }, 120_000);

  test('that the source cannot read causes a warning', async () => {
    const { primary } = await withWaitingMessage('orders');
    const standby = await standbyOf(primary, 'describe cluster');
    const { storage } = primary.node;
    const [shard] = storage.shards(storage.topic('amqp-.orders'));
    const spy = vi.spyOn(shard, 'offsets').mockRejectedValue(new Error('the disk has failed'));
    onTestFinished(() => spy.mockRestore());
    expect(await standby.run(PROMOTE)).toMatch(/^Warning: an AMQP queue that matches "orders\*" is not mirrored/m);
  }, 120_000);

  test.each([
    ['special characters', 'orders:high', 'orders*'],
    ['241 characters', `orders${'x'.repeat(235)}`, 'orders*x'],
  ])(
    'is matched by a name with %s, until its topic is mirrored or excluded',
    async (_, queue, pattern) => {
      const { primary } = await withWaitingMessage(queue);
      await primary.addUser('mirror', ...RECIPE, 'describe cluster');
      const sets = (...more) => [
        AMQP,
        ...following(primary, ...LOGIN, `topics=${JSON.stringify(['orders-log', pattern, ...more])}`),
      ];
      const standby = await startSite(sets());
      const refusal = await standby.run(PROMOTE).catch(({ message }) => message);
      expect(refusal).toMatch(/and has messages.*add that topic to the source's topics/);
      expect(refusal).not.toMatch(/high|xxx/);

      const { name } = [...primary.node.storage.topics()].find((topic) => topic.name.startsWith('amqp-'));
      await primary.run(`acl add allow mirror read,describe-configs topic ${name}`);
      await expect(standby.run(PROMOTE)).rejects.toThrow('and has messages');
      await standby.restart(sets(`!${name}`));
      expect(await standby.run(`${PROMOTE} --dry-run`)).not.toMatch(/an AMQP queue that matches/);
      await standby.restart(sets(name));
      await expect(standby.run(PROMOTE)).rejects.toThrow(/^[^;]*: a queue reads it[^;]*$/);
    },
    120_000,
  );

  test('stops a promotion if the user may only describe its name', async () => {
    const { primary } = await withWaitingMessage('orders');
    const rules = ['describe topic orders*', 'read,describe-configs topic orders-log', 'describe group *'];
    await primary.addUser('mirror', ...rules, 'describe cluster');
    const standby = await startSite(following(primary, ...LOGIN));
    await expect(standby.run(PROMOTE)).rejects.toThrow('matches "orders*" and has messages');
  }, 120_000);

  test('is not confused with a queue of the same name in another virtual host', async () => {
    const { primary } = await withWaitingMessage();
    await primary.http('PUT', '/api/vhosts/other', {});
    await primary.http('PUT', '/api/permissions/other/app', { configure: '.*', write: '.*', read: '.*' });
    const channel = await channelOn(primary.node, { user: 'app', vhost: 'other' });
    await channel.assertQueue('orders');
    await send(channel, '', 'orders', 'waiting');
    const standby = await standbyOf(primary, 'describe cluster');
    expect(await standby.run(PROMOTE)).toBe('Promoted orders-log. It accepts writes.\n');
  }, 120_000);

  test('is not disclosed if the user has no right on its name, and stops nothing if it is excluded', async () => {
    const { primary } = await withWaitingMessage('orders-secret', 'orders-old');
    await primary.addUser('mirror', ...RECIPE, 'describe cluster');
    await primary.run('acl add deny mirror all topic orders-secret');
    const standby = await startSite(following(primary, ...LOGIN, 'topics=["orders*","!orders-old"]'));
    expect(await standby.run(PROMOTE)).toBe('Promoted orders-log. It accepts writes.\n');
  }, 120_000);

  test('cannot be ruled out for a source that does not tell, so the promotion says that and names the permission', async () => {
    const { primary } = await withWaitingMessage('orders');
    withoutStateAnswers();
    const standby = await standbyOf(primary, 'describe cluster');
    const warning = /AMQP queues.*could not tell whether.*Read and DescribeConfigs on amqp-\.orders\*/;
    expect(await standby.run(PROMOTE)).toMatch(warning);
    await primary.run('acl add allow mirror read,describe-configs topic amqp-.orders*');
    await expect(standby.run(PROMOTE)).rejects.toThrow('amqp-.orders: a queue reads it');
  }, 120_000);

  test('with special characters cannot be ruled out for a source that does not tell, whatever the permissions', async () => {
    const { primary } = await withWaitingMessage('orders:high');
    withoutStateAnswers();
    const standby = await standbyOf(primary, 'describe cluster', 'read,describe-configs topic amqp-.orders*');
    expect(await standby.run(PROMOTE)).toMatch(/^Warning: .*could not tell.*special characters/m);
  }, 120_000);

  test('with special characters needs no warning if every topic is mirrored', async () => {
    const { primary } = await withWaitingMessage('orders:high');
    withoutStateAnswers();
    await primary.addUser('mirror', 'read,describe-configs topic *', 'describe cluster');
    const standby = await startSite([AMQP, ...following(primary, ...LOGIN, 'groups=[]', 'topics=["*"]')]);
    const output = await standby.run(`${PROMOTE} --dry-run`).catch(({ message }) => message);
    expect(output).toMatch(/orders_high/);
    expect(output).not.toMatch(/special characters/);
  }, 120_000);

  test('cannot be ruled out if the user may not describe the cluster', async () => {
    const { primary } = await withWaitingMessage('orders');
    const standby = await standbyOf(primary);
    await expect(standby.run(PROMOTE)).rejects.toThrow('describe the cluster');
  }, 120_000);
});
