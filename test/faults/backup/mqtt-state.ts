import assert from 'node:assert/strict';
import { until } from '../../support/wait.ts';
import { mqttClient } from './clients.ts';
import type { Site } from './site.ts';

/** Leaves an offline session with a missed message and a delayed one, and a retained message. */
export async function leaveMqttState(site: Site, round: number, delayMs: number): Promise<void> {
  const { client: sleeper, connected } = mqttClient(site, `sleeper-${round}`);
  await connected;
  await sleeper.subscribeAsync(`alarms/${round}`, { qos: 2 });
  await sleeper.endAsync();
  const writer = mqttClient(site, 'writer');
  await writer.connected;
  await writer.client.publishAsync(`alarms/${round}`, 'missed', { qos: 2 });
  await writer.client.publishAsync(`$delayed/${Math.ceil(delayMs / 1000)}/alarms/${round}`, 'delayed', { qos: 2 });
  await writer.client.publishAsync(`lamps/${round}`, `retained-${round}`, { qos: 2, retain: true });
  await writer.client.endAsync();
}

export async function checkMqttState(site: Site, round: number): Promise<string> {
  const expected = ['delayed', 'missed', ...Array.from({ length: round }, (_, at) => `retained-${at + 1}`)];
  const received: string[] = [];
  const { client, connected } = mqttClient(site, `sleeper-${round}`);
  client.on('message', (_, payload) => received.push(`${payload}`));
  await connected;
  await client.subscribeAsync('lamps/#', { qos: 1 });
  await until(`${expected}`, () => received.length >= expected.length || `${received}`);
  await client.endAsync();
  assert.deepEqual(received.sort(), expected);
  return `received ${received.join(', ')}`;
}
