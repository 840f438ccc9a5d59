/**
 * `npm run bench -- snapshots [--mib 2048] [--topics 16]`: snapshots a node into a directory, takes a second snapshot
 * after appending 1% more, and restores it. Everything runs in one process, so the memory figure covers both the node
 * and the command.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { encodeBatch, silentLogger, systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { startNode } from '@robustmq/server';
import { command, configIn } from '../../../server/test/support/node-fixture.ts';
import { machineFacts } from '../../support/machine.ts';

const BATCH_BYTES = 16 * 1024;
const { values } = parseArgs({
  options: { mib: { type: 'string', default: '2048' }, topics: { type: 'string', default: '16' } },
});
const batches = (Number(values.mib) * 2 ** 20) / BATCH_BYTES;
const cwd = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const node = await startNode(await configIn(cwd, ['snapshots.dir=./snapshots']), { logger: silentLogger });
try {
  console.log(await machineFacts(cwd));
  for (let i = 0; i < Number(values.topics); i++) await node.storage.createTopic(`topic-${i}`);
  await append(batches);
  await step('create', 'first');
  await append(batches / 100);
  await step('create', 'second');
  await node.stop();
  await step('verify', 'second', '--dir', 'snapshots');
  await step('restore', 'second', '--dir', 'snapshots', '--data', 'restored');
} finally {
  await node.stop();
  await rm(cwd, { recursive: true, force: true });
}

async function append(count: number): Promise<void> {
  const shards = [...node.storage.topics()].map((topic) => node.storage.shard(topic, 0));
  const one = (i: number) =>
    shards[i % shards.length]?.append([encodeBatch([{ timestamp: 1, key: null, value: randomBytes(BATCH_BYTES) }])]);
  await new Pace(systemClock).map(Array(Math.ceil(count)).keys(), one, 64);
}

async function step(...words: string[]): Promise<void> {
  const since = performance.now();
  const before = process.memoryUsage.rss();
  let most = before;
  const watch = setInterval(() => {
    most = Math.max(most, process.memoryUsage.rss());
  }, 20);
  const { code, out, error } = await command(['snapshot', ...words], { node, cwd });
  clearInterval(watch);
  if (code !== 0) throw new Error(error);
  const seconds = ((performance.now() - since) / 1000).toFixed(1);
  console.log(`${seconds} s, ${Math.round((most - before) / 2 ** 20)} MiB more memory: ${out.split('\n')[0]}`);
}
