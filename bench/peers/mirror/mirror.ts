/**
 * `npm run bench -- mirror [--megabytes 1000 --seconds 15 --partitions 1000]`: a mirror and MirrorMaker 2 copy the same
 * backlog from Apache Kafka into a node. Then the mirror follows 10 MB/s, over few partitions and over many.
 * `--megabytes 0` measures only that lag.
 */
import { mkdtempDisposable, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startApacheKafka } from '../../../test/support/servers/apache-kafka.ts';
import { machineFacts } from '../../support/machine.ts';
import { copyRate, createTopic, fill, lagUnderLoad, type Topic } from './loads.ts';
import { startMirrorMaker } from './mirror-maker.ts';

const FEW_PARTITIONS = 12;

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '15' },
    partitions: { type: 'string', default: '1000' },
  },
});
await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(tmpdir(), 'robust-bench-')));
console.log(await machineFacts(folder));
const kafka = await startApacheKafka({ isQuick: false, settings: { 'broker.session.timeout.ms': 9000 } });
stack.defer(() => kafka.stop());

if (flags.megabytes !== '0') await compareRates();
for (const partitions of [FEW_PARTITIONS, Number(flags.partitions)]) {
  const topic = await createTopic(kafka.port, `live-${partitions}`, partitions);
  await withNode(topic, async (node) => {
    const { lags, rate } = await lagUnderLoad(kafka.port, node.ports.kafka, topic, Number(flags.seconds));
    const [median, p99, max] = [50, 99, 100].map((percent) => lags.percentile(percent).toFixed(0));
    const load = `${rate.toFixed(1)} MB/s over ${partitions} partitions`;
    console.log(`lag at ${load}: median ${median}, p99 ${p99}, max ${max} ms; ${await peakMegabytes(node.pid)} MB`);
  });
}

async function compareRates(): Promise<void> {
  const backlog = await createTopic(kafka.port, 'backlog', FEW_PARTITIONS);
  const records = await fill(kafka.port, backlog, Number(flags.megabytes));
  const ours = await withNode(backlog, async (node) => {
    const [rate, peak] = [await copyRate(node.ports.kafka, backlog, records), await peakMegabytes(node.pid)];
    console.log(`mirror: ${rate.toFixed(0)} MB/s; the whole node peaks at ${peak} MB`);
    return { rate, peak };
  });
  await withNode(undefined, async (node) => {
    await using maker = await startMirrorMaker(folder, kafka.port, node.ports.kafka);
    const [rate, peak] = [await copyRate(node.ports.kafka, backlog, records), await peakMegabytes(maker.pid)];
    const target = await peakMegabytes(node.pid);
    console.log(`MirrorMaker 2: ${rate.toFixed(0)} MB/s; it peaks at ${peak} MB, and its target node at ${target} MB`);
    console.log(
      `whole node / MirrorMaker: rate ${(ours.rate / rate).toFixed(2)}, memory ${(ours.peak / peak).toFixed(2)}`,
    );
  });
}

async function withNode<T>(mirrored: Topic | undefined, measure: (node: ServerProcess) => Promise<T>): Promise<T> {
  const source = JSON.stringify({ servers: [`127.0.0.1:${kafka.port}`], topics: mirrored?.name });
  const data = join(folder, 'data');
  const node = new ServerProcess({ data, sets: mirrored ? [`sources.old=${source}`] : [] });
  try {
    await node.ready();
    return await measure(node);
  } finally {
    await node.kill();
    await rm(data, { recursive: true, force: true });
  }
}

async function peakMegabytes(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  return Math.round((Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) * 1024) / 1e6);
}
