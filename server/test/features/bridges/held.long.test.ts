import { heldTopicOf } from '@robustmq/core/internal/broker';
import { expect, onTestFinished, test } from 'vitest';
import { BridgeSite, bridgesAt, bridgesSetting, numbered, Watcher } from '../../../../test/support/bridge-site.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { scriptedBroker } from '../../../../test/support/scripted-mqtt-broker.ts';
import { DEAD_LETTERS } from '../../../src/admin/paths.ts';
import { inFolder } from '../../support/node-fixture.ts';

const MESSAGES = numbered(600);

async function openHub() {
  const hub = await scriptedBroker({ hasQos2: true, onPublish: (text) => hub.answer(text) });
  onTestFinished(() => hub.close());
  const sets = [bridgesSetting([{ name: 'hub', address: hub.address, topics: [{ pattern: 'a/#', qos: 2 }] }])];
  return Object.assign(hub, { answer: () => 0x87, sets });
}

async function publish(port, qos) {
  const client = await Watcher.open(port);
  await client.publish('a/b', MESSAGES, qos).finally(() => client.close());
}

test.each([1, 2])('messages of QoS %i survive kill -9 while they are being held and being sent', async (qos) => {
  const [hub, site] = [await openHub(), new BridgeSite()];
  onTestFinished(() => site.close());
  await site.start(hub.sets);
  await publish(site.port, qos);
  await expect.poll(async () => (await site.bridge('hub')).held).toBeGreaterThan(0);
  await site.server.kill();
  await site.start();
  await new Promise((resolve) => {
    hub.answer = (text) => {
      if (text === '100') resolve(site.server.kill());
      return 0;
    };
  });
  hub.answer = () => 0;
  await site.start();
  await expect.poll(() => [...new Set(hub.accepted)]).toEqual(MESSAGES);
  await site.until('hub', { held: 0, lag: 0, dropped: 0, skipped: 0 });
  if (qos === 2) expect(hub.accepted).toEqual(MESSAGES);
});

test('a rule for all topics loses neither held messages nor dead letters', async () => {
  const [hub, site] = [await openHub(), new BridgeSite()];
  onTestFinished(() => site.close());
  const rules = [
    { match: 'mqtt', engine: 'local' },
    { match: '*', engine: 'memory', messageTtlMs: 1, valueSchema: 'missing', keySchema: 'missing' },
  ];
  hub.answer = (text) => (text === '0' ? 0x99 : 0x87);
  await site.start([...hub.sets, `topics=${JSON.stringify(rules)}`]);
  await publish(site.port, 2);
  await site.until('hub', { held: 599, lag: 599, deadLetters: 1 });
  const retry = await fetch(`http://127.0.0.1:${site.server.ports.admin}${DEAD_LETTERS}/${heldTopicOf('hub')}/retry`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"ids":["0:0"]}',
  });
  expect(await retry.text(), 'a retry by hand would send it twice').toContain('their bridge retries them');
  await site.server.stop();
  hub.answer = () => 0;
  await site.start();
  await expect.poll(() => hub.accepted).toEqual(MESSAGES.slice(1));
  const dead = await fetch(`http://127.0.0.1:${site.server.ports.admin}/api/v1/topics/.bridge-dead.hub`);
  expect((await dead.json()).settings).toMatchObject({ engine: 'local', messageTtlMs: -1 });
});

test('the node that takes a bridge over sends its held messages', () =>
  inFolder(async (folder) => {
    const hub = await openHub();
    const cluster = new ClusterNodes({ folder, sets: hub.sets });
    const bridge = async () => (await bridgesAt(cluster.portsOf(2).admin))[0];
    try {
      await cluster.begin();
      await expect.poll(bridge).toMatchObject({ state: 'connected' });
      await publish(cluster.portsOf(2).mqtt, 2);
      await expect.poll(bridge).toMatchObject({ held: 600 });
      expect(await cluster.command(2, 'bridge', 'ls')).toContain('held messages: 600');
      expect(await cluster.command(2, 'dead', 'ls')).not.toContain('hub');
      await cluster.node((await bridge()).node).kill();
      hub.answer = () => 0;
      await expect.poll(() => hub.accepted, { timeout: 60_000 }).toEqual(MESSAGES);
    } finally {
      await cluster.close();
    }
  }));
