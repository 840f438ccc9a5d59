import { expect, test } from 'vitest';
import { Peer } from './peer.ts';
import { startBroker } from './start-broker.ts';
import { connectBytes, Wire } from './wire.ts';

test.each([
  [3, 'MQIsdp'],
  [4, 'MQTT'],
])(
  'a bridge, which sets the top bit of protocol level %i, gets messages from other clients but not its own',
  async (version, protocolId) => {
    const { port } = await startBroker();
    const bridge = await Peer.connect(port, 'bridge', { version, protocolId, bridgeMode: true });
    expect(bridge.connack).toMatchObject({ cmd: 'connack', returnCode: 0 });
    await bridge.subscribe('#');
    const watcher = await Peer.connect(port, 'watcher');
    await watcher.subscribe('#');
    await bridge.publish('a', 'from the other side');
    await (await Peer.connect(port, 'other')).publish('a', 'from here');
    expect(await bridge.atLeast(1)).toEqual(['from here']);
    expect(await watcher.atLeast(2)).toEqual(['from the other side', 'from here']);
  },
);

test('protocol level 0x85 identifies an MQTT 5 bridge', async () => {
  const { port } = await startBroker();
  const connect = connectBytes(5, 'bridge');
  connect[8] = 0x85;
  const wire = new Wire(port);
  wire.send(connect);
  expect([...(await wire.next()).subarray(2, 4)]).toEqual([0, 0]);
  wire.destroy();
});

test('the connection state that a bridge publishes is available to dashboards', async () => {
  const { port } = await startBroker();
  const topic = '$SYS/broker/connection/house/state';
  const bridge = await Peer.connect(port, 'bridge', { version: 4, bridgeMode: true });
  await bridge.publish(topic, '1', { retain: true });
  const dashboard = await Peer.connect(port, 'dashboard');
  await dashboard.subscribe(topic);
  expect(await dashboard.atLeast(1)).toEqual(['1']);
});
