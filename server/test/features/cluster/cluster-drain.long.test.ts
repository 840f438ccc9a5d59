import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeBatch, silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, onTestFinished, test } from 'vitest';
import { batch, readAll } from '../../../../core/test/storage/harness.ts';
import { SMALL_CONFIG } from '../../../../engines/journal/test/ensemble.ts';
import { command, configIn, urlOf } from '../../support/node-fixture.ts';

/** Starts journal nodes that share a Meta, with a topic `single` that has one replica and a record in each shard. */
async function startCluster(size) {
  const folder = await mkdtemp(join(tmpdir(), 'cluster-drain-'));
  const meta = new MemoryMeta();
  const nodes = [];
  onTestFinished(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    await rm(folder, { recursive: true, force: true });
  });
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  const sets = [
    `engines.journal=${JSON.stringify({ use: 'journal', ...SMALL_CONFIG })}`,
    'storage.maintenanceIntervalMs=200',
    'node.failureTimeoutMs=1m',
  ];
  for (let id = 1; id <= size; id++) {
    const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, 'defaults.engine=journal', ...sets]);
    nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
  }
  const [node] = nodes;
  await node.storage.createTopic('usual');
  const topic = await node.storage.createTopic('single', {
    overrides: { shards: 4 * size, engineSettings: { replicas: 1 } },
  });
  const shards = node.storage.shards(topic);
  for (const shard of shards) await shard.append([encodeBatch([{ key: null, value: Buffer.from('x'), timestamp: 1 }])]);
  return { nodes, shards, run: (...words) => command(['cluster', ...words], { node }) };
}

test('drain --decommission returns when the node can be removed without a loss', async () => {
  const { nodes, shards, run } = await startCluster(3);
  expect((await run('drain', '3', '--decommission')).out).toBe(
    'Node 3 can be stopped and removed: robust-server cluster remove 3 --machine-is-off\n',
  );
  expect((await run('status')).out).toContain('Node 3 is being decommissioned: it can be stopped and removed.');
  expect((await run('drain', '2')).error).toMatch(/^QUORUM_AT_RISK: .*node 3 is draining/);
  expect((await run('drain', '2', '--force')).error).toMatch(/^QUORUM_AT_RISK: node 2 is drained, but stopping it/m);
  await run('drain', '2', '--undo');
  await nodes[2].stop();
  // poll, because draining node 2 started moving its replicas, and such a segment has two replicas until the extra one
  // is dropped
  await expect
    .poll(async () => (await run('status')).out)
    .toMatch(/Node 3 was stopped for its decommission(.|\n)*Only one replica.*\n.*\nsingle +0-11 /);
  expect((await run('remove', '3', '--machine-is-off')).out).toBe('Node 3 is removed.\n');
  for (const shard of shards) expect((await shard.read(0, { maxBytes: 1000 })).next).toBe(1);
});

test('remove rejects a node with last copies, and status and /readyz show what a forced removal lost', async () => {
  const { nodes, run } = await startCluster(3);
  await nodes[2].stop();
  expect((await run('remove', '3', '--machine-is-off')).error).toMatch(
    /^DATA_AT_RISK: removing node 3 would lose \d+ segments.*single \(shards \d.*--accept-data-loss/,
  );
  expect((await run('status')).out).toMatch(/too few replicas on running nodes to be read:\n.*\nsingle .* \d+$/m);
  expect((await run('remove', '3', '--machine-is-off', '--accept-data-loss')).out).toMatch(
    /^Node 3 is removed. You accepted that .* single \(shards [\d, ]+\)\.\n$/,
  );
  expect((await run('status')).out).toMatch(/LOST with their disks.*\n.*\nsingle .* \d+$/m);
  const readyz = async () => (await fetch(`${urlOf(nodes[1])}/readyz`)).text();
  await expect.poll(readyz).toMatch(/warning: SEGMENT_LOST cluster: \d+ segments of single/);
});

test.each(['local', 'memory'])(
  'a shard on %s loses its records with its node, and reuses no offset',
  async (engine) => {
    const { nodes, run } = await startCluster(3);
    const [{ storage }] = nodes;
    const topic = await storage.createTopic('t', { overrides: { shards: 12, engine } });
    const shard = storage.shards(topic).find((_, index) => storage.ownerOf(topic, index).node === 3);
    const { next } = await shard.append([batch(['lost'])]);
    await nodes[2].stop();
    expect((await run('remove', '3', '--machine-is-off', '--accept-data-loss')).code).toBe(0);
    await expect.poll(() => readAll(shard)).toEqual([]);
    const { base } = await shard.append([batch(['new'])]);
    expect(base).toBeGreaterThanOrEqual(next);
    expect(await readAll(shard)).toEqual([`${base}:new`]);
  },
);
