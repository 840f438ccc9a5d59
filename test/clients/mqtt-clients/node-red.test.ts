import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import mqtt from 'mqtt';
import { expect, inject, onTestFailed, onTestFinished, test } from 'vitest';
import { nodeRed } from './node-red.ts';

/**
 * Flows as the editor saves them: thermometer readings are republished in another unit, and Node-RED publishes its
 * online status.
 */
function flows(protocolVersion: string, name: string): readonly object[] {
  const [host, port] = inject('mqtt').split(':');
  const status = { birthTopic: `${name}/status`, birthPayload: 'online', birthRetain: 'true', birthQos: '1' };
  const will = { willTopic: `${name}/status`, willPayload: 'offline', willRetain: 'true', willQos: '1' };
  const broker = { id: 'broker', type: 'mqtt-broker', broker: host, port, protocolVersion, clientid: name };
  const func = `return { topic: '${name}/fahrenheit', payload: msg.payload.celsius * 1.8 + 32 };`;
  return [
    { id: 'flow', type: 'tab' },
    { ...broker, autoConnect: true, keepalive: '60', cleansession: true, ...status, ...will },
    ...[
      { id: 'in', type: 'mqtt in', topic: `${name}/+/celsius`, qos: '2', datatype: 'json', wires: [['convert']] },
      { id: 'convert', type: 'function', func, outputs: 1, wires: [['out']] },
      { id: 'out', type: 'mqtt out', topic: '', qos: '2', retain: 'true', wires: [] },
    ].map((node) => ({ ...node, z: 'flow', broker: 'broker' })),
  ];
}

test.each(['4', '5'])('Node-RED converts thermometer readings, with protocol version %s', async (version) => {
  const name = `red-${version}`;
  const directory = await mkdtemp(join(tmpdir(), 'robust-node-red-'));
  const red = await nodeRed(directory, flows(version, name));
  await red.restart();
  onTestFailed(() => console.error(red.log));
  onTestFinished(async () => {
    await red.kill();
    await rm(directory, { recursive: true });
  });

  const house = await mqtt.connectAsync(`mqtt://${inject('mqtt')}`);
  onTestFinished(() => house.endAsync());
  const got: Record<string, string> = {};
  house.on('message', (topic, payload) => {
    got[topic] = payload.toString();
  });
  await house.subscribeAsync([`${name}/status`, `${name}/fahrenheit`], { qos: 2 });
  await expect.poll(() => got[`${name}/status`], { timeout: 60_000 }).toBe('online');
  // Node-RED subscribes only after going online, so retain the message
  await house.publishAsync(`${name}/kitchen/celsius`, '{"celsius": 100}', { qos: 1, retain: true });
  await expect.poll(() => got[`${name}/fahrenheit`], { timeout: 60_000 }).toBe('212');
  await red.kill();
  await expect.poll(() => got[`${name}/status`], { timeout: 60_000 }).toBe('offline');
});
