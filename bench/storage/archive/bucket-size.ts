/**
 * `npm run bench -- bucket-size [--minutes 15 --retention 30s --shards 12 --set PATH=VALUE]`: Kafka clients write at
 * full speed to a topic on a real MinIO. Fails unless the bucket's size levels off: the last third of the run may not
 * exceed the middle third, and no object may survive a third.
 *
 * With the default settings, an object lives for about four minutes, so the run needs 15. The disk needs room for about
 * five minutes of writes, and the run stops before it is full.
 */
import { mkdtemp, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { paginateListObjectsV2, S3Client } from '@aws-sdk/client-s3';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { machineFacts } from '../../support/machine.ts';
import { KafkaLoad } from './load.ts';

const { values: flags } = parseArgs({
  options: {
    minutes: { type: 'string', default: '15' },
    retention: { type: 'string', default: '30s' },
    shards: { type: 'string', default: '12' },
    set: { type: 'string', multiple: true, default: [] },
  },
});
const BUCKET = 'bench-size';
const SAMPLE_EVERY_MS = 10_000;
/** Each shard has one request of 4 MiB in flight, which is enough to fill the uploads. */
const VALUES_PER_SEND = 256;
/** Steady growth would give 1.67. */
const MAX_GROWTH = 1.25;
const MIN_FREE_BYTES = 10e9;

interface Sample {
  readonly seconds: number;
  readonly writtenBytes: number;
  readonly storedBytes: number;
  /** The ages of the oldest write-ahead object and the oldest segment. Each is garbage only for the end of its life. */
  readonly oldestLogSeconds: number;
  readonly oldestSegmentSeconds: number;
  /** How long the oldest deletion or rewrite has been due, according to the node. */
  readonly backlogSeconds: number;
}

process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
// by default, MinIO keeps deleted objects on its disk for five minutes
process.env.MINIO_API_DELETE_CLEANUP_INTERVAL = '10s';
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-bucket-'));
console.log(await machineFacts(directory));
const minio = await startMinio({ dir: join(directory, 'minio') });
const { endpoint, region, accessKeyId, secretAccessKey } = minio;
const client = new S3Client({ endpoint, region, forcePathStyle: true, credentials: { accessKeyId, secretAccessKey } });
await minio.createBucket(BUCKET);
const lake = { use: 's3', bucket: BUCKET, endpoint, region, accessKeyId, secretAccessKey };
const server = new ServerProcess({
  data: join(directory, 'data'),
  sets: [
    ...Object.entries(lake).map(([name, value]) => `engines.lake.${name}=${value}`),
    `topics=[{match: bench, engine: lake, retention: {ms: ${flags.retention}}}]`,
    ...flags.set,
  ],
});
const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => interrupted.abort());
let isLevel = false;
try {
  await server.ready();
  const load = new KafkaLoad(server.ports.kafka, 'bench', Number(flags.shards));
  await load.open();
  const writing = load.produce(() => false, { bytesPerSecond: Number.POSITIVE_INFINITY, values: VALUES_PER_SEND });
  isLevel = report(await Promise.race([watch(load), writing.then(() => [])]));
} catch (error) {
  console.error(error, server.log);
} finally {
  await server.kill();
  await minio.stop();
  await rm(directory, { recursive: true, force: true });
}
// the producers are still trying to reconnect
process.exit(isLevel ? 0 : 1);

async function watch(load: KafkaLoad): Promise<Sample[]> {
  const startedAt = performance.now();
  const samples: Sample[] = [];
  console.log('   s   MB/s  bucket MB  oldest log s  oldest segment s  backlog s');
  while (performance.now() - startedAt < Number(flags.minutes) * 60_000) {
    await sleep(SAMPLE_EVERY_MS, undefined, { signal: interrupted.signal });
    const seconds = (performance.now() - startedAt) / 1000;
    const sample = { seconds, writtenBytes: load.bytes, ...(await listBucket()), backlogSeconds: await backlog() };
    const columns = [
      [seconds, 4],
      [megabytesPerSecond(samples.at(-1), sample), 7],
      [sample.storedBytes / 1e6, 11],
      [sample.oldestLogSeconds, 14],
      [sample.oldestSegmentSeconds, 18],
      [sample.backlogSeconds, 11],
    ] as const;
    console.log(columns.map(([value, width]) => value.toFixed(0).padStart(width)).join(''));
    samples.push(sample);
    const { bavail, bsize } = await statfs(directory);
    if (bavail * bsize < MIN_FREE_BYTES) throw new Error('the disk is nearly full');
  }
  return samples;
}

async function listBucket(): Promise<Pick<Sample, 'storedBytes' | 'oldestLogSeconds' | 'oldestSegmentSeconds'>> {
  const found = { storedBytes: 0, oldestLogSeconds: 0, oldestSegmentSeconds: 0 };
  for await (const page of paginateListObjectsV2({ client }, { Bucket: BUCKET }))
    for (const { Key = '', Size = 0, LastModified = new Date() } of page.Contents ?? []) {
      const seconds = (Date.now() - LastModified.getTime()) / 1000;
      found.storedBytes += Size;
      if (Key.includes('/log/')) found.oldestLogSeconds = Math.max(found.oldestLogSeconds, seconds);
      if (Key.includes('/seg/')) found.oldestSegmentSeconds = Math.max(found.oldestSegmentSeconds, seconds);
    }
  return found;
}

async function backlog(): Promise<number> {
  const metrics = await (await fetch(`http://127.0.0.1:${server.ports.admin}/metrics`)).text();
  return Number(/^robust_maintenance_backlog_seconds\{.*"lake".*\} (\S+)$/m.exec(metrics)?.[1]);
}

/** @returns whether the size has levelled off */
function report(samples: readonly Sample[]): boolean {
  const third = Math.floor(samples.length / 3);
  const [middle, last, end] = [samples.slice(-2 * third, -third), samples.slice(-third), samples.at(-1)];
  if (third === 0 || end === undefined) throw new Error('the run is too short');
  const meanBytes = (some: readonly Sample[]) => some.reduce((sum, one) => sum + one.storedBytes, 0) / some.length;
  const highest = (name: keyof Sample) => Math.max(...samples.map((sample) => sample[name]));
  const growth = meanBytes(last) / meanBytes(middle);
  const oldestSeconds = Math.max(end.oldestLogSeconds, end.oldestSegmentSeconds);
  const isWriting = end.writtenBytes > (middle.at(-1)?.writtenBytes ?? 0);
  const hasLevelledOff = isWriting && growth <= MAX_GROWTH && oldestSeconds < end.seconds / 3;
  const gigabytes = (bytes: number) => `${(bytes / 1e9).toFixed(2)} GB`;
  console.log(`
written: ${gigabytes(end.writtenBytes)} at ${megabytesPerSecond(undefined, end).toFixed(1)} MB/s
bucket: ${gigabytes(meanBytes(middle))} in the middle third, ${gigabytes(meanBytes(last))} in the last, at most ${gigabytes(highest('storedBytes'))}
oldest write-ahead object: ${highest('oldestLogSeconds').toFixed(0)} s; oldest segment: ${highest('oldestSegmentSeconds').toFixed(0)} s
longest wait of a deletion or rewrite: ${highest('backlogSeconds').toFixed(0)} s
${hasLevelledOff ? 'The size has levelled off.' : 'TARGET MISSED: the size has not levelled off.'}`);
  return hasLevelledOff;
}

function megabytesPerSecond(from: Sample | undefined, to: Sample): number {
  return (to.writtenBytes - (from?.writtenBytes ?? 0)) / 1e6 / (to.seconds - (from?.seconds ?? 0));
}
