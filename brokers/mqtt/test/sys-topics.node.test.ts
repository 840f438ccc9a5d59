import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Peer } from './peer.ts';
import { startBroker } from './start-broker.ts';

/** Collects values until no more arrive, keyed by their names after `$SYS/broker/`. */
async function collectSysValues(peer) {
  const found = {};
  for (let packet = await peer.next(); packet.cmd !== undefined; packet = await peer.next(150))
    found[packet.topic.replace('$SYS/broker/', '')] = packet.payload.toString();
  return found;
}

test('a dashboard gets the broker state under the mosquitto names, and changed values every 10 s', async () => {
  const clock = new VirtualClock();
  const { port } = await startBroker({}, { clock });
  const dashboard = await Peer.connect(port, 'dashboard');
  expect(await dashboard.subscribe('$SYS/broker/#', { qos: 0 })).toEqual([0]);
  expect(await collectSysValues(dashboard)).toMatchObject({
    version: expect.stringMatching(/^RobustMQ \d/),
    uptime: '0 seconds',
    'clients/connected': '1',
    'messages/received': '2',
    'publish/messages/received': '0',
    'bytes/received': expect.stringMatching(/^[1-9]\d+$/),
    'load/bytes/received/1min': '0.00',
    'subscriptions/count': '0',
    'retained messages/count': '0',
  });
  const other = await Peer.connect(port, 'other');
  for (let at = 1; at <= 6; at++) await other.publish('a', 'x', { messageId: at });
  await clock.advance(10_000);
  const changed = await collectSysValues(dashboard);
  expect(changed).toMatchObject({ uptime: '10 seconds', 'clients/connected': '2', 'publish/messages/received': '6' });
  expect(changed).not.toHaveProperty('version');
  // the one-minute moving average after 10 s at 36 messages per minute
  expect(Number(changed['load/publish/received/1min'])).toBeCloseTo(36 * (1 - Math.exp(-1 / 6)), 1);
});

test('[MQTT-4.7.2-1] # does not match the broker state, and clients cannot publish it', async () => {
  const { port } = await startBroker();
  const client = await Peer.connect(port, 'client');
  await client.subscribe('#');
  await client.publish('$SYS/broker/version', 'mine');
  await client.publish('a', 'x', { messageId: 2 });
  expect(await client.atLeast(1)).toEqual(['x']);
  const late = await Peer.connect(port, 'late');
  await late.subscribe('$SYS/broker/version');
  expect(await late.atLeast(1)).toEqual([expect.stringMatching(/^RobustMQ/)]);
});

test('[MQTT-3.3.1-10, 3.3.1-11] retain handling also applies to the broker state', async () => {
  const { port } = await startBroker({}, { clock: new VirtualClock() });
  const client = await Peer.connect(port, 'client');
  for (const rh of [2, 1]) expect(await client.subscribe('$SYS/broker/version', { qos: 0, rh })).toEqual([0]);
  await client.subscribe('$SYS/broker/uptime', { qos: 0, rh: 1 });
  expect(await client.take(1)).toEqual(['0 seconds']);
});

test('a change reaches a subscriber although another client subscribes before the next update', async () => {
  const clock = new VirtualClock();
  const { port } = await startBroker({}, { clock });
  const dashboard = await Peer.connect(port, 'dashboard');
  await dashboard.subscribe('$SYS/broker/clients/connected', { qos: 0 });
  expect(await dashboard.take(1)).toEqual(['1']);
  await (await Peer.connect(port, 'probe')).subscribe('$SYS/broker/uptime');
  await clock.advance(10_000);
  expect(await dashboard.take(1)).toEqual(['2']);
});
