import { join } from 'node:path';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import { encodeBatch } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { command, inFolder } from '../../../server/test/support/node-fixture.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { closeWorlds, World } from '../../common/test/state/world.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';
import { startOn } from './start-broker.ts';

const SMALL_WINDOW_SESSION = { clean: false, properties: { sessionExpiryInterval: 600, receiveMaximum: 2 } };
const TOPIC_NAMES = Array.from({ length: 9 }, (_, at) => `r/${at}`);
const NEWS_PAYLOADS = TOPIC_NAMES.map((name) => `news ${name}`);

/** Forces the broker to store the current session state, which it does before it sends an UNSUBACK. */
async function flushSession(client) {
  client.send({ cmd: 'unsubscribe', messageId: 9, unsubscriptions: ['none'] });
  while ((await client.next()).cmd === 'publish');
}

/**
 * Leaves two clients connected: one halfway through its retained messages, one with a subscription made during a
 * backlog.
 */
async function stopMidDelivery(port) {
  const publisher = await Peer.connect(port, 'office');
  for (const name of TOPIC_NAMES) await publisher.publish(name, name, { retain: true });
  const reader = await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION);
  await reader.subscribe('r/#');
  expect(await reader.take(4)).toEqual(TOPIC_NAMES.slice(0, 4));
  await flushSession(reader);
  const first = await Peer.connect(port, 'device', SMALL_WINDOW_SESSION);
  await first.subscribe('a/news');
  await first.leave();
  for (const name of TOPIC_NAMES)
    for (const kind of ['news', 'commands']) await publisher.publish(`a/${kind}`, `${kind} ${name}`);
  const second = await Peer.connect(port, 'device', SMALL_WINDOW_SESSION);
  await second.next();
  await second.next();
  expect(await second.subscribe('a/commands')).toEqual([1]);
}

async function expectPendingMessages(port) {
  await (await Peer.connect(port, 'office')).publish('a/commands', 'new');
  expect(await (await Peer.connect(port, 'reader', SMALL_WINDOW_SESSION)).atLeast(5)).toEqual(TOPIC_NAMES.slice(4));
  expect(await (await Peer.connect(port, 'device', SMALL_WINDOW_SESSION)).atLeast(NEWS_PAYLOADS.length + 1)).toEqual([
    ...NEWS_PAYLOADS,
    'new',
  ]);
}

test('a persistent session gets exactly its pending messages after kill -9, and after a restore from a snapshot', () =>
  inFolder(async (folder) => {
    const dir = join(folder, 'snapshots');
    const withServer = async (data, work) => {
      const server = new ServerProcess({ data: join(folder, data), sets: [`snapshots.dir=${dir}`] });
      try {
        await server.ready();
        await work(server.ports);
      } finally {
        await server.kill();
      }
    };
    await withServer('old', async ({ mqtt, admin }) => {
      await stopMidDelivery(mqtt);
      const created = await command(['snapshot', 'create', 'one', '--admin', `http://127.0.0.1:${admin}`]);
      expect(created).toMatchObject({ code: 0 });
    });
    await withServer('old', ({ mqtt }) => expectPendingMessages(mqtt));
    const restored = await command(['snapshot', 'restore', 'one', '--dir', dir, '--data', join(folder, 'new')]);
    expect(restored).toMatchObject({ code: 0 });
    await withServer('new', ({ mqtt }) => expectPendingMessages(mqtt));
  }));

test('a persistent session gets exactly its pending messages after the node with its connection and state is killed', async () => {
  const cluster = new Cluster();
  const [one, two, three] = [await cluster.start(1), await cluster.start(2), await cluster.start(3)];
  onTestFinished(() => cluster.close());
  for (const client of ['reader', 'device']) await cluster.own(client, three);
  await stopMidDelivery(three.port);
  await three.kill();
  await expectPendingMessages(two.port);
  await Promise.all([one.kill(), two.kill()]);
});

test.each([
  ['none of the newer fields', {}, ['missed']],
  ['pending retained messages but no position in them', { retainedOwed: ['r/#'] }, ['r/0', 'r/1', 'missed']],
])('a session that an earlier release stored with %s is resumed', async (_, fields, expected) => {
  onTestFinished(closeWorlds);
  const { storage } = (await new World().host()).node;
  const first = await startOn(storage);
  const publisher = await Peer.connect(first.port, 'office');
  for (const name of ['r/0', 'r/1']) await publisher.publish(name, name, { retain: true });
  await publisher.publish('r/2', 'missed');
  await first.broker.close();
  const away = Date.now();
  const next = [[storage.topic('mqtt').id, 0, 2]];
  const row = {
    due: away + 600_000,
    expiry: 600,
    next,
    sent: [],
    filters: [{ filter: 'r/#', qos: 1 }],
    away,
    ...fields,
  };
  const record = {
    key: Buffer.from('s\0reader'),
    value: Buffer.from(`RM\x01s${JSON.stringify(row)}`),
    timestamp: away,
  };
  const topic = await storage.internalTopic('__sessions');
  await storage.shard(topic, shardOf(Buffer.from('reader'), topic.shards)).append([encodeBatch([record])]);
  const reader = await Peer.connect((await startOn(storage)).port, 'reader', SMALL_WINDOW_SESSION);
  expect(await reader.atLeast(expected.length)).toEqual(expected);
});
