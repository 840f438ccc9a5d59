import { generate } from 'mqtt-packet';
import { expect, onTestFinished, test } from 'vitest';
import { Wire } from '../../../../brokers/mqtt/test/wire.ts';
import { bridgesSetting } from '../../../../test/support/bridge-site.ts';
import { scriptedBroker } from '../../../../test/support/scripted-mqtt-broker.ts';
import { recordsOf, Site } from './site.ts';

async function restore(site, old, data, ...flags) {
  await site.create(old);
  await old.stop();
  const { out, error } = await site.run('restore', '--latest', '--data', data, ...flags);
  expect(error).toBe('');
  return { ...(await site.start(data)), out };
}

test('a new QoS 2 message may use a packet id that was not released at the cut', async () => {
  const publish = async (node, payload) => {
    const wire = new Wire(node.listeners().find(({ protocol }) => protocol === 'mqtt').port);
    wire.send(generate({ cmd: 'connect', clientId: 'meter', clean: false }));
    await wire.next();
    wire.send(generate({ cmd: 'publish', topic: 'readings', qos: 2, messageId: 1, payload }));
    expect(await wire.next()).toEqual(generate({ cmd: 'pubrec', messageId: 1 }));
    wire.destroy();
  };
  const site = await Site.open();
  const old = await site.start();
  await old.storage.createTopic('readings', { overrides: { shards: 1 } });
  await publish(old, 'old');
  const node = await restore(site, old, 'new', '--old-cluster-is-gone');
  await publish(node, 'new');
  const values = async () => (await recordsOf(node, 'readings')).map((record) => record.split(' ')[1]);
  await expect.poll(values).toEqual(['old', 'new']);
});

test("a bridge keeps its session at the other broker through takeovers, and a drill's has its own", async () => {
  const hub = await scriptedBroker();
  onTestFinished(() => hub.close());
  const bridge = { name: 'hub', address: hub.address, topics: [{ pattern: 'a/#' }] };
  const site = await Site.open(['snapshots.dir=./snapshots', bridgesSetting([bridge])]);
  const ids = () => hub.received('connect').map(({ clientId }) => clientId);
  let node = await site.start();
  for (const connects of [1, 2]) {
    await expect.poll(ids).toHaveLength(connects);
    node = await restore(site, node, `new${connects}`, '--old-cluster-is-gone');
    expect(node.out).not.toContain('bridges');
  }
  await expect.poll(ids).toHaveLength(3);
  const { out } = await restore(site, node, 'drill', '--set', 'brokers.kafka.advertised=127.0.0.1:9092');
  expect(out).toContain('brokers.kafka.advertised, brokers.mqtt.bridges');
  await expect.poll(() => ids().map((id) => id === ids()[0])).toEqual([true, true, true, false]);
});
