import { onTestFinished } from 'vitest';
import { Watcher } from '../../../../test/support/bridge-site.ts';
import { scriptedBroker } from '../../../../test/support/scripted-mqtt-broker.ts';
import { bridgesSchema } from '../../src/bridges/settings.ts';
import { defaultsOf } from '../start-broker.ts';

export function bridgeTo(address, direction, patterns = ['#']) {
  const rule = defaultsOf(bridgesSchema.items.properties.topics.items);
  const topics = patterns.map((pattern) => ({ ...rule, pattern, direction }));
  return { ...defaultsOf(bridgesSchema.items), name: 'hub', address, topics, maxRestartDelayMs: 100 };
}

export async function openHub(options = {}) {
  const hub = await scriptedBroker(options);
  onTestFinished(() => hub.close());
  return hub;
}

export async function openClient(port, filter = undefined) {
  const client = await Watcher.open(port, filter, { reconnectPeriod: 0 });
  onTestFinished(() => client.close());
  return client;
}
