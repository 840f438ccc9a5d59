import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commitOffset } from '../../../../test/support/group-wire.ts';
import { KafkaWire } from '../../../../test/support/kafka-wire.ts';
import { command, configIn, portOf, urlOf } from '../../support/node-fixture.ts';

const pem = (name) => fileURLToPath(new URL(`../../../../test/support/certificates/${name}.pem`, import.meta.url));
const tls = { certificate: pem('server'), key: pem('server-key'), clientAuthorities: pem('authority') };

/** Two complete nodes in this process that share a Meta and authenticate each other with certificates. */
const meta = new MemoryMeta();
const folder = await mkdtemp(join(tmpdir(), 'robust-cluster-'));
const nodes = [];
const POLL_OPTIONS = { timeout: 20_000 };
const clients = [];

beforeAll(async () => {
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  for (const id of [1, 2]) {
    const config = await configIn(folder, [
      `node.id=${id}`,
      `data=./${id}`,
      'defaults.shards=4',
      `cluster.tls=${JSON.stringify(tls)}`,
    ]);
    nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
  }
});

afterAll(async () => {
  for (const client of clients) await client.endAsync(true);
  for (const node of nodes) await node.stop();
  await rm(folder, { recursive: true, force: true });
});

async function connect(node) {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`);
  clients.push(client);
  return client;
}

test('a message published on one node reaches the subscribers of both exactly once', async () => {
  const at = { one: await connect(nodes[0]), two: await connect(nodes[1]) };
  const got = [];
  for (const [name, client] of Object.entries(at)) {
    client.on('message', (topic, payload) => got.push(`${name}: ${topic} ${payload}`));
    await client.subscribeAsync('news/#', { qos: 1 });
  }
  const expected = [];
  for (const [from, client] of Object.entries(at))
    for (const qos of [0, 1])
      for (let i = 0; i < 10; i++) {
        await client.publishAsync(`news/${i}`, `of ${from} with QoS ${qos}`, { qos });
        for (const to of Object.keys(at)) expected.push(`${to}: news/${i} of ${from} with QoS ${qos}`);
      }
  await expect.poll(() => got.length, { timeout: 20_000 }).toBeGreaterThanOrEqual(expected.length);
  expect(got.toSorted()).toEqual(expected.toSorted());
});

test("each node's Admin API writes and reads all shards", async () => {
  await nodes[0].storage.createTopic('orders');
  await expect.poll(() => nodes[1].storage.topic('orders')).toBeDefined();
  const records = [0, 1, 2, 3].map((shard) => ({ shard, value: `${shard}` }));
  for (const node of nodes) {
    const written = await fetch(`${urlOf(node)}/api/v1/topics/orders/records`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ records }),
    });
    expect([written.status, await written.text()]).toEqual([200, expect.stringContaining('written')]);
  }
  for (const node of nodes)
    for (const shard of [0, 1, 2, 3]) {
      const read = await fetch(`${urlOf(node)}/api/v1/topics/orders/records?shard=${shard}`);
      expect((await read.text()).trim().split('\n')).toHaveLength(2);
    }
});

test('each node lists the clients of both, and can disconnect any of them', async () => {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(nodes[1], 'mqtt')}`, {
    clientId: 'there',
    reconnectPeriod: 0,
  });
  clients.push(client);
  const list = async () => {
    const answer = await (await fetch(`${urlOf(nodes[0])}/api/v1/clients`)).json();
    return answer.clients.filter(({ clientId }) => clientId === 'there').map(({ node }) => node);
  };
  expect(await list()).toEqual([2]);
  const closed = new Promise((resolve) => client.once('close', resolve));
  const answer = await fetch(`${urlOf(nodes[0])}/api/v1/clients/there`, { method: 'DELETE' });
  expect(await answer.json()).toEqual({ disconnected: 1 });
  await closed;
  expect(await list()).toEqual([]);
});

test('each node lists, describes and deletes the consumer groups of both nodes', async () => {
  await nodes[0].storage.createTopic('read');
  await expect.poll(() => nodes[1].storage.topic('read'), POLL_OPTIONS).toBeDefined();
  const groups = ['a', 'b', 'c', 'd', 'e', 'f'];
  const shard = { topic: 'read', partition: 0 };
  const wires = await Promise.all(nodes.map((node) => KafkaWire.open(portOf(node, 'kafka'))));
  // one of the two nodes is the group's coordinator
  const commit = async (group) => {
    const member = { group, generation: -1, memberId: '' };
    return Promise.all(wires.map((wire) => commitOffset(wire, member, shard, 0)));
  };
  for (const group of groups) await expect.poll(() => commit(group), POLL_OPTIONS).toContain(0);
  for (const wire of wires) wire.close();
  for (const value of ['deleted', 'x']) await command(['pub', 'read', value, '--shard', '0'], { node: nodes[0] });
  await nodes[0].storage.shard(nodes[0].storage.topic('read'), 0).trim(1);
  for (const node of nodes) {
    const listed = JSON.parse((await command(['group', 'ls', '--json'], { node })).out);
    expect(listed.map(({ group }) => group)).toEqual(groups);
    for (const { lag } of listed) expect(lag).toEqual({ records: 1, unknownShards: 0 });
    for (const group of groups) expect((await command(['group', 'describe', group], { node })).out).toMatch(/lag 1\n/);
  }
  for (const group of groups) expect((await command(['group', 'delete', group], { node: nodes[1] })).error).toBe('');
  expect((await command(['group', 'describe', 'a'], { node: nodes[0] })).error).toMatch(/^GROUP_UNKNOWN/);
});

test('each node reports the archives, sizes and sessions of both', async () => {
  const overrides = { engine: 'memory', shards: 32, archive: { to: 'local' } };
  await nodes[0].storage.createTopic('spread', { overrides });
  await expect.poll(() => nodes[1].storage.topic('spread'), POLL_OPTIONS).toBeDefined();
  for (let shard = 0; shard < 32; shard++)
    await command(['pub', 'spread', 'x', '--shard', `${shard}`], { node: nodes[0] });
  const ids = ['s1', 's2', 's3', 's4', 's5', 's6'];
  for (const clientId of ids)
    clients.push(await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(nodes[0], 'mqtt')}`, { clientId, clean: false }));
  for (const node of nodes) {
    const get = async (path) => (await fetch(`${urlOf(node)}/api/v1/${path}`)).json();
    const { shards } = await get('topics/spread');
    expect(new Set(shards.map(({ owner }) => owner)).size).toBe(2);
    expect((await get('archive')).shards).toHaveLength(32);
    expect((await get('usage?topic=spread')).topics[0].stored).toMatchObject([
      { bytes: 32 * shards[0].segments[0].bytes },
    ]);
    expect((await get('topics/spread/cost')).stored).toEqual((await get('usage?topic=spread')).topics[0].stored);
    expect((await get('sessions')).sessions.map(({ clientId }) => clientId).sort()).toEqual(ids);
    const metrics = await (await fetch(`${urlOf(node)}/metrics`)).text();
    const own = shards.filter(({ owner }) => owner === node.config.node.id);
    expect(metrics).toContain(
      `robust_topic_stored_bytes{topic="spread",instance="memory"} ${own.length * shards[0].segments[0].bytes}\n`,
    );
  }
});

// The final test in this file stops a node, so that test must stay last.
test('a delayed message can be listed and cancelled on any node, wherever it is stored', async () => {
  const later = async (node, ...words) => (await command(['later', ...words], { node })).out;
  const client = await connect(nodes[0]);
  const got = [];
  client.on('message', (topic) => got.push(topic));
  await client.subscribeAsync('delayed/#', { qos: 1 });
  const sender = await connect(nodes[1]);
  const names = Array.from({ length: 20 }, (_, index) => `delayed/${index}`);
  for (const seconds of [3600, 0])
    await Promise.all(names.map((name) => sender.publishAsync(`$delayed/${seconds}/${name}`, 'v', { qos: 1 })));
  await expect.poll(() => got.toSorted(), POLL_OPTIONS).toEqual(names.toSorted());
  const waiting = JSON.parse(await later(nodes[0], 'ls', '--json'));
  expect(waiting).toHaveLength(20);
  for (const [turn, { id }] of waiting.entries())
    expect(await later(nodes[turn % 2], 'cancel', 'mqtt', id)).toBe(`Cancelled ${id}.\n`);
  expect(await later(nodes[1], 'ls')).toBe('No delayed messages are pending.\n');
});

test('data on a node that is down is reported as missing, and the other shards are still searched', async () => {
  const [node] = nodes;
  const topic = await node.storage.createTopic('halved', { overrides: { engine: 'local', shards: 16 } });
  const ownedBy = (id) => node.storage.shards(topic).flatMap(({ index, owner }) => (owner === id ? index : []));
  for (let shard = 0; shard < topic.shards; shard++)
    await command(['pub', 'halved', 'x', '--shard', `${shard}`], { node });
  const [here, there] = [ownedBy(1), ownedBy(2)];
  await nodes.pop().stop();
  await expect.poll(() => node.storage.placement.nodes().length, POLL_OPTIONS).toBe(1);
  const get = async (path) => (await fetch(`${urlOf(node)}/api/v1/${path}`)).json();
  for (const path of ['archive', 'archive?topic=halved', 'usage?topic=halved', 'engines?stored'])
    expect((await get(path)).silent, path).toEqual([2]);
  const pages = [await get('topics/halved/search')];
  while (pages.at(-1).next) pages.push(await get(`topics/halved/search?next=${pages.at(-1).next}`));
  const shardsIn = (list) => pages.flatMap((page) => page[list].map(({ shard }) => shard));
  expect([shardsIn('records'), shardsIn('skipped')]).toEqual([here, there]);
});
