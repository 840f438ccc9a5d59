import { expect } from 'vitest';
import { Peer } from './peer.ts';

export const SESSION_VARIANTS = [
  ['a clean session', {}],
  ['a persistent session', { clean: false, properties: { sessionExpiryInterval: 600 } }],
  ['a persistent session with a clean start', { properties: { sessionExpiryInterval: 600 } }],
];

/**
 * A device loses its connection and reconnects immediately, to each port in turn. Each will must arrive once, before
 * the next "online".
 */
export async function expectWillsInOrder(ports, session) {
  const watcher = await Peer.connect(ports[0], 'watcher');
  await watcher.subscribe('state', { qos: 0 });
  const expected = [];
  const rounds = 20;
  for (let round = 0; round <= rounds; round++) {
    const will = { topic: 'state', payload: `offline ${round}`, qos: 1, retain: true };
    const device = await Peer.connect(ports[round % ports.length], 'device', { ...session, will });
    await device.publish('state', `online ${round}`, { retain: true });
    expected.push(`online ${round}`);
    if (round === rounds) break;
    device.drop();
    expected.push(`offline ${round}`);
  }
  const seen = [];
  while (seen.at(-1) !== expected.at(-1)) seen.push(...(await watcher.take(1)));
  seen.push(...(await watcher.payloads()));
  expect(seen).toEqual(expected);
}
