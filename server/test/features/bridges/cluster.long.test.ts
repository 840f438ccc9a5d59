import { expect, onTestFinished, test } from 'vitest';
import {
  BridgeSite,
  bridgesAt,
  bridgesSetting,
  Link,
  numbered,
  Watcher,
} from '../../../../test/support/bridge-site.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { inFolder } from '../../support/node-fixture.ts';

const FAILOVER = { timeout: 60_000 };

test('one node runs a bridge, and another takes it over after kill -9 and after a pause', () =>
  inFolder(async (folder) => {
    const hub = new BridgeSite();
    onTestFinished(() => hub.close());
    await hub.start();
    const link = await Link.open(hub.port);
    const bridge = { name: 'hub', address: link.address, topics: [{ pattern: 'a/#', direction: 'both', qos: 2 }] };
    const cluster = new ClusterNodes({ folder, sets: [bridgesSetting([bridge])] });
    const there = await Watcher.open(hub.port, 'a/out');
    const bridgeAt = async (id) => (await bridgesAt(cluster.portsOf(id).admin))[0];
    const sent = [];
    /** Publishes on both sides while the link is down. Returns the node that takes over after `fail`. */
    const failWithBacklog = async (runner, fail) => {
      const [other] = cluster.others(runner);
      const here = await Watcher.open(cluster.portsOf(other).mqtt);
      const batch = numbered(100, sent.length);
      sent.push(...batch);
      link.cut();
      await Promise.all([here.publish('a/out', batch, 2), there.publish('a/in', batch, 2)]).finally(() => here.close());
      const flowing = new Promise((resolve) => there.client.once('message', resolve));
      link.restore();
      await flowing;
      await fail();
      const isTakenOver = ({ state, node }) => state === 'connected' && node !== runner;
      await expect.poll(async () => isTakenOver(await bridgeAt(other)), FAILOVER).toBe(true);
      await expect.poll(() => there.packets.map(({ payload }) => `${payload}`), FAILOVER).toEqual(sent);
      return (await bridgeAt(other)).node;
    };
    try {
      await cluster.begin();
      for (const id of cluster.ids)
        await expect.poll(() => bridgeAt(id)).toMatchObject({ state: 'connected', node: 1, standby: [2, 3] });

      const second = await failWithBacklog(1, () => cluster.node(1).kill());
      await cluster.start(1, [], [bridgesSetting([{ ...bridge, keepAliveMs: 5000 }])]);
      await cluster.allUp();
      await expect.poll(() => bridgeAt(1)).toMatchObject({ node: second, differing: [1] });
      expect(await cluster.command(1, 'bridge', 'ls')).toContain('its settings differ on node 1');

      const third = await failWithBacklog(second, () => cluster.node(second).pause());
      cluster.node(second).resume();
      await cluster.allUp();
      await expect
        .poll(() => bridgeAt(second), FAILOVER)
        .toMatchObject({ state: 'connected', node: third, standby: cluster.others(third), lag: 0 });

      const reader = await Watcher.open(cluster.portsOf(third).mqtt);
      onTestFinished(() => reader.close());
      await reader.client.subscribeAsync('a/in', { qos: 1, properties: { userProperties: { from: 'beginning' } } });
      await expect.poll(() => reader.packets.map(({ payload }) => `${payload}`), FAILOVER).toEqual(sent);
      expect(there.packets).toHaveLength(sent.length);
    } finally {
      await Promise.all([there.close(), cluster.close(), link.close()]);
    }
  }));
