import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { SMALL_CONFIG } from '../../../../engines/journal/test/ensemble.ts';
import { freePort } from '../../../../test/support/free-port.ts';
import { command, configIn, portOf, urlOf } from '../../support/node-fixture.ts';

/** Enough groups that every node would be chosen to serve at least one. */
const GROUPS = 24;

test('a node that advertises a wrong data port is excluded, even from shared subscriptions, and reports why', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-cut-off-'));
  const meta = new MemoryMeta();
  const nodes = [];
  onTestFinished(async () => {
    for (const node of nodes.toReversed()) await node.stop();
    await rm(folder, { recursive: true, force: true });
  });
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  const sets = [
    `engines.journal=${JSON.stringify({ use: 'journal', ...SMALL_CONFIG })}`,
    'defaults.engine=journal',
    'node.drainTimeoutMs=1s',
  ];
  for (const id of [1, 2, 3]) {
    const wrong = id === 3 ? [`cluster.advertised=127.0.0.1:${await freePort()}`] : [];
    const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, ...sets, ...wrong]);
    nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
  }
  const status = async () => (await command(['cluster', 'status'], { node: nodes[0] })).out;
  await expect.poll(status).toMatch(/^3 +up, network impaired +\S+ +0 /m);
  const readyz = await fetch(`${urlOf(nodes[2])}/readyz`);
  expect([readyz.status, await readyz.text()]).toEqual([
    503,
    expect.stringMatching(/NODE_IMPAIRED.*cluster.advertised/),
  ]);

  const probe = async (node) => (await fetch(`${urlOf(node)}/readyz/node`)).status;
  expect(await Promise.all(nodes.map(probe))).toEqual([200, 200, 503]);

  await nodes[0].storage.createTopic('jobs');
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(nodes[0], 'mqtt')}`);
  onTestFinished(() => client.endAsync(true));
  let received = 0;
  client.on('message', () => received++);
  const filters = Array.from({ length: GROUPS }, (_, group) => `$share/g${group}/jobs`);
  await client.subscribeAsync(filters, { qos: 1 });
  await client.publishAsync('jobs', 'x', { qos: 1 });
  await expect.poll(() => received).toBe(GROUPS);
});
