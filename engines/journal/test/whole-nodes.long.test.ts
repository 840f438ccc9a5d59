import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { metaOfInstance } from '@robustmq/core/internal/engine';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test } from 'vitest';
import { configIn, urlOf } from '../../../server/test/support/node-fixture.ts';
import { segmentCodec } from '../src/rows.ts';
import { SMALL_CONFIG } from './ensemble.ts';
import { nodesOf, until } from './nodes.ts';

test("a topic's replicas follow roles, zones, replication settings and drains", async () => {
  const meta = new MemoryMeta();
  const broker = await startCluster(meta, ['roles=[meta, broker]', 'node.zone=a', 'node.zone=a', 'node.zone=b']);
  const { storage } = broker;
  const { id } = await storage.createTopic('orders', {
    overrides: { engine: 'journal', engineSettings: { replicas: 1 } },
  });
  const url = `${urlOf(broker)}/api/v1/topics/orders`;
  const send = (method, path, body) =>
    fetch(url + path, { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
  const write = async () => expect((await send('POST', '/records', { records: [{ value: 'x' }] })).status).toBe(200);
  const alter = async (engineSettings) => (await send('PATCH', '', { settings: { engineSettings } })).text();
  const rows = async () => {
    const { entries } = await metaOfInstance(meta, 'journal').list({ prefix: `segment/${id.replaceAll('-', '')}` });
    return entries.map(({ key, value }) => segmentCodec.decode(value, key));
  };
  const allOn = (nodes) =>
    until(async () => {
      for (const row of await rows()) expect(nodesOf(row)).toEqual(nodes);
    });

  await write();
  expect(await alter({ replicas: 2, quorum: 3 })).toContain('TOPIC_INVALID');
  await alter({ replicas: 3 });
  await allOn([2, 3, 4]);
  await write();
  await alter({ replicas: 3, quorum: 3 });
  await write();
  expect((await rows()).slice(0, 3).map(({ quorum }) => quorum)).toEqual([1, 2, 3]);
  await alter({ replicas: 2 });
  await allOn([expect.any(Number), 4]);
  await storage.cluster.drain(4, { force: true });
  await allOn([2, 3]);
  expect((await (await fetch(`${url}/records?shard=0`)).text()).trim().split('\n')).toHaveLength(3);
}, 240_000);

/**
 * Starts one node for each entry of `settings`, with that entry as a configuration override.
 * @returns the first node
 */
async function startCluster(meta, settings) {
  const folder = await mkdtemp(join(tmpdir(), 'journal-nodes-'));
  const nodes = [];
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  });
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  const shared = [
    `engines.journal=${JSON.stringify({ use: 'journal', ...SMALL_CONFIG })}`,
    'storage.maintenanceIntervalMs=200',
  ];
  for (const own of settings) {
    const id = nodes.length + 1;
    const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, own, ...shared]);
    nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
  }
  return nodes[0];
}
