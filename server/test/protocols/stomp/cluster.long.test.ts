import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StorageError, silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SMALL_CONFIG } from '../../../../engines/journal/test/ensemble.ts';
import { configIn, portOf } from '../../support/node-fixture.ts';
import { EXAMPLE, StompClient } from './stomp-client.ts';

test('an early subscriber gets each message once, although the shard changes its owner before an answer', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-stomp-'));
  const meta = new MemoryMeta();
  const nodes = [];
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true });
  });
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  const sets = [
    `engines.journal=${JSON.stringify({ use: 'journal', ...SMALL_CONFIG })}`,
    `brokers.stomp=${JSON.stringify({ use: EXAMPLE, port: 0 })}`,
    'defaults.engine=journal',
    'autoCreateTopics=false',
    'node.failureTimeoutMs=1m',
  ];
  for (const id of [1, 2, 3]) {
    const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, ...sets]);
    nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
  }
  const [writer, , reader] = await Promise.all(nodes.map((node) => new StompClient(portOf(node, 'stomp')).login()));
  await reader.subscribe('orders');
  const [{ storage }] = nodes;
  const shard = storage.shard(await storage.createTopic('orders'), 0);
  const moveTo = async (id) => {
    await storage.moveShard(shard.topic, 0, id);
    await expect.poll(() => shard.owner).toBe(id);
  };
  await moveTo(1);
  const append = shard.append.bind(shard);
  for (const [body, change] of Object.entries({ a: () => moveTo(2), b: () => nodes[1].stop() })) {
    vi.spyOn(shard, 'append').mockImplementationOnce(async (...args) => {
      await append(...args);
      await change();
      throw new StorageError('NOT_OWNER', 'injected', { outcome: 'unknown' });
    });
    await writer.send('orders', body);
  }
  await writer.send('orders', 'c');
  await expect.poll(() => reader.bodies).toContain('c');
  expect(reader.bodies.join('')).toBe('abc');
});
