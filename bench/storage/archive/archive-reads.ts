/**
 * `npm run bench -- archive-reads [--pairs 5 --phase 5 --profile --bin SERVER]`: the latency of sends and of reads of
 * recent records, in alternating phases without and with a consumer that reads the archive as fast as it can.
 */
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { BIN, ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { until } from '../../../test/support/wait.ts';
import { median } from '../../support/closed-loop.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { archiveAmounts } from './leaks.ts';
import { KafkaLoad, p99 } from './load.ts';
import { withColdReads, withTailReads } from './read.ts';

const { values: flags } = parseArgs({
  options: {
    pairs: { type: 'string', default: '5' },
    /** Seconds. */
    phase: { type: 'string', default: '5' },
    /** MB/s of the sends. */
    rate: { type: 'string', default: '8' },
    profile: { type: 'boolean', default: false },
    bin: { type: 'string', default: BIN },
  },
});
const PARTITIONS = 4;
/** More than the engine's cache holds. */
const ARCHIVED_BYTES = 320e6;
const BUCKET = 'bench-archive';

process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
if (flags.profile) allowProfiles();
const data = await mkdtemp(join(tmpdir(), 'robust-bench-archive-'));
const store = await mkdtemp(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'robust-bench-minio-'));
const minio = await startMinio({ dir: store });
await minio.createBucket(BUCKET);
const { endpoint, accessKeyId, secretAccessKey } = minio;
const cold = { use: 's3', bucket: BUCKET, endpoint, accessKeyId, secretAccessKey };
const sets = [
  ...Object.entries(cold).map(([name, value]) => `engines.cold.${name}=${value}`),
  'storage.maintenanceIntervalMs=500',
  'storage.deleteGraceMs=1s',
  'topics=[{match: bench, segment: {ms: 2s}, archive: {to: cold, after: 1s, keepLocal: 1s}}]',
];
const server = new ServerProcess({ data, sets, bin: flags.bin });
try {
  await server.ready();
  const { kafka, admin } = server.ports;
  const archived = new KafkaLoad(kafka, 'bench', PARTITIONS);
  const plain = new KafkaLoad(kafka, 'plain', PARTITIONS);
  await Promise.all([archived.open(), plain.open()]);
  await archived.produce(() => archived.bytes >= ARCHIVED_BYTES, { bytesPerSecond: 1e9 });
  const send = (): Promise<number[]> => {
    const end = performance.now() + Number(flags.phase) * 1000;
    return plain.produce(() => performance.now() > end, { bytesPerSecond: Number(flags.rate) * 1e6, values: 4 });
  };
  await withTailReads(kafka, send);
  await until('everything to be archived', async () => {
    const { archivedBytes, waiting, copies } = await archiveAmounts(admin);
    return archivedBytes >= archived.bytes && waiting + copies === 0;
  });
  const sends: number[] = [];
  const reads: number[] = [];
  for (let pair = 0; pair < Number(flags.pairs); pair++) {
    const alone = await withTailReads(kafka, send);
    const beside = await withColdReads(kafka, archived, send);
    sends.push(p99(beside.times) / p99(alone.times));
    reads.push(p99(beside.hot) / p99(alone.hot));
    const both = (key: 'times' | 'hot'): string =>
      `${p99(alone[key]).toFixed(1)} and ${p99(beside[key]).toFixed(1)} ms`;
    console.log(
      `p99 without and with ${beside.MBs.toFixed(0)} MB/s from the archive: sends ${both('times')}, tail reads ${both('hot')}`,
    );
  }
  console.log(`median ratio: sends ${median(sends).toFixed(2)}, tail reads ${median(reads).toFixed(2)}`);
  if (flags.profile) {
    const profile = (): Promise<number[]> => printProfile([server.pid], send).then(() => []);
    await withTailReads(kafka, profile);
    await withColdReads(kafka, archived, profile);
  }
  await Promise.all([archived.close(), plain.close()]);
} finally {
  await server.kill();
  await minio.stop();
  for (const folder of [data, store]) await rm(folder, { recursive: true, force: true });
}
