/**
 * `npm run bench -- journal [--seconds 3 --rounds 3 --in-flight 256 --dir /tmp]`: a cluster of three node processes on
 * this machine. 1 KB records are written alternately to journal topics, where two of three disks must sync them, and to
 * topics on each node's local disk. The load is full speed on all three nodes at once, then 10 MB/s on one.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Shard, Storage } from '@robustmq/core';
import { freePort } from '../../test/support/free-port.ts';
import { closedLoop, type LoopResult, median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { storageNode } from '../support/node.ts';
import { pacedLoop } from '../support/paced-loop.ts';
import { shardAppends } from '../support/shard-appends.ts';

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
    'in-flight': { type: 'string', default: '256' },
    dir: { type: 'string', default: tmpdir() },
    /** For a child process: its node ID, its port and the first node's port. */
    node: { type: 'string' },
    port: { type: 'string', default: '0' },
    founder: { type: 'string', default: '0' },
  },
});
const NODES = [1, 2, 3];
const TOPICS = ['local', 'journal'] as const;
const VALUE_BYTES = 1000;
const PACED_PER_SECOND = 10_000;

interface Workload {
  readonly topic: (typeof TOPICS)[number];
  readonly isPaced: boolean;
}

if (flags.node === undefined) await main();
else await serve(Number(flags.node));

/** Runs one node, which appends to its own shards on the parent's command. */
async function serve(id: number): Promise<void> {
  const tokenFile = join(flags.dir, 'token');
  const begin =
    id === 1
      ? ({ kind: 'init', tokenFile } as const)
      : ({ kind: 'join', at: `127.0.0.1:${flags.founder}`, tokenFile } as const);
  const { storage } = await storageNode(join(flags.dir, `${id}`), [`meta.port=${flags.port}`], { begin });
  process.on('message', (work: Workload | 'own') => {
    if (work === 'own') void takeOwnership(storage, id).then(() => process.send?.('done'));
    else void run(storage, id, work).then((result) => process.send?.(result));
  });
  process.send?.('ready');
}

/** Creates topics with one shard per node, and takes ownership of this node's shard. */
async function takeOwnership(storage: Storage, self: number): Promise<void> {
  for (const engine of TOPICS) {
    const known = storage.topic(engine);
    const topic = known ?? (await storage.createTopic(engine, { overrides: { engine, shards: NODES.length } }));
    if (storage.ownerOf(topic, self - 1).node !== self) await storage.moveShard(topic, self - 1, self);
    while (storage.ownerOf(topic, self - 1).node !== self) await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

function run(storage: Storage, self: number, { topic, isPaced }: Workload): Promise<LoopResult> {
  const found = storage.topic(topic);
  if (found === undefined) throw new Error(`there is no topic ${topic}`);
  const shard = storage.shards(found)[self - 1] as Shard; // there is one shard for each node
  const send = shardAppends([shard], { records: 1, valueBytes: VALUE_BYTES });
  const seconds = Number(flags.seconds);
  return isPaced ? pacedLoop(PACED_PER_SECOND, seconds, send) : closedLoop(Number(flags['in-flight']), seconds, send);
}

async function main(): Promise<void> {
  const folder = await mkdtemp(join(flags.dir, 'robust-bench-'));
  const children: ChildProcess[] = [];
  try {
    await writeFile(join(folder, 'token'), 'benchmark-only-cluster-token');
    console.log(await machineFacts(folder));
    const founder = await freePort();
    for (const id of NODES) {
      await mkdir(join(folder, `${id}`));
      const port = id === 1 ? founder : await freePort();
      const words = ['--node', `${id}`, '--port', `${port}`, '--founder', `${founder}`, '--dir', folder];
      const child = fork(import.meta.filename, [
        ...words,
        '--seconds',
        flags.seconds,
        '--in-flight',
        flags['in-flight'],
      ]);
      children.push(child);
      await once(child, 'message');
    }
    for (const child of children) await callChild(child, 'own');
    await compare(children);
  } finally {
    for (const child of children) child.kill('SIGKILL');
    await rm(folder, { recursive: true });
  }
}

async function compare(children: readonly ChildProcess[]): Promise<void> {
  const results = new Map(TOPICS.map((topic) => [topic, { rates: [] as number[], paced: [] as LoopResult[] }]));
  for (let round = 0; round < Number(flags.rounds); round++)
    for (const topic of round % 2 === 0 ? TOPICS : TOPICS.toReversed()) {
      const all = await Promise.all(children.map((child) => callChild<LoopResult>(child, { topic, isPaced: false })));
      results.get(topic)?.rates.push(all.reduce((sum, { perSecond }) => sum + perSecond, 0));
      const [first] = children;
      if (first !== undefined)
        results.get(topic)?.paced.push(await callChild<LoopResult>(first, { topic, isPaced: true }));
    }
  for (const [topic, { rates, paced }] of results) {
    const of = (part: keyof LoopResult): string => median(paced.map((one) => one[part])).toFixed(2);
    console.log(
      `${topic.padEnd(8)} ${median(rates).toFixed(0)} records/s on three nodes; at ${of('perSecond')}/s on one: p50 ${of('p50Ms')} ms, p99 ${of('p99Ms')} ms`,
    );
  }
}

async function callChild<T>(child: ChildProcess, work: Workload | 'own'): Promise<T> {
  child.send(work);
  const [answer] = await once(child, 'message');
  return answer as T;
}
