/** Which topic a queue gets, and what happens to the queue when that topic is deleted. */
import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import amqp from 'amqplib';
import { expect, test } from 'vitest';
import { Peer } from '../../../../brokers/mqtt/test/peer.ts';
import { connectHttp } from '../../../../test/clients/access/http-client.ts';
import { command, configIn, inFolder, portOf, withNode } from '../../support/node-fixture.ts';

const sets = ['brokers.amqp.port=0', 'access.anonymous=admin'];
const RETAIN = [{ key: 'robust.mqtt.retain', value: '1' }];
const password = 'a-secret-word';

const http = (node, user) => connectHttp({ admin: portOf(node, 'admin') }, user && { user, password }).ask;
const run = async (node, line) => (await command(line.split(' '), { node })).out;
const write = (node, topic, value) => http(node)('POST', `/api/v1/topics/${topic}/records`, { records: [{ value }] });

/** Connects as a new user with RabbitMQ's usual permission. */
async function channelOf(node, user, role = 'none') {
  await http(node)('PUT', `/api/v1/users/${user}`, { role, password });
  await http(node)('PUT', `/api/permissions/%2F/${user}`, { configure: '.*', write: '.*', read: '.*' });
  const connection = await amqp.connect(`amqp://${user}:${password}@127.0.0.1:${portOf(node, 'amqp')}`);
  return (await connection.on('error', () => {}).createConfirmChannel()).on('error', () => {});
}

/** Sends `last`, and takes everything from the queue. */
async function drain(channel, queue) {
  channel.sendToQueue(queue, Buffer.from('last'));
  await channel.waitForConfirms();
  const bodies = [];
  const next = () => channel.get(queue, { noAck: true });
  for (let message = await next(); message; message = await next()) bodies.push(`${message.content}`);
  return bodies;
}

test("a queue shares the topic of its name only if its declarer has that topic's rights", () =>
  withNode({ sets }, async (node) => {
    const [app, service] = [await channelOf(node, 'app'), await channelOf(node, 'service', 'write')];
    for (const name of ['own', 'x'.repeat(216), 'x'.repeat(217), 'x'.repeat(249)]) {
      await app.assertQueue(name);
      await write(node, name, 'record');
      expect(await drain(app, name)).toEqual(['last']);
      await app.deleteQueue(name);
      expect(await http(node)('GET', `/api/v1/topics/${name}/records`)).toContain('"record"');
    }
    await service.assertQueue('shared');
    await write(node, 'shared', 'record');
    expect(await drain(app, 'shared')).toEqual(['record', 'last']);
  }));

test("delayed messages and dead letters reach a separate topic, and a deny rule for the queue's name covers it", () =>
  withNode({ sets }, async (node) => {
    const app = await channelOf(node, 'app');
    await app.assertQueue('failed');
    await app.assertQueue('jobs', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'failed' });
    await app.assertExchange('later', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
    await app.bindQueue('jobs', 'later', '');
    await http(node)('PUT', '/api/v1/users/sender', { role: 'none', password });
    for (const name of ['later', 'jobs']) await run(node, `acl add allow sender write topic ${name}`);
    const sender = await amqp.connect(`amqp://sender:${password}@127.0.0.1:${portOf(node, 'amqp')}`);
    const channel = await sender.on('error', () => {}).createChannel();
    channel.publish('later', '', Buffer.from('job'), { headers: { 'x-delay': 1 } });
    await expect.poll(async () => `${(await app.get('failed')).content}`).toBe('job');

    await http(node)('PUT', '/api/v1/users/reader', { role: 'read', password });
    const read = () => http(node, 'reader')('GET', '/api/v1/topics/amqp-.failed/records');
    expect(await read()).toContain('"job"');
    await run(node, 'acl add deny reader read topic failed');
    await expect(read()).rejects.toThrow('403');
  }));

test("a topic's user neither reads nor removes the retained message of an MQTT name with the same spelling", () =>
  withNode({ sets }, async (node) => {
    for (const user of ['device', 'service'])
      await http(node)('PUT', `/api/v1/users/${user}`, { role: 'none', password });
    await run(node, 'acl add allow device read,write mqtt-topic # --mqtt-only');
    await run(node, 'acl add allow service all topic alerts');
    const login = (username) => Peer.connect(portOf(node, 'mqtt'), username, { username, password });
    const retain = async (user, payload) => (await login(user)).publish('alerts', payload, { retain: true });
    const service = http(node, 'service');
    await retain('device', 'kept');
    await service('POST', '/api/v1/topics', { name: 'alerts' });
    await expect(service('GET', '/api/v1/retained/message?name=alerts')).rejects.toThrow('403');
    await expect(service('POST', '/api/v1/retained/delete', { filter: 'alerts' })).rejects.toThrow('403');
    for (const change of [
      () => service('POST', '/api/v1/topics/alerts/records', { records: [{ value: 'newer', headers: RETAIN }] }),
      () => service('DELETE', '/api/v1/topics/alerts'),
    ]) {
      await change();
      const device = await login('device');
      await device.subscribe('alerts');
      expect(await device.take(1)).toEqual(['kept']);
    }
  }));

test("deleting a queue's topic deletes the queue and cancels its consumers", () =>
  withNode({ sets }, async (node) => {
    const app = await channelOf(node, 'app', 'write');
    await app.assertQueue('jobs');
    const got = [];
    await app.consume('jobs', (message) => got.push(message));
    await http(node)('DELETE', '/api/v1/topics/jobs');
    await expect.poll(() => got).toEqual([null]);
    await app.assertQueue('jobs');
    expect(await drain(app, 'jobs')).toEqual(['last']);
  }));

test('a node without AMQP warns of the topics that it refuses, and a topic deleted there takes its queue along', () =>
  inFolder(async (folder) => {
    const whileRunning = async (settings, use) => {
      const node = await startNode(await configIn(folder, settings), { logger: silentLogger });
      await use(node).finally(() => node.stop());
    };
    await whileRunning(sets, async (node) => {
      const app = await channelOf(node, 'app', 'write');
      await app.assertQueue('ranked', { maxPriority: 2 });
      await app.assertQueue('plain');
      expect(await http(node)('GET', '/readyz')).not.toContain('QUEUE_NEEDS_AMQP');
    });
    await whileRunning(sets.slice(1), async (node) => {
      expect(await http(node)('GET', '/readyz')).toMatch(/QUEUE_NEEDS_AMQP.*ranked/);
      await http(node)('DELETE', '/api/v1/topics/ranked');
      expect(await http(node)('GET', '/readyz')).not.toContain('QUEUE_NEEDS_AMQP');
    });
    await whileRunning(sets, async (node) => {
      const names = async () => JSON.parse(await http(node)('GET', '/api/queues')).map(({ name }) => name);
      await expect.poll(names).toEqual(['plain']);
    });
  }));

test('a separate queue can be declared again after a topic has taken its name, but not beside an older topic', () =>
  withNode({ sets }, async (node) => {
    const app = await channelOf(node, 'app');
    await app.assertQueue('orders');
    for (const name of ['orders', 'older']) await write(node, name, 'record');
    for (const options of [{}, { deadLetterExchange: 'amq.fanout' }]) {
      await app.deleteQueue('orders');
      await app.deleteQueue('orders');
      await app.assertQueue('orders', options);
      await write(node, 'orders', 'record');
      expect(await drain(app, 'orders')).toEqual(['last']);
    }
    await app.deleteQueue('orders');
    const service = await channelOf(node, 'service', 'admin');
    await service.assertQueue('orders');
    await write(node, 'orders', 'record');
    await expect(app.get('orders')).rejects.toThrow('403');
    expect(await drain(service, 'orders')).toEqual(['record', 'last']);
    await expect((await channelOf(node, 'app')).assertQueue('older')).rejects.toThrow('403');
  }));
