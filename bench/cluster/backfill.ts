/**
 * `npm run bench -- backfill [--gb 1 --seconds 20 --dir /tmp]`: three nodes hold `--gb` GB in the journal. One is
 * killed, loses its journal directory and is restarted. A producer writes 10 MB/s while the node's replicas are
 * restored, and for `--seconds` before the kill and after the last replica. Needs three times `--gb` of disk space,
 * plus 5 GB.
 */
import { mkdtempDisposable, readdir, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Latencies } from '../support/latencies.ts';
import { machineFacts } from '../support/machine.ts';
import { flood, produceSteadily } from '../support/producers.ts';
import { journalTopic, type Leader, startCluster } from '../support/systems.ts';

const { values: flags } = parseArgs({
  options: {
    gb: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '20' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const WIPED_NODE = 3;
const STUCK_MS = 180_000;
const seconds = Number(flags.seconds);

await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(flags.dir, 'robust-bench-')));
console.log(await machineFacts(folder));
const nodes = await startCluster(folder, stack, ['topics=[{"match":"steady-*","retention":{"bytes":"256MB"}}]']);
const journal = join(nodes.dataOf(WIPED_NODE), 'engines/journal');
const segments = join(journal, 'segments');

const filled = await journalTopic(nodes, 'filled', 1);
await Promise.all(
  filled.map((leader) => flood(leader, 256, (bytes) => bytes * filled.length < Number(flags.gb) * 1e9)),
);
const copies = (await readdir(segments)).filter((name) => name.endsWith('.log'));

let leader = await newPartition('steady-before');
await produceSteadily(leader, seconds / 2);
const before = await produceSteadily(leader, seconds);

await nodes.node(WIPED_NODE).kill();
const lost = await bytesOf(copies);
await rm(journal, { recursive: true });
const startedAt = performance.now();
await nodes.start(WIPED_NODE);
leader = await newPartition('steady-after');
const during = await produceDuringBackfill();
const took = (performance.now() - startedAt) / 1000;
const after = await produceSteadily(leader, seconds);

console.log(
  `${(lost / 1e9).toFixed(2)} GB in ${copies.length} segments were restored ${took.toFixed(0)} s after the restart`,
);
for (const [when, all] of Object.entries({ before, during, after }))
  console.log(
    `${when.padEnd(7)} p50 ${all.percentile(50).toFixed(2)} ms, p99 ${all.percentile(99).toFixed(2)} ms of ${all.count} records`,
  );
before.addAll(after);
console.log(`p99 during back-fill: ${(during.percentile(99) / before.percentile(99)).toFixed(2)} times that without`);

/** Creates a partition on one of the nodes that the replicas are copied from. */
async function newPartition(topic: string): Promise<Leader> {
  return (await journalTopic(nodes, topic, 1))[0] as Leader; // there are three leaders, one per node
}

/** Produces until the node has recovered all its data. Only seconds in which it received data are counted. */
async function produceDuringBackfill(): Promise<Latencies> {
  const all = new Latencies();
  const begun = copies.flatMap((name) => [name, `${name}.tmp`]);
  for (let had = 0, movedAt = performance.now(); (await bytesOf(copies)) < lost;) {
    const latencies = await produceSteadily(leader, 1);
    const has = await bytesOf(begun);
    if (has !== had) {
      all.addAll(latencies);
      had = has;
      movedAt = performance.now();
    } else if (performance.now() - movedAt > STUCK_MS)
      throw new Error(`the back-fill stalled at ${has} of ${lost} bytes\n${nodes.log}`);
  }
  return all;
}

async function bytesOf(names: readonly string[]): Promise<number> {
  const files = await Promise.all(names.map((name) => stat(join(segments, name)).catch(() => ({ size: 0 }))));
  return files.reduce((sum, { size }) => sum + size, 0);
}
