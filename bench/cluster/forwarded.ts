/**
 * `npm run bench -- forwarded [--seconds 3 --rounds 3 --dir /tmp]`: two node processes on this machine, with topics on
 * their local disks. One node alternately appends 1 KB records to a shard it owns and to a shard the other node owns.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Shard, Storage, Topic } from '@robustmq/core';
import { freePort } from '../../test/support/free-port.ts';
import { closedLoop, type LoopResult, median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { storageNode } from '../support/node.ts';
import { shardAppends } from '../support/shard-appends.ts';

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
    dir: { type: 'string', default: tmpdir() },
    /** For the child process: its data directory and its cluster port. */
    child: { type: 'string' },
    port: { type: 'string', default: '0' },
  },
});
/** One record per append, and batches like those that brokers build from many clients' messages. */
const WORKLOADS = [
  { inFlight: 1, records: 1 },
  { inFlight: 4, records: 100 },
  { inFlight: 1, records: 900 },
];

if (flags.child === undefined) await main();
else await runFirstNode(flags.child);

/** Runs the node that initializes the cluster. */
async function runFirstNode(folder: string): Promise<void> {
  const begin = { kind: 'init', tokenFile: join(folder, 'token') } as const;
  await storageNode(join(folder, 'one'), [`meta.port=${flags.port}`], { begin });
  process.stdout.write('ready\n');
}

async function main(): Promise<void> {
  const folder = await mkdtemp(join(flags.dir, 'robust-bench-'));
  for (const name of ['one', 'two']) await mkdir(join(folder, name));
  await writeFile(join(folder, 'token'), 'benchmark-only-cluster-token');
  const [port, own] = [await freePort(), await freePort()];
  const child = spawn(process.execPath, [import.meta.filename, '--child', folder, '--port', `${port}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  try {
    console.log(await machineFacts(folder));
    await once(child.stdout, 'data');
    const begin = { kind: 'join', at: `127.0.0.1:${port}`, tokenFile: join(folder, 'token') } as const;
    const { storage, stop } = await storageNode(join(folder, 'two'), [`meta.port=${own}`], { begin });
    const topic = await storage.createTopic('bench', { overrides: { shards: 2 } });
    const nodes = storage.placement.nodes().map(({ id }) => id);
    for (const [index, node] of nodes.entries()) await assignShard(storage, topic, index, node);
    await compare(storage.shards(topic));
    await stop();
  } finally {
    child.kill('SIGKILL');
    await rm(folder, { recursive: true });
  }
}

async function assignShard(storage: Storage, topic: Topic, index: number, node: number): Promise<void> {
  if (storage.ownerOf(topic, index).node !== node) await storage.moveShard(topic, index, node);
  while (storage.ownerOf(topic, index).node !== node) await new Promise((resolve) => setTimeout(resolve, 20));
}

async function compare(shards: readonly Shard[]): Promise<void> {
  for (const { inFlight, records } of WORKLOADS) {
    const results = shards.map((): LoopResult[] => []);
    for (let round = 0; round < Number(flags.rounds); round++)
      for (const [at, shard] of shards.entries())
        results[at]?.push(
          await closedLoop(inFlight, Number(flags.seconds), shardAppends([shard], { records, valueBytes: 1000 })),
        );
    for (const [at, shard] of shards.entries()) {
      const of = (part: keyof LoopResult): number => median((results[at] ?? []).map((result) => result[part]));
      const [perSecond, p50, p99] = [of('perSecond'), of('p50Ms'), of('p99Ms')];
      const place = 'there' in shard && shard.there !== undefined ? 'the other node' : 'this node';
      console.log(
        `${inFlight} in flight, ${records} records each, shard of ${place}: ${(perSecond * records).toFixed(0)} records/s, p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(2)} ms`,
      );
    }
  }
}
