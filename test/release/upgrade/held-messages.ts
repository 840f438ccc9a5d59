/** Release 0.1.1 does not hold messages. It must keep those that a bridge holds, and be able to retry them. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { bridgesAt, bridgesSetting, numbered, Watcher } from '../../support/bridge-site.ts';
import { scriptedBroker } from '../../support/scripted-mqtt-broker.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const bin = requireRelease('c070b21f');
const MESSAGES = numbered(300);
let answer = 0x87;
const hub = await scriptedBroker({ hasQos2: true, onPublish: () => answer });
const sets = [bridgesSetting([{ name: 'hub', address: hub.address, topics: [{ pattern: '#', qos: 2 }] }])];
const data = await mkdtemp(join(tmpdir(), 'robust-held-'));
let server = new ServerProcess({ data, sets });
try {
  await server.ready();
  await publish(MESSAGES);
  await until('the messages to be held', async () => {
    const [bridge] = await bridgesAt(server.ports.admin);
    return bridge?.held === MESSAGES.length && bridge.lag === bridge.held;
  });
  await server.stop();

  answer = 0;
  server = new ServerProcess({ data, sets, bin });
  await server.ready();
  await publish(['new']);
  await arrive(['new']);
  const admin = `http://127.0.0.1:${server.ports.admin}`;
  await promisify(execFile)(bin, [
    'dead',
    'retry',
    '.bridge-dead.held-messages-that-the-other-broker-has-refused-as-not-authorized.hub',
    '--all',
    '--admin',
    admin,
  ]);
  await arrive(MESSAGES);
  // a message of a held name that 0.1.1 leaves in flight would be sent again
  await publish(['marker'], 'other/name');
  await arrive(['marker']);
  await until('the acknowledgements', async () => (await bridgesAt(server.ports.admin))[0]?.lag === 0);
  await server.stop();

  server = new ServerProcess({ data, sets });
  await arrive(MESSAGES);
  console.log('held messages outlast a rollback to c070b21f, which can retry them');
} finally {
  await server.kill();
  hub.close();
  await rm(data, { recursive: true });
}

async function publish(payloads: readonly string[], name = 'a/b'): Promise<void> {
  const client = await Watcher.open(server.ports.mqtt);
  await client.publish(name, payloads, 2).finally(() => client.close());
}

async function arrive(payloads: readonly string[]): Promise<void> {
  await until('the messages to arrive', () => hub.accepted.length >= payloads.length);
  assert.deepEqual(hub.accepted.splice(0), payloads);
}
