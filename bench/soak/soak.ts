/**
 * `npm run soak -- --hours 24`: runs a node under a light, steady load of Kafka and MQTT clients. Topics are stored in
 * memory, on disk, on a real S3 server (MinIO), or archived there. Retention is only minutes, so resource use must stay
 * flat. Clients verify everything they receive. One line per minute is written to `--out`. Exits with 1 if memory grew
 * by more than `--limit` MB per hour after the warm-up, or if anything was lost or failed.
 */
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../test/support/server-process.ts';
import { startMinio } from '../../test/support/servers/s3-server.ts';
import { machineFacts } from '../support/machine.ts';
import { KafkaLoad } from './kafka-load.ts';
import { MqttLoad } from './mqtt-load.ts';
import { type Sample, Samples, slope } from './samples.ts';
import { Tally } from './tally.ts';

const { values: flags } = parseArgs({
  options: {
    hours: { type: 'string', default: '24' },
    /** Records and messages per second, split equally between the protocols. */
    rate: { type: 'string', default: '100' },
    /** MB per hour. */
    limit: { type: 'string', default: '4' },
    /** Hours at the start that are excluded from the memory growth check, at most a quarter of the run. */
    'warm-up': { type: 'string', default: '1' },
    out: { type: 'string', default: '.cache/soak.csv' },
  },
});
const [hours, rate, limit] = [Number(flags.hours), Number(flags.rate), Number(flags.limit)];
const warmUp = Math.min(Number(flags['warm-up']), hours / 4);
const out = resolve(flags.out);
const BUCKET = 'soak';
const PARTITIONS = 2;
/** How long a group member or a session stays connected, and how long it stays away. */
const RECONNECT_INTERVAL_MS = 45_000;
const READ_ALL_INTERVAL_MINUTES = 5;
const MEMORY_METRICS = ['residentMB', 'heapMB', 'externalMB'] as const;

process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
const folder = await mkdtemp(join(tmpdir(), 'robust-soak-'));
await mkdir(dirname(out), { recursive: true });
console.log(
  `${await machineFacts(folder)}\n${rate} messages/s for ${hours} hours; one sample per minute is written to ${out}`,
);
const minio = await startMinio({ dir: join(folder, 'minio') });
await minio.createBucket(BUCKET);
const cold = {
  use: 's3',
  bucket: BUCKET,
  endpoint: minio.endpoint,
  accessKeyId: minio.accessKeyId,
  secretAccessKey: minio.secretAccessKey,
  flushIntervalMs: '1s',
  // small enough to fill up during the warm-up
  cacheBytes: '8MiB',
};
const archive = 'archive: {to: cold, after: 1m, keepLocal: 2m}';
const sets = [
  ...Object.entries(cold).map(([name, value]) => `engines.cold.${name}=${value}`),
  'engines.ram.use=memory',
  'engines.ram.limitBytes=32MiB',
  `topics=[{match: memory, engine: ram}, {match: s3, engine: cold}, {match: archived, ${archive}}, {match: mqtt, ${archive}}]`,
  'defaults.segment.ms=1m',
  'defaults.retention.ms=8m',
];
process.env.SOAK_FOLDER = folder;
process.env.NODE_OPTIONS = `--import=${pathToFileURL(join(import.meta.dirname, 'collected-memory.mjs'))}`;
const server = new ServerProcess({ data: join(folder, 'data'), sets });
const deadline = AbortSignal.timeout(hours * 3_600_000);
let isGood = false;
try {
  await server.ready();
  const { ports } = server;
  const tally = new Tally();
  const samples = new Samples(out, folder, ports.admin, tally);
  const kafka = new KafkaLoad(ports.kafka, ['local', 'memory', 's3', 'archived'], PARTITIONS, tally);
  const load = Promise.all([
    kafka.run(rate / 2, RECONNECT_INTERVAL_MS, deadline),
    new MqttLoad(ports.mqtt, tally).run(rate / 2, RECONNECT_INTERVAL_MS, deadline),
  ]);
  let reading = Promise.resolve();
  const minute = async (): Promise<void> => {
    if (!server.running) throw new Error('the node exited unexpectedly');
    await samples.take();
    if (samples.all.length % READ_ALL_INTERVAL_MINUTES === 0)
      reading = kafka.readAll('archived').catch((error) => tally.failed('kafka read again', error));
  };
  await new Promise<void>((done, fail) => {
    load.then(() => done(), fail);
    const timer = setInterval(() => minute().catch(fail), 60_000);
    deadline.addEventListener('abort', () => clearInterval(timer));
  });
  await reading;
  console.log(Object.fromEntries(tally.counts));
  isGood = isFlat(samples.all.filter((sample) => sample.hours > warmUp)) && tally.lostCount + tally.errorCount === 0;
  console.log(`${tally.lostCount} lost, ${tally.errorCount} errors`);
  const code = await server.stop();
  if (code !== 0) console.error(`the node exited with code ${code}`);
  isGood &&= code === 0;
} catch (error) {
  console.error(error, server.log);
} finally {
  await server.kill();
  await minio.stop();
  if (isGood) await rm(folder, { recursive: true });
  else console.error(`The data is kept in ${folder}`);
}
process.exit(isGood ? 0 : 1);

function isFlat(samples: readonly Sample[]): boolean {
  const first = samples[0];
  const last = samples.at(-1);
  if (first === undefined || last === undefined) return false;
  console.log(`after ${warmUp} hours of warm-up, from the first to the last minute:`);
  const show = (key: keyof Sample): string =>
    `  ${key}: ${first[key].toFixed(1)} to ${last[key].toFixed(1)}, growth ${slope(samples, key).toFixed(2)} per hour`;
  for (const key of [...MEMORY_METRICS, 'openFiles', 'diskMB', 'loopDelayP99Ms'] as const) console.log(show(key));
  const grown = MEMORY_METRICS.filter((key) => slope(samples, key) > limit);
  console.log(
    grown.length === 0 ? `flat: none above ${limit} MB an hour` : `GROWS: ${grown.join()}: above ${limit} MB an hour`,
  );
  return grown.length === 0;
}
