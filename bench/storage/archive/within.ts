/**
 * `npm run bench -- archive-within [--shards 200 --within 60 --seconds 300 --baseline 30 --engine local-file]`: a Kafka
 * client sends one record of 1 KB a second to each shard. The topic first has no archive, and then `archive.within` on
 * a real MinIO. Prints the send latency of both phases, the requests and the worst lag.
 *
 * MinIO stores its data in `--store` (`/dev/shm`), because no real deployment shares a disk between it and the node.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Kafka, logLevel } from 'kafkajs';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { machineFacts } from '../../support/machine.ts';

const MAX_P99_RATIO = 2;
const WARM_SECONDS = 4;
const flag = (value: string) => ({ type: 'string', default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    shards: flag('200'),
    within: flag('60'),
    seconds: flag('300'),
    baseline: flag('30'),
    engine: flag('local-file'),
    store: flag('/dev/shm'),
  },
});
const shards = Number(flags.shards);
const value = Buffer.alloc(1000, 'x');
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-within-'));
const store = await mkdtemp(join(flags.store, 'robust-bench-minio-'));
process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
console.log(await machineFacts(directory));
const minio = await startMinio({ dir: store });
await minio.createBucket('lake');
const { endpoint, accessKeyId, secretAccessKey } = minio;
const server = new ServerProcess({
  data: directory,
  sets: [
    `engines.lake=${JSON.stringify({ use: 's3', bucket: 'lake', endpoint, accessKeyId, secretAccessKey })}`,
    `engines.hot.use=${flags.engine}`,
    `topics=[{match: archived, archive: {to: lake, within: ${flags.within}s}}]`,
    'defaults.engine=hot',
    `defaults.shards=${shards}`,
  ],
});
try {
  await server.ready();
  const plain = await measure('plain', Number(flags.baseline));
  const archived = await measure('archived', Number(flags.seconds));
  console.table({ plain, archived });
  const ratio = archived.p99Ms / plain.p99Ms;
  console.log(`p99 with the archive is ${ratio.toFixed(2)} times p99 without`);
  process.exitCode = ratio <= MAX_P99_RATIO && archived.worstLagSeconds <= Number(flags.within) ? 0 : 1;
} finally {
  await server.kill();
  await minio.stop();
  for (const path of [directory, store]) await rm(path, { recursive: true, force: true });
}

async function measure(topic: string, seconds: number) {
  const producer = new Kafka({ brokers: [`127.0.0.1:${server.ports.kafka}`], logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  const send = (partitions: number[]) =>
    producer.send({ topic, acks: -1, messages: partitions.map((partition) => ({ partition, value })) });
  await send(Array.from({ length: shards }, (_, partition) => partition));
  const before = await metrics();
  const times: number[] = [];
  const pending: Promise<unknown>[] = [];
  const lags: number[] = [];
  const began = performance.now();
  for (let sent = 0; sent < (WARM_SECONDS + seconds) * shards; sent++) {
    const earlyMs = began + (sent * 1000) / shards - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    const sentAt = performance.now();
    pending.push(
      send([sent % shards]).then(() => sent >= WARM_SECONDS * shards && times.push(performance.now() - sentAt)),
    );
    if (sent % (2 * shards) === 0) pending.push(metrics().then(({ lag }) => lags.push(lag)));
  }
  await Promise.all(pending);
  await producer.disconnect();
  const after = await metrics();
  times.sort((a, b) => a - b);
  const rounded = (figure = Number.NaN): number => Number(figure.toFixed(1));
  const at = (share: number): number => rounded(times[Math.floor((times.length - 1) * share)]);
  return {
    p50Ms: at(0.5),
    p90Ms: at(0.9),
    p99Ms: at(0.99),
    maxMs: at(1),
    putsPerMinute: rounded(((after.puts - before.puts) * 60) / (WARM_SECONDS + seconds)),
    getsPerMinute: rounded(((after.gets - before.gets) * 60) / (WARM_SECONDS + seconds)),
    worstLagSeconds: rounded(Math.max(...lags)),
  };
}

async function metrics(): Promise<Record<'puts' | 'gets' | 'lag', number>> {
  const lines = (await (await fetch(`http://127.0.0.1:${server.ports.admin}/metrics`)).text()).split('\n');
  const sum = (pattern: RegExp): number =>
    lines.filter((line) => pattern.test(line)).reduce((total, line) => total + Number(line.split(' ').at(-1)), 0);
  return {
    puts: sum(/^robust_objects_requests_total.*"(put|post|list)"/i),
    gets: sum(/^robust_objects_requests_total.*"(get|head)"/i),
    lag: sum(/^robust_archive_unlisted_age_seconds/),
  };
}
