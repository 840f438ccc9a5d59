import { expect, onTestFinished, test } from 'vitest';
import { bridgesSetting, numbered, Watcher } from '../../../../test/support/bridge-site.ts';
import { scriptedBroker } from '../../../../test/support/scripted-mqtt-broker.ts';
import { Site } from './site.ts';

test("a restored node sends a bridge's backlog", async () => {
  let isDown = true;
  const hub = await scriptedBroker({ connack: () => ({ reasonCode: isDown ? 0x88 : 0 }) });
  onTestFinished(() => hub.close());
  const bridge = { name: 'hub', address: hub.address, topics: [{ pattern: 'a/#' }] };
  const site = await Site.open(['snapshots.dir=./snapshots', bridgesSetting([bridge])]);
  const old = await site.start();
  const client = await Watcher.open(old.listeners().find(({ protocol }) => protocol === 'mqtt').port);
  await client.publish('a/b', numbered(50)).finally(() => client.close());
  const { name } = await site.create(old);
  await old.stop();

  isDown = false;
  await site.restored(name);
  await expect.poll(() => hub.accepted).toEqual(numbered(50));
});
