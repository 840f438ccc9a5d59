import { once } from 'node:events';
import { join } from 'node:path';
import { MemoryMeta } from '@robustmq/core/testing';
import rhea from 'rhea';
import { expect, test } from 'vitest';
import { TLS } from '../../../../test/support/dial.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { command, portOf, urlOf } from '../../support/node-fixture.ts';
import { channelOn, http, PASSWORD, POLL_OPTIONS } from './clients.ts';

const AMQP = ['brokers.amqp.port=0', 'access.anonymous=admin'];
const ALL = { configure: '.*', write: '.*', read: '.*' };
const APP = { user: 'app' };
const get = async (node, path) => (await http(node, `GET ${path}`)).json;
const setLimit = async (node, path, value) =>
  expect(await http(node, `PUT ${path}`, { value })).toEqual({ status: 204 });
/** amqplib does not report why `connection.open` was refused. */
const expectRefusal = (node, options) => expect(channelOn(node, options)).rejects.toThrow(/ConnectionClose/);

async function refusalOverAmqp10(node, login) {
  const connection = rhea
    .create_container()
    .connect({ host: '127.0.0.1', port: portOf(node, 'amqp'), reconnect: false, ...login });
  connection.on('disconnected', () => {});
  await once(connection, 'connection_error');
  return connection.error.description;
}

test('connections and channels are counted on all nodes, until they close or their node stops', () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const nodes = [await start(1, ...AMQP), await start(2, ...AMQP), await start(3, ...AMQP)];
    const [one, two, three] = nodes;
    await http(one, 'PUT users/app', { tags: '', password: PASSWORD });
    await http(one, 'PUT permissions/%2F/app', ALL);
    const first = await channelOn(one, APP);
    await setLimit(one, 'vhost-limits/%2F/max-connections', 3);
    await setLimit(one, 'user-limits/app/max-connections', 2);
    await setLimit(one, 'user-limits/app/max-channels', 3);
    for (const node of nodes) {
      await expect.poll(() => get(node, 'user-limits'), POLL_OPTIONS).toMatchObject([{ value: { 'max-channels': 3 } }]);
      await expect.poll(async () => (await get(node, 'overview')).listeners, POLL_OPTIONS).toHaveLength(3);
    }
    const second = await channelOn(two, APP);
    await expectRefusal(three, APP);
    expect(await refusalOverAmqp10(three, { username: 'app', password: PASSWORD })).toContain(
      'user connection limit (2)',
    );
    await channelOn(three);
    expect(await refusalOverAmqp10(one)).toContain("vhost '/' refused for user 'anonymous': connection limit (3)");
    // management requests are not connections
    expect((await http(one, 'PUT exchanges/%2F/x', {})).status).toBe(201);

    await (await second.plain()).close();
    await expect((await second.plain()).checkQueue('missing')).rejects.toThrow('404');
    await second.checkExchange('x');
    await first.plain();
    second.plain().catch(() => {});
    expect(await second.closed).toMatch(/530.*user limit of \(3\)/);
    const third = await channelOn(two, APP);
    await expectRefusal(one);
    await three.stop();
    const other = await channelOn(one);
    expect(await one.metrics.text()).toMatch(/^robust_amqp_limit_refusals_total\S* 2$/m);

    expect(await get(one, 'connections/username/app')).toMatchObject([{ node: 'robustmq@1' }, { node: 'robustmq@2' }]);
    await fetch(`${urlOf(one)}/api/connections/username/app`, { method: 'DELETE', headers: { 'x-reason': 'upgrade' } });
    for (const each of [first, third]) expect(await each.closed).toContain('CONNECTION_FORCED - upgrade');
    await other.checkExchange('x');
  }));

test('max-queues refuses only new queues, also in a burst, and is deleted with its virtual host', () =>
  withNodes(undefined, async ({ start }) => {
    const node = await start(1, ...AMQP, 'brokers.amqp.virtualHosts=["shop"]');
    for (const [path, value, status] of [
      ['vhost-limits/shop/max-channels', 1, 400],
      ['vhost-limits/shop/max-queues', 1.5, 400],
      ['vhost-limits/missing/max-queues', 1, 404],
      ['user-limits/missing/max-channels', 1, 404],
    ])
      expect((await http(node, `PUT ${path}`, { value })).status, path).toBe(status);
    await setLimit(node, 'vhost-limits/shop/max-queues', 3);
    const channel = await channelOn(node, { vhost: 'shop' });
    await channel.consume('amq.rabbitmq.reply-to', () => {}, { noAck: true });
    await channel.assertQueue('own', { exclusive: true });
    const burst = await Promise.all([...'abcd'].map((name) => http(node, `PUT queues/shop/${name}`, {})));
    expect(burst.map(({ status }) => status).sort()).toEqual([201, 201, 400, 400]);
    await channel.assertQueue('own', { exclusive: true });
    await expect((await channel.plain()).assertQueue('')).rejects.toThrow(/406.*queue limit in vhost 'shop' \(3\)/);
    expect(await run(node, 'status')).toMatch(/WARNING.*max-queues of a virtual host/);
    await channel.deleteQueue('own');
    await channel.assertQueue('e');
    await setLimit(node, 'vhost-limits/shop/max-queues', -1);
    await channel.assertQueue('f');
    for (const method of ['DELETE', 'PUT']) await http(node, `${method} vhosts/shop`);
    expect(await get(node, 'vhost-limits')).toEqual([]);
  }));

test('limits and the cluster name are imported, exported, and restored from a snapshot', () =>
  withNodes(undefined, async ({ start, folder }) => {
    const snapshots = `snapshots.dir=${join(folder, 'snapshots')}`;
    const node = await start(1, ...AMQP, snapshots);
    const limits = { 'max-connections': 0 };
    const settings = {
      parameters: [{ component: 'vhost-limits', vhost: '/', name: 'limits', value: { 'max-queues': 0 } }],
      global_parameters: [{ name: 'cluster_name', value: 'east' }],
    };
    const imported = await http(node, 'POST definitions', {
      ...settings,
      queues: [{ vhost: '/', name: 'older' }],
      users: [{ name: 'app', password: PASSWORD, limits }],
      permissions: [{ user: 'app', vhost: '/', ...ALL }],
    });
    expect(imported.json.skipped).toEqual([]);
    await http(node, 'PUT users/app', { tags: 'management', password: PASSWORD });
    await run(node, 'snapshot create first');
    await command(['snapshot', 'restore', 'first', '--data', './2', '--set', snapshots], { cwd: folder });

    const restored = await start(2, ...AMQP);
    const exported = await get(restored, 'definitions');
    expect(exported).toMatchObject({ ...settings, user_limits: [{ user: 'app', value: limits }] });
    await expectRefusal(restored, APP);
    expect((await http(restored, 'PUT queues/%2F/newer', {})).status).toBe(400);
    await http(restored, 'DELETE user-limits/app/max-connections');
    expect((await channelOn(restored, APP)).connection.serverProperties.cluster_name).toBe('east');

    await setLimit(restored, 'vhost-limits/%2F/max-queues', 9);
    const again = await http(restored, 'POST definitions', exported);
    expect(again.json.skipped).toMatchObject([{ reason: 'max-queues is already 9' }]);
    expect((await get(restored, 'users/app')).limits).toEqual(limits);
  }));

test("listeners, connections and the certificate check show the node's real values", () =>
  withNodes(undefined, async ({ start }) => {
    const node = await start(1, `brokers.amqp.listeners=${JSON.stringify([{ port: 0 }, { port: 0, tls: TLS }])}`);
    const port = portOf(node, 'amqp');
    expect((await get(node, 'overview')).listeners).toMatchObject([
      { protocol: 'amqp', port },
      { protocol: 'amqp/ssl', port: portOf(node, 'amqp-tls') },
    ]);
    await channelOn(node);
    expect(await get(node, 'connections')).toMatchObject([{ host: '127.0.0.1', port, ssl: false }]);
    expect(await get(node, 'vhosts')).toMatchObject([{ cluster_state: { 'robustmq@1': 'running' } }]);
    for (const [within, status] of Object.entries({ '200/days': 200, '200/years': 503, '1/hours': 400 }))
      expect((await http(node, `GET health/checks/certificate-expiration/${within}`)).status, within).toBe(status);
  }));
