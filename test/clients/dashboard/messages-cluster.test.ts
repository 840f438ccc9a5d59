/** The views of messages and clients on one node of three, about what the other nodes received. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connectAsync } from 'mqtt';
import { afterAll, expect, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { POLL_OPTIONS, startPage } from './browser-page.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-messages-'));
const cluster = new ClusterNodes({ folder, sets: [] });
afterAll(async () => {
  await cluster.close();
  await rm(folder, { recursive: true });
});
await cluster.begin();
const [own, second, third] = cluster.ids;
const { open, confirm, expectText, card } = await startPage(`http://127.0.0.1:${cluster.portsOf(own).admin}/`);
const connect = (id, clientId) =>
  connectAsync(`mqtt://127.0.0.1:${cluster.portsOf(id).mqtt}`, { clientId, clean: false, reconnectPeriod: 0 });

test('a node shows and changes what other nodes received, and keeps working after one of them is killed', async () => {
  const client = await connect(second, 'oven');
  await client.publishAsync('plant/line-1/oven', 'hot', { qos: 1, retain: true });
  await client.publishAsync('$delayed/3600/plant/line-1/oven', 'cold', { qos: 1 });
  await open('clients/oven');
  await expectText(`to node ${second}`, card('Connections'));
  await confirm('Disconnect', 'oven');
  await expect.poll(() => client.connected, POLL_OPTIONS).toBe(false);
  await expectText('offline for', card('Persistent MQTT session'));

  await connect(third, 'door');
  await open('clients');
  await expectText(`to node ${third}`, card('Connected'));
  await cluster.node(third).kill();
  await expectText('No clients are connected', card('Connected'));
  await open('retained/plant%2Fline-1%2F');
  await expectText(/oven\s+hot/);
  await open('delayed');
  await expectText('cold');
  await open('clients/oven');
  await confirm('Delete session', 'oven');
  await expectText('has no persistent session');
}, 180_000);
