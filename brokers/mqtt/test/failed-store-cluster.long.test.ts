import { MemoryMeta } from '@robustmq/core/testing';
import { connect as mqttConnect } from 'mqtt';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { openEngine } from '../../../core/test/cluster/nodes.ts';
import { durableMemoryEngine } from '../../../core/test/storage/durable-memory-engine.ts';
import { TwoStores } from '../../../core/test/storage/two-stores.ts';
import { Cluster } from './cluster.ts';

const mappings = ['bad', 'good'].map((topic) => ({ match: `${topic}/#`, topic }));
const PERSISTENT = { clientId: 'device', clean: false };
const eventually = (query) => expect.poll(query, { timeout: 20_000 });

type Node = Awaited<ReturnType<Cluster['start']>>;
let stores: TwoStores;
let cluster: Cluster;
let start: (id: number) => Promise<Node>;
let here: Node;
let owner: Node;

/** Node 2 owns the topic `bad`, which is on its own disk. */
beforeEach(async () => {
  stores = new TwoStores();
  cluster = new Cluster();
  const definition = { ...stores.withFaults(durableMemoryEngine()), name: 'bad' };
  const disks = await Promise.all([1, 2].map((node) => openEngine(definition, new MemoryMeta(), { node })));
  start = (id) => cluster.start(id, { settings: { mappings }, more: [['bad', disks[id - 1]]] });
  here = await start(1);
  owner = await start(2);
  for (const [name, engine] of Object.entries({ bad: 'bad', good: 'bucket' })) {
    const topic = await here.storage.createTopic(name, { overrides: { engine, shards: 1 } });
    await eventually(() => owner.storage.topic(name)).toBeDefined();
    if (here.storage.ownerOf(topic, 0).node !== 2) await here.storage.moveShard(topic, 0, 2);
    for (const { storage } of [here, owner]) await eventually(() => storage.ownerOf(topic, 0).node).toBe(2);
  }
});
afterEach(() => {
  stores.heal();
  return cluster.close();
});

async function connect({ url }: Node, options = {}) {
  const client = mqttConnect(url, { keepalive: 0, reconnectPeriod: 0, ...options });
  const messages: string[] = [];
  client.on('message', (name, value) => messages.push(`${name} ${value}`)).on('error', () => {});
  await new Promise((resolve) => client.once('connect', resolve));
  const until = async (last: string) => {
    await eventually(() => messages).toContain(last);
    return messages;
  };
  return { client, until };
}

async function publish(node: Node, name: string, value: string, retain = false) {
  const { client } = await connect(node);
  await client.publishAsync(name, value, { qos: 1, retain });
  await client.endAsync();
}

async function restartOwnerWithHungStore() {
  await owner.kill();
  stores.fault = 'hangs';
  owner = await start(2);
}

test('a subscription passes a shard that hangs on another node, and gets exactly its later messages', async () => {
  await publish(owner, 'bad/a', 'before');
  for (const name of ['bad/a', 'good/a']) await publish(owner, name, 'retained', true);
  await restartOwnerWithHungStore();
  for (const name of ['bad', 'good']) await cluster.own(`${here.storage.topic(name).id}/0`, owner, '__retained');
  // the owner's answer comes after its next append
  const shard = here.storage.shard(here.storage.topic('bad'), 0);
  const appended = Promise.withResolvers<void>();
  const offsets = shard.offsets.bind(shard);
  shard.offsets = () =>
    offsets()
      .then(() => appended.promise)
      .then(offsets);
  const { client, until } = await connect(here);
  await client.subscribeAsync('#', { qos: 1 });
  await publish(here, 'good/a', 'live');
  await until('good/a live');
  stores.heal();
  await publish(owner, 'bad/a', 'live');
  appended.resolve();
  expect(await until('bad/a live')).toEqual(['good/a retained', 'good/a live', 'bad/a retained', 'bad/a live']);
});

test.each(['#', '$share/group/#'])(
  'a session that subscribed to %s meanwhile gets them on its return',
  async (filter) => {
    await publish(owner, 'bad/a', 'before');
    await restartOwnerWithHungStore();
    const { client } = await connect(here, PERSISTENT);
    await client.subscribeAsync(filter, { qos: 1 });
    await client.endAsync();
    stores.heal();
    await publish(owner, 'bad/a', 'after');
    expect(await (await connect(here, PERSISTENT)).until('bad/a after')).toEqual(['bad/a after']);
  },
);

test.each([
  ['stop', ['bad/a after']],
  // a node that is only cut off looks the same, and could have stored that message after the SUBACK
  ['kill', ['bad/a in the open segment', 'bad/a after']],
])("subscriptions made after the owner's %s skip its sealed segments, and miss nothing", async (how, expected) => {
  await publish(owner, 'bad/a', 'sealed');
  await owner.storage.shard(owner.storage.topic('bad'), 0).log.rollNow();
  await publish(owner, 'bad/a', 'in the open segment');
  await owner[how]();
  const filters = ['#', '$share/group/#'];
  const connected = await connect(here);
  await connected.client.subscribeAsync('#', { qos: 1 });
  for (const filter of filters) {
    const { client } = await connect(here, { clientId: filter, clean: false });
    await client.subscribeAsync(filter, { qos: 1 });
    await client.endAsync();
  }
  owner = await start(2);
  await publish(owner, 'bad/a', 'after');
  expect(await connected.until('bad/a after')).toEqual(['bad/a after']);
  for (const clientId of filters) {
    const messages = await (await connect(here, { clientId, clean: false })).until('bad/a after');
    // a group that is still hosted starts at the exact offset
    expect(messages).toBeOneOf([expected, ['bad/a after']]);
  }
});
