/**
 * `npm run bench -- takeover [--shards 1000 --full 10 --dir /tmp --drop-caches]`: writes one open segment per shard,
 * then kills the node with SIGKILL. The last 4 MiB of each segment are not covered by a checkpoint, and `--full` of the
 * segments hold 128 MB each. Measures how long the restarted node takes to own every shard.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { encodeBatch, type Shard } from '@robustmq/core';
import { machineFacts } from '../support/machine.ts';
import { storageNode } from '../support/node.ts';

const { values: flags } = parseArgs({
  options: {
    shards: { type: 'string', default: '1000' },
    full: { type: 'string', default: '10' },
    dir: { type: 'string', default: tmpdir() },
    'drop-caches': { type: 'boolean', default: false },
    /** For a child process: its task and its data directory. */
    child: { type: 'string' },
    data: { type: 'string', default: '' },
  },
});
const SHARDS = Number(flags.shards);
const TOPIC = 'bench';
/** Slightly below the size that triggers a checkpoint. */
const UNCHECKPOINTED_BYTES = 4 * 2 ** 20 - 200_000;
const FULL_BYTES = 128_000_000;
const CONCURRENCY = 64;

if (flags.child === 'crash') await crash();
else if (flags.child === 'open') await open();
else await main();

async function main(): Promise<void> {
  const data = await mkdtemp(join(flags.dir, 'robust-bench-'));
  try {
    console.log(await machineFacts(data));
    await run('crash', data);
    if (flags['drop-caches']) await writeFile('/proc/sys/vm/drop_caches', '3');
    await run('open', data);
  } finally {
    await rm(data, { recursive: true });
  }
}

async function run(child: string, data: string): Promise<void> {
  const words = ['--child', child, '--data', data, '--shards', flags.shards, '--full', flags.full];
  const [code, signal] = await once(
    spawn(process.execPath, [import.meta.filename, ...words], { stdio: 'inherit' }),
    'exit',
  );
  if (code !== 0 && signal !== 'SIGKILL') throw new Error(`${child} exited with ${code ?? signal}`);
}

async function crash(): Promise<void> {
  const { storage } = await storageNode(flags.data);
  const topic = await storage.createTopic(TOPIC, { overrides: { shards: SHARDS } });
  const record = { timestamp: 1_700_000_000_000, key: null, value: Buffer.alloc(1000, 'x') };
  const template = encodeBatch(Array.from({ length: 100 }, () => record));
  const began = performance.now();
  await forEachShard(storage.shards(topic), async (shard, number) => {
    const bytes = number < Number(flags.full) ? FULL_BYTES : UNCHECKPOINTED_BYTES;
    for (let sent = 0; sent < bytes; sent += template.length) {
      for (let credit = shard.ready(template.length); credit !== undefined; credit = shard.ready(template.length))
        await credit;
      await shard.append([Uint8Array.from(template)]);
    }
  });
  console.log(`${SHARDS} shards written in ${((performance.now() - began) / 1000).toFixed(0)} s, then kill -9`);
  process.kill(process.pid, 'SIGKILL');
}

async function open(): Promise<void> {
  const before = await bytesRead();
  const { storage, stop } = await storageNode(flags.data);
  const topic = storage.topic(TOPIC);
  if (topic === undefined) throw new Error(`no topic ${TOPIC}`);
  const began = performance.now();
  const cpu = process.cpuUsage();
  await forEachShard(storage.shards(topic), (shard) => shard.own());
  const { user, system } = process.cpuUsage(cpu);
  const took = performance.now() - began;
  const read = ((await bytesRead()) - before) / 2 ** 20;
  console.log(
    `all owned after ${took.toFixed(0)} ms, ${((user + system) / 1000).toFixed(0)} ms of CPU, ${read.toFixed(0)} MiB read`,
  );
  await stop();
}

async function forEachShard(
  shards: readonly Shard[],
  work: (shard: Shard, number: number) => Promise<void>,
): Promise<void> {
  const next = shards.entries();
  const worker = async (): Promise<void> => {
    for (const [number, shard] of next) await work(shard, number);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
}

async function bytesRead(): Promise<number> {
  return Number(/^rchar: (\d+)$/m.exec(await readFile('/proc/self/io', 'utf8'))?.[1] ?? Number.NaN);
}
