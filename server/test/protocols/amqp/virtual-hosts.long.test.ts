import { silentLogger } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { configIn, inFolder, withNode } from '../../support/node-fixture.ts';
import { channelOn, http } from './clients.ts';

const sets = ['brokers.amqp.port=0'];
const metadata = { description: 'the shop', tags: ['live'], default_queue_type: 'quorum' };
const typeOf = async (node, queue) => (await http(node, `GET queues/shop/${queue}`)).json.type;

test('the default queue type applies to new queues that name no type and can have it', () =>
  withNode({ sets }, async (node) => {
    await http(node, 'PUT vhosts/shop');
    const channel = await channelOn(node, { vhost: 'shop' });
    await channel.assertQueue('older');
    await http(node, 'PUT vhosts/shop', metadata);
    await http(node, 'PUT vhosts/shop', { description: 'changed', default_queue_type: 'undefined' });
    for (const [name, options, type] of [
      ['plain', {}, 'quorum'],
      ['plain', { arguments: { 'x-queue-type': 'quorum' } }, 'quorum'],
      ['limited', { arguments: { 'x-delivery-limit': 1 } }, 'quorum'],
      ['named', { arguments: { 'x-queue-type': 'classic' } }, 'classic'],
      ['older', {}, 'classic'],
      ['transient', { durable: false }, 'classic'],
      ['exclusive', { exclusive: true }, 'classic'],
      ['auto-delete', { autoDelete: true }, 'classic'],
      ['priorities', { maxPriority: 2 }, 'classic'],
      ['', {}, 'classic'],
    ]) {
      await channel.assertQueue(name, options);
      expect(await typeOf(node, (await channel.assertQueue(name, options)).queue), name).toBe(type);
    }
    await expect(channel.assertQueue('plain', { arguments: { 'x-queue-type': 'classic' } })).rejects.toThrow('406');
    await http(node, 'PUT vhosts/shop', { default_queue_type: 'stream' });
    await http(node, 'PUT queues/shop/log', {});
    expect(await typeOf(node, 'log')).toBe('stream');
  }));

test('metadata and queue types survive an export, an import and a restart, and an import overwrites nothing', () =>
  inFolder(async (folder) => {
    const start = async () => startNode(await configIn(folder, sets), { logger: silentLogger });
    let node = await start();
    try {
      const importHost = async (host, queue) => {
        const file = { vhosts: [{ name: 'shop', ...host }], queues: [{ vhost: 'shop', name: queue }] };
        return (await http(node, 'POST definitions', file)).json.skipped.map(({ reason }) => reason);
      };
      expect(await importHost({}, 'older')).toEqual([]);
      expect(await importHost({ metadata }, 'newer')).toEqual([]);
      expect(await importHost({ description: 'other' }, 'newer')).toEqual([expect.stringContaining('description')]);
      const exported = (await http(node, 'GET definitions')).json;
      await http(node, 'DELETE vhosts/shop');
      expect((await http(node, 'POST definitions', exported)).json.skipped).toEqual([]);
      await node.stop();
      node = await start();
      expect((await http(node, 'GET vhosts/shop')).json).toMatchObject({ ...metadata, metadata });
      const channel = await channelOn(node, { vhost: 'shop' });
      for (const queue of ['older', 'newer']) await channel.assertQueue(queue);
      expect([await typeOf(node, 'older'), await typeOf(node, 'newer')]).toEqual(['classic', 'quorum']);
    } finally {
      await node.stop();
    }
  }));
