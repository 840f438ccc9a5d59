/**
 * `npm run bench -- archive [--gb 5 --seed S --phase 20]`: Kafka and MQTT clients write to a real node on local-file
 * that archives to a real MinIO.
 *
 * First it measures send latency in alternating phases: to an unarchived topic, to an archived topic, and to the
 * unarchived topic while the archive is read at full speed. Then it kills the node with SIGKILL at every step of a
 * move, and at random, until all data is written and each step has been hit. Finally it reads back every byte and
 * searches the bucket and the disk for orphans.
 *
 * Run it manually: it needs three times the written bytes on disk. MinIO stores its data in memory if there is enough
 * space (`--store DIR`, `/dev/shm` by default), because no real deployment shares a disk between MinIO and the node,
 * and their syncs would slow each other down.
 */
import { mkdtemp, rm, statfs, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { s3Proxy } from '../../../test/support/servers/s3-proxy.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { median } from '../../support/closed-loop.ts';
import { machineFacts } from '../../support/machine.ts';
import { archiveAmounts, orphanFiles, orphanObjects, orphanUploads } from './leaks.ts';
import { KafkaLoad, MqttTrickle, p99 } from './load.ts';
import { readBack, readTrickle, withColdReads, withTailReads } from './read.ts';
import { StepKills } from './steps.ts';
import { VALUE_BYTES } from './values.ts';

const { values: flags } = parseArgs({
  options: {
    gb: { type: 'string', default: '5' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 31)) },
    /** Duration of each timed phase in seconds, and the number of pairs of phases. */
    phase: { type: 'string', default: '20' },
    pairs: { type: 'string', default: '4' },
    /** MB/s of the timed phases. */
    rate: { type: 'string', default: '8' },
    store: { type: 'string', default: '/dev/shm' },
    /** The instance's `coldGetsPerSecond`. Each GET reads 4 to 16 MiB. */
    'cold-gets': { type: 'string', default: '200' },
    /** Time limit of the kill phase. After it, the run reports the steps that were not hit and fails. */
    minutes: { type: 'string', default: '25' },
  },
});
const PARTITIONS = 4;
/** Fraction of kills that happen at a random moment. */
const RANDOM_KILL_FRACTION = 0.2;
const BUCKET = 'bench-archive';
const SETTLE_MS = 120_000;
/** Long enough for segments of the timed topic to be sealed and due for archiving. */
const WARM_SECONDS = 12;
/** Values per timed send. */
const TIMED_VALUES = 4;
/** Limit on the ratio of send p99 with archiving to send p99 without. */
const MAX_P99_RATIO = 1.5;
/** Write rate to the unarchived topic during the read-back. */
const BACKGROUND_BYTES_PER_SECOND = 1e6;
const random = new SeededRandom(Number(flags.seed));
const bytes = Number(flags.gb) * 1e9;
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-archive-'));
process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
console.log(`${await machineFacts(directory)}\nseed ${flags.seed}`);

const minioDirectory = await mkdtemp(join(await storeParent(), 'robust-bench-minio-'));
const minio = await startMinio({ dir: minioDirectory });
await minio.createBucket(BUCKET);
const cold = {
  use: 's3',
  bucket: BUCKET,
  endpoint: minio.endpoint,
  accessKeyId: minio.accessKeyId,
  secretAccessKey: minio.secretAccessKey,
  orphanGraceMs: '2s',
  coldGetsPerSecond: Number(flags['cold-gets']),
};
// for the commands that read the bucket; JSON is valid YAML
await writeFile(join(directory, 'robust.yaml'), JSON.stringify({ engines: { cold } }));
const base = [
  ...Object.entries(cold).map(([name, value]) => `engines.cold.${name}=${value}`),
  'defaults.segment.bytes=64MiB',
  'defaults.segment.ms=5s',
  'storage.maintenanceIntervalMs=500',
  'storage.manifestIntervalMs=1s',
  'storage.deleteGraceMs=1s',
];
const archived = (match: string) => `{match: ${match}, archive: {to: cold, after: 5s, keepLocal: 5s}}`;
const kills = new StepKills(random);
const proxy = await s3Proxy(minio, { pause: (what, moment) => kills.pause(what, moment) });
const sets = [...base, `topics=[${archived('bench')}, ${archived('mqtt')}]`];
const data = join(directory, 'data');
let server = new ServerProcess({ data, sets });
let [clean, isHeld] = [false, false];
try {
  await server.ready();
  const { ports } = server;
  const load = new KafkaLoad(ports.kafka, 'bench', PARTITIONS);
  const plain = new KafkaLoad(ports.kafka, 'plain', PARTITIONS);
  await load.open();
  await plain.open();
  const trickle = new MqttTrickle(ports.mqtt);
  const ratios: number[] = [];
  const coldRatios: number[] = [];
  const hotRatios: number[] = [];
  for (let pair = 0; pair < Number(flags.pairs); pair++) {
    await measureSends(plain, WARM_SECONDS);
    const off = p99(await measureSends(plain));
    // data written now becomes due for archiving during the next timed phase
    await measureSends(load, WARM_SECONDS);
    const before = await archiveAmounts(ports.admin);
    const on = p99(await measureSends(load));
    const after = await archiveAmounts(ports.admin);
    await until(
      () => archiveAmounts(ports.admin),
      ({ waiting, copies }) => waiting + copies === 0,
    );
    ratios.push(on / off);
    const beside = await withColdReads(ports.kafka, load, () => measureSends(plain));
    const alone = await withTailReads(ports.kafka, () => measureSends(plain));
    coldRatios.push(p99(beside.times) / off);
    hotRatios.push(p99(beside.hot) / p99(alone.hot));
    const archivedMBs = (after.archivedBytes - before.archivedBytes) / 1e6 / Number(flags.phase);
    console.log(
      `sends of ${TIMED_VALUES * (VALUE_BYTES / 1024)} KiB at ${flags.rate} MB/s for ${flags.phase} s: p99 ${off.toFixed(1)} ms to a topic that is not archived, ${on.toFixed(1)} ms while ${archivedMBs.toFixed(1)} MB/s are archived: ${(on / off).toFixed(2)}`,
    );
    console.log(
      `  while ${beside.MBs.toFixed(0)} MB/s are read from the archive: p99 ${p99(beside.times).toFixed(1)} ms: ${(p99(beside.times) / off).toFixed(2)}; reads of the newest 64 KiB: p99 ${p99(beside.hot).toFixed(1)} ms, ${p99(alone.hot).toFixed(1)} ms without: ${(p99(beside.hot) / p99(alone.hot)).toFixed(2)}`,
    );
  }
  const p99Ratio = median(ratios);
  console.log(
    `ratio of send p99 with archiving to p99 without, median of ${ratios.length} pairs: ${p99Ratio.toFixed(2)}`,
  );
  isHeld = ratios.length === 0 || p99Ratio <= MAX_P99_RATIO;
  if (!isHeld) console.error(`TARGET MISSED: p99 with archiving must be at most ${MAX_P99_RATIO} times p99 without`);
  console.log(
    `median ratio of p99 with archive reads to p99 without: sends ${median(coldRatios).toFixed(2)}, tail reads ${median(hotRatios).toFixed(2)}`,
  );

  // from here on, every request to the store goes through the proxy
  const watched = [...sets, `engines.cold.endpoint=${proxy.endpoint}`];
  let killed = 0;
  const kill = async (): Promise<void> => {
    if (!server.running) throw new Error(`the server exited unexpectedly:\n${server.log}`);
    await server.kill();
    killed++;
  };
  const restart = async (): Promise<void> => {
    server = new ServerProcess({ data, ports, sets: watched });
    await server.ready();
  };
  await server.kill();
  await restart();
  kills.watch(data);
  const endsAt = performance.now() + Number(flags.minutes) * 60_000;
  const isOver = () => (load.bytes >= bytes && kills.missing.length === 0) || performance.now() > endsAt;
  let written = false;
  const writing = load.produce(isOver, { bytesPerSecond: 1e9 }).then(() => (written = true));
  // the last kills happen after writing has stopped, while many segments are still to be moved
  for (let more = 8; !written || more-- > 0;) {
    const isAtRandom = random.next() < RANDOM_KILL_FRACTION;
    const step = await Promise.race([
      isAtRandom ? sleep(random.next() * 4000) : kills.next(kill),
      rejectionOf(writing),
    ]);
    if (step === undefined) await kill();
    await restart();
    await sleep(random.next() * 500);
  }
  await writing;
  kills.close();
  await trickle.stop();
  await load.close();
  console.log(
    `${(load.bytes / 1e9).toFixed(2)} GB written, ${killed} kills; of these, by the step at which the node was hit:\n${kills.table()}`,
  );
  if (kills.missing.length > 0) console.error(`not hit often enough: ${kills.missing.join('; ')}`);
  await waitUntilArchived(ports.admin, join(data, 'engines/local/segments'));
  // other clients keep writing during the read-back
  const beside = new MqttTrickle(ports.mqtt, 'beside');
  let isRead = false;
  const [found] = await Promise.all([
    readBack(ports.kafka, 'bench', load.acknowledged).finally(() => (isRead = true)),
    plain.produce(() => isRead, { bytesPerSecond: BACKGROUND_BYTES_PER_SECOND, values: TIMED_VALUES }),
  ]);
  await Promise.all([beside.stop(), plain.close()]);
  await waitUntilArchived(ports.admin, join(data, 'engines/local/segments'));
  const sent = new Set([...trickle.acknowledged, ...beside.acknowledged]);
  const lostMqtt = await readTrickle(ports.kafka, 'mqtt', sent);
  const topics = ['bench', 'mqtt'];
  const leaks = await until(
    async () => ({
      objects: [...(await orphanObjects(minio, BUCKET, directory, topics)), ...(await orphanUploads(minioDirectory))],
      files: await orphanFiles(ports.admin, join(data, 'engines/local/segments')),
    }),
    ({ objects, files }) => objects.length + files.length === 0,
  );
  for (const name of [...leaks.objects, ...leaks.files]) console.error(`left over: ${name}`);
  const wrong = Object.values(found).reduce((sum, count) => sum + count, 0) + load.renumbered + lostMqtt;
  clean = wrong + leaks.objects.length + leaks.files.length + kills.missing.length === 0;
  const { archivedBytes } = await archiveAmounts(ports.admin);
  console.log(
    JSON.stringify({
      seed: Number(flags.seed),
      gb: load.bytes / 1e9,
      archivedGb: archivedBytes / 1e9,
      kills: killed,
      steps: `${kills.hits.size - kills.missing.length} of ${kills.hits.size}`,
      ...found,
      renumberedAnswers: load.renumbered,
      mqtt: sent.size,
      lostMqtt,
      leakedObjects: leaks.objects.length,
      leakedFiles: leaks.files.length,
      p99Ratio,
      coldRatio: median(coldRatios),
      hotRatio: median(hotRatios),
      clean,
      isHeld,
    }),
  );
} catch (error) {
  console.error(error, server.log);
} finally {
  await server.kill();
  await proxy.close();
  await minio.stop();
  await rm(minioDirectory, { recursive: true, force: true });
  if (clean) await rm(directory, { recursive: true });
  else console.error(`The data is kept in ${directory}`);
}
// client libraries may still be trying to reconnect
process.exit(clean && isHeld ? 0 : 1);

/** @returns the latency of each send in ms */
function measureSends(load: KafkaLoad, seconds = Number(flags.phase)): Promise<number[]> {
  const end = performance.now() + seconds * 1000;
  return load.produce(() => performance.now() > end, {
    bytesPerSecond: Number(flags.rate) * 1e6,
    values: TIMED_VALUES,
  });
}

async function storeParent(): Promise<string> {
  const fsStats = await statfs(flags.store).catch(() => undefined);
  return fsStats !== undefined && fsStats.bavail * fsStats.bsize > 2 * bytes ? flags.store : directory;
}

/** Waits until everything is archived and no local copy is left. Each shard's last segment is sealed by age. */
async function waitUntilArchived(admin: number, segments: string): Promise<void> {
  await sleep(10_000);
  // describes every topic, because the archive status covers only shards used since the node started
  await orphanFiles(admin, segments);
  const amounts = await until(
    () => archiveAmounts(admin),
    ({ waiting, copies }) => waiting + copies === 0,
  );
  if (amounts.waiting + amounts.copies > 0) throw new Error(`still not archived: ${JSON.stringify(amounts)}`);
}

async function until<T>(poll: () => Promise<T>, isGood: (value: T) => boolean): Promise<T> {
  const end = performance.now() + SETTLE_MS;
  for (;;) {
    const value = await poll();
    if (isGood(value) || performance.now() > end) return value;
    await sleep(1000);
  }
}

function rejectionOf(promise: Promise<unknown>): Promise<never> {
  return new Promise((_, reject) => {
    promise.catch(reject);
  });
}
