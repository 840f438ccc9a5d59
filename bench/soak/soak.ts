/**
 * `npm run soak -- --hours 24 --nodes 3`: runs one node or three under a light, steady load of all four protocols.
 * Topics are stored in memory, on disk or on a real S3 server (MinIO), and some also have two archive tiers and a table
 * there. Retention is only minutes, so resource use must stay flat. Clients verify everything they receive, and DuckDB
 * verifies the tables. Exits with 1 if a node's memory grew by more than `--limit` MB per hour after the warm-up, if a
 * table had too many objects, or if anything was lost or failed.
 *
 * `--hours 1 --speed 168` has the messages and connections of a week. The nodes' timers of over a minute are shortened
 * too. Such a run fails if a node's memory grows by 2 % in its second half.
 */
import { copyFile, mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { startMinio } from '../../test/support/servers/s3-server.ts';
import { install } from '../../tools/install/install.ts';
import { machineFacts } from '../support/machine.ts';
import { describeParts } from '../support/memory-parts.ts';
import { runAmqpLoad } from './amqp-load.ts';
import { KafkaLoad } from './kafka-load.ts';
import { MqttLoad } from './mqtt-load.ts';
import { BUCKETS, createNodes, KAFKA_TOPICS } from './nodes.ts';
import { runRocketMqLoad } from './rocketmq-load.ts';
import { type Sample, Samples, slope } from './samples.ts';
import { Sequence } from './sequence.ts';
import { StoreCheck } from './store-check.ts';
import { Tally } from './tally.ts';

const { values: flags } = parseArgs({
  options: {
    hours: { type: 'string', default: '24' },
    /** 1 or 3. */
    nodes: { type: 'string', default: '1' },
    /** Messages per second: 45% each for Kafka and MQTT, and 5% each for AMQP and RocketMQ. */
    rate: { type: 'string', default: '100' },
    speed: { type: 'string', default: '1' },
    /** MB per hour. */
    limit: { type: 'string', default: '4' },
    /** Hours at the start that are excluded from the memory growth check, at most a quarter of the run. */
    'warm-up': { type: 'string', default: '1' },
    /** With three nodes, each has its own file, such as `soak-1.csv`. Their logs are kept beside it. */
    out: { type: 'string', default: '.cache/soak.csv' },
  },
});
const [hours, speed, limit] = [Number(flags.hours), Number(flags.speed), Number(flags.limit)];
const rate = speed * Number(flags.rate);
const warmUp = speed > 1 ? hours / 2 : Math.min(Number(flags['warm-up']), hours / 4);
const out = resolve(flags.out);
const PARTITIONS = 2;
/** How long a group member or a session stays connected, and how long it stays away. */
const RECONNECT_INTERVAL_MS = 45_000 / speed;
/** Of the resident memory, in the second half of an accelerated run. */
const MAX_GROWTH_FRACTION = 0.02;
const READ_ALL_INTERVAL_MINUTES = 5;
const MEMORY_METRICS = ['residentMB', 'anonymousMB', 'heapMB', 'externalMB'] as const;

if (!['1', '3'].includes(flags.nodes) || !(hours > 0 && rate > 0 && speed >= 1 && limit >= 0 && warmUp >= 0)) {
  console.error(
    '--nodes must be 1 or 3, and --hours, --rate, --speed, --limit and --warm-up must be positive numbers.',
  );
  process.exit(2);
}
const isCluster = flags.nodes === '3';
install('table-readers');
process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
const folder = await mkdtemp(join(tmpdir(), 'robust-soak-'));
await mkdir(dirname(out), { recursive: true });
console.log(await machineFacts(folder));
console.log(`${rate} messages/s for ${hours} hours; data and logs are in ${folder}, samples in ${dirname(out)}`);
const minio = await startMinio({ dir: join(folder, 'minio') });
const nodes = createNodes(Number(flags.nodes), folder, minio, speed);
process.on('exit', () => void Promise.all([nodes.kill(), minio.kill()]));
process.on('SIGTERM', () => process.exit(1));
let isGood = false;
try {
  for (const bucket of BUCKETS) await minio.createBucket(bucket);
  await (isCluster ? nodes.begin() : nodes.beginAlone());
  const hasPassed = await soak();
  await Promise.all(nodes.ids.map((id) => nodes.stop(id)));
  for (const id of nodes.ids) await copyFile(join(folder, `${id}.log`), outputOf(id, 'log'));
  isGood = hasPassed;
} catch (error) {
  console.error(error, nodes.log);
} finally {
  await nodes.kill();
  await minio.stop();
  if (isGood) await rm(folder, { recursive: true });
  else console.error(`The data is kept in ${folder}`);
}
process.exit(isGood ? 0 : 1);

async function soak(): Promise<boolean> {
  const deadline = AbortSignal.timeout(Math.round(hours * 3_600_000));
  const tally = new Tally();
  const samples = nodes.ids.map(
    (id) => new Samples(isCluster ? outputOf(id, 'csv') : out, nodes.diskOf(id), nodes.portsOf(id).admin, tally),
  );
  const store = new StoreCheck(minio, nodes.portsOf(1).admin, tally);
  const kafkaPorts = nodes.ids.map((id) => nodes.portsOf(id).kafka);
  const kafka = new KafkaLoad(kafkaPorts, KAFKA_TOPICS, PARTITIONS, tally);
  const mqtt = new MqttLoad(() => nodes.port('mqtt'), tally);
  const [amqp, rocketmq] = [new Sequence('amqp', tally), new Sequence('rocketmq', tally)];
  const loads = [
    kafka.run(rate * 0.45, RECONNECT_INTERVAL_MS, deadline),
    mqtt.run(rate * 0.45, RECONNECT_INTERVAL_MS, deadline),
    runAmqpLoad(() => nodes.port('amqp'), amqp, rate * 0.05, deadline),
    runRocketMqLoad(() => nodes.port('remoting'), rocketmq, rate * 0.05, deadline),
  ].map((load) => load.catch((error) => tally.failed('a load stopped', error)));
  let reading = Promise.resolve();
  let minute = 0;
  const everyMinute = async (): Promise<void> => {
    if (++minute % READ_ALL_INTERVAL_MINUTES === 0)
      reading = kafka.readAll('archived').catch((error) => tally.failed('kafka read again', error));
    const taken = await Promise.all(samples.map((ofNode) => ofNode.take()));
    console.log(`minute ${minute}: ${progressOf(taken)}, ${await store.checkObjects(minute)}`);
    for (const [at, { parts }] of samples.entries()) {
      const { hours: _, ...last } = parts.at(-1) ?? {};
      console.log(`  node ${nodes.ids[at]}, MB: ${describeParts(last)}`);
    }
  };
  await new Promise((done, fail) => {
    Promise.all(loads).then(done, fail);
    const timer = setInterval(() => {
      if (nodes.ids.some((id) => !nodes.node(id).running)) fail(new Error('a node exited unexpectedly'));
      else everyMinute().catch((error) => tally.failed('sampling', error));
    }, 60_000);
    deadline.addEventListener('abort', () => clearInterval(timer));
  });
  await reading;
  console.log(Object.fromEntries(tally.counts));
  const written = [...tally.counts].reduce((sum, [what, count]) => sum + (what.endsWith('written') ? count : 0), 0);
  console.log(`the messages of ${(written / Number(flags.rate) / 3600).toFixed(1)} hours at ${flags.rate} a second`);
  await store.checkRows([...kafka.written('archived'), ...mqtt.written, ...amqp.written, ...rocketmq.written]);
  const growing = nodes.ids.filter((id, at) => !isFlat(id, samples[at]));
  console.log(`${tally.lostCount} lost, ${tally.errorCount} errors`);
  return growing.length + tally.lostCount + tally.errorCount === 0;
}

function outputOf(id: number, extension: string): string {
  return `${out.replace(/\.csv$/, '')}-${id}.${extension}`;
}

function progressOf(taken: readonly Sample[]): string {
  const each = (key: keyof Sample): string => taken.map((sample) => sample[key].toFixed(0)).join('/');
  const [{ writtenPerSecond, lost, errors }] = taken;
  const usage = `resident ${each('residentMB')} MB, heap ${each('heapMB')} MB, CPU ${each('processorPercent')}%`;
  return `${writtenPerSecond.toFixed(0)} messages/s, ${lost} lost, ${errors} errors, ${usage}`;
}

function isFlat(id: number, { all, parts }: Samples): boolean {
  const samples = all.filter((sample) => sample.hours > warmUp);
  const first = samples[0];
  const last = samples.at(-1);
  if (first === undefined || last === undefined) return false;
  console.log(`node ${id}, after ${warmUp} hours of warm-up, from the first to the last minute:`);
  const show = (key: keyof Sample): string =>
    `  ${key}: ${first[key].toFixed(1)} to ${last[key].toFixed(1)}, growth ${slope(samples, key).toFixed(2)} per hour`;
  for (const key of [...MEMORY_METRICS, 'openFiles', 'diskMB', 'loopDelayP99Ms'] as const) console.log(show(key));
  for (const name of Object.keys(parts.at(-1) ?? {}).filter((key) => key !== 'hours')) {
    const growth = slope(
      parts.filter((one) => one.hours > warmUp && name in one),
      name,
    );
    if (Math.abs(growth) >= 0.1) console.log(`  ${name}: growth ${growth.toFixed(2)} MB per hour`);
  }
  const allowed = speed > 1 ? (MAX_GROWTH_FRACTION * first.residentMB) / (hours - warmUp) : limit;
  const grown = MEMORY_METRICS.filter((key) => slope(samples, key) > allowed);
  console.log(
    `${grown.length === 0 ? 'flat: none' : `GROWS: ${grown.join()}:`} above ${allowed.toFixed(1)} MB an hour`,
  );
  return grown.length === 0;
}
