/**
 * `npm run bench -- topic-restore [--only size|undo-disk|undo-bucket|disk|bucket|month]`. Each part has its peer in
 * the same run.
 *
 * - Size, `[--mib 25]`: a bucket topic in MinIO is deleted and restored, and then one with ten times as much.
 * - Disk and bucket, `[--copy-mib 200]`: another topic gets 500 records a second, before and while a topic is deleted
 *   and the deletion undone, or while it is copied, again and again. On the node's disk, a copy writes every record.
 *   With `--every 10s`, snapshots back up the copies meanwhile.
 * - Month: a simulated node with a steady load and scheduled snapshots, with and without `snapshots.keepDeleted`.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import { ARCHIVED, open } from '../../../engines/objects/test/snapshots/world.ts';
import { DAY, HOUR } from '../../../engines/objects/test/year/skipping-clock.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { until } from '../../../test/support/wait.ts';
import { machineFacts } from '../../support/machine.ts';
import { pacedLoop } from '../../support/paced-loop.ts';

const RECORD_BYTES = 256 * 1024;
const SHARDS = 4;
const SETUP_EVERY = '10s';
const flag = (value: string) => ({ type: 'string', default: value }) as const;
const { values: flags } = parseArgs({
  options: { only: { type: 'string' }, mib: flag('25'), 'copy-mib': flag('200'), every: flag('1h') },
});
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-restore-'));
const store = await mkdtemp('/dev/shm/robust-bench-minio-');
console.log(await machineFacts(directory));
const minio = await startMinio({ dir: store });
let requests = 0;
const meter = createServer((incoming, outgoing) => {
  requests++;
  const { method, headers, url } = incoming;
  const forwarded = request(`${minio.endpoint}${url}`, { method, headers }, (response) =>
    response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
  );
  incoming.pipe(forwarded.on('error', () => outgoing.destroy()));
}).listen(0, '127.0.0.1');
try {
  for (const [name, run] of Object.entries({
    size,
    'undo-disk': () => latency('undo-disk', undo),
    'undo-bucket': () => latency('undo-bucket', undo),
    disk: () => latency('disk', copy),
    bucket: () => latency('bucket', copy),
    month,
  }))
    if ((flags.only ?? name) === name) await run();
} finally {
  meter.close();
  await minio.stop();
  for (const path of [directory, store]) await rm(path, { recursive: true, force: true });
}

async function size(): Promise<void> {
  const measure = (bucket: string, mib: number) =>
    withTopic(bucket, `engine: ${bucket}, segment: {bytes: 1MiB, ms: 2s}`, mib, async (node) => {
      await api(node, 'DELETE', '/api/v1/topics/orders');
      // between two snapshots, whose requests would count too
      const deletedAt = Date.now();
      await until('a snapshot', async () => (await metric(node, 'snapshot_last_timestamp_seconds')) * 1000 > deletedAt);
      await sleep(3000);
      const [began, before] = [performance.now(), requests];
      const { bytes, sharedBytes } = await restore(node, 'orders');
      const ms = Math.round(performance.now() - began);
      assert(bytes + sharedBytes >= mib * 2 ** 20, 'records are missing');
      return { mib, ms, requests: requests - before, copiedBytes: bytes };
    });
  const once = await measure('once', Number(flags.mib));
  const tenfold = await measure('tenfold', 10 * Number(flags.mib));
  console.table({ once, tenfold });
  report('time with ten times the records', tenfold.ms / once.ms, 2);
  report('requests with ten times the records', tenfold.requests / once.requests, 2);
}

async function undo(node: ServerProcess): Promise<void> {
  await api(node, 'DELETE', '/api/v1/topics/orders');
  const { isUndo } = JSON.parse(await api(node, 'POST', '/api/v1/topic-restores', { topic: 'orders' }));
  assert(isUndo, 'the deletion was not undone');
}

function copy(node: ServerProcess, number: number): Promise<unknown> {
  return restore(node, `copy-${number}`);
}

function latency(part: string, step: typeof copy): Promise<void> {
  const engine = part.endsWith('disk') ? 'local' : `latency-${part}`;
  return withTopic(
    `latency-${part}`,
    `engine: ${engine}, segment: {bytes: 8MiB, ms: 2s}`,
    Number(flags['copy-mib']),
    async (node, wire) => {
      assert.equal(await wire.createTopic('other', 1), 0);
      const send = () => wire.produce('other', 0, encodeBatch([{ timestamp: 1, key: null, value: randomBytes(1000) }]));
      const measure = () => pacedLoop(500, 20, (_, done) => void send().then(() => done(), done));
      const before = await measure();
      let [isMeasuring, restores] = [true, 0];
      const restoring = (async () => {
        while (isMeasuring) await step(node, restores++).then(() => sleep(500));
      })();
      const during = await measure();
      isMeasuring = false;
      await restoring;
      console.table({ before, during }, ['p50Ms', 'p99Ms']);
      report(`produce p99 during ${restores} restores, ${part}`, during.p99Ms / before.p99Ms, 1.5);
    },
    flags.every,
  );
}

async function month(): Promise<void> {
  const measure = async (keepsDeleted: boolean) => {
    const topics = { direct: { engine: 'lake' }, archived: ARCHIVED, plain: {} };
    const { cluster, backup, write, skip } = await open(topics, { keepsDeleted });
    const lake = cluster.stores.get('lake');
    let byteHours = 0;
    for (let ms = 0; ms < 30 * DAY; ms += HOUR) {
      for (const name of Object.keys(topics)) await write(name, 'key', 20_000);
      await skip(HOUR);
      for (const { length } of [...lake.bucket.objects.values()].map(({ bytes }) => bytes)) byteHours += length;
      for (const { length } of backup.files.values()) byteHours += length;
    }
    return { requests: lake.requests + backup.requests, meanBytes: Math.round(byteHours / 720) };
  };
  const [without, keeping] = [await measure(false), await measure(true)];
  console.table({ without, keeping });
  report('requests of a steady month', keeping.requests / without.requests, 1.02);
  report('stored bytes of a steady month', keeping.meanBytes / without.meanBytes, 1.02);
}

/** Runs a node whose topic `orders` has this much, all of it in a snapshot. */
async function withTopic<T>(
  bucket: string,
  settings: string,
  mib: number,
  use: (node: ServerProcess, wire: KafkaWire) => Promise<T>,
  every = SETUP_EVERY,
): Promise<T> {
  await minio.createBucket(bucket);
  const { region, accessKeyId, secretAccessKey } = minio;
  const endpoint = bucket.startsWith('latency')
    ? minio.endpoint
    : `http://127.0.0.1:${(meter.address() as AddressInfo).port}`;
  const sets = [
    `engines.${bucket}=${JSON.stringify({ use: 's3', bucket, endpoint, region, accessKeyId, secretAccessKey })}`,
    `topics=[{match: orders, ${settings}}]`,
    'storage={maintenanceIntervalMs: 1s, manifestIntervalMs: 1s}',
  ];
  const data = await mkdtemp(join(directory, 'node-'));
  const start = (interval: string) =>
    new ServerProcess({ data, sets: [...sets, `snapshots={engine: ${bucket}, every: ${interval}}`] });
  let node = start(SETUP_EVERY);
  try {
    await node.ready(180_000);
    const wire = await KafkaWire.open(node.ports.kafka);
    assert.equal(await wire.createTopic('orders', SHARDS), 0);
    const fill = async (shard: number): Promise<void> => {
      for (let bytes = 0; bytes < (mib * 2 ** 20) / SHARDS; bytes += RECORD_BYTES) {
        const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: randomBytes(RECORD_BYTES) }]);
        assert.equal((await wire.produce('orders', shard, batch)).error, 0);
      }
    };
    await Promise.all(Array.from({ length: SHARDS }, (_, shard) => fill(shard)));
    const listedAt = Date.now() + 10_000;
    await until('a snapshot', async () => (await metric(node, 'snapshot_last_timestamp_seconds')) * 1000 > listedAt);
    if (every !== SETUP_EVERY) {
      await node.stop();
      node = start(every);
      await node.ready(180_000);
    }
    return await use(node, await KafkaWire.open(node.ports.kafka));
  } finally {
    await node.kill();
  }
}

async function restore(node: ServerProcess, as: string) {
  let status = JSON.parse(
    await api(node, 'POST', '/api/v1/topic-restores', { topic: 'orders', as, at: new Date().toISOString() }),
  );
  for (let pollMs = 5; status.state === 'running'; pollMs = Math.min(1.1 * pollMs, 500))
    status = JSON.parse(await sleep(pollMs).then(() => api(node, 'GET', `/api/v1/topic-restores/${as}`)));
  assert.equal(status.state, 'done', JSON.stringify(status));
  return status;
}

async function api(node: ServerProcess, method: string, path: string, json?: object): Promise<string> {
  const body = json && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(json) };
  return (await fetch(`http://127.0.0.1:${node.ports.admin}${path}`, { method, ...body })).text();
}

/** The sum over all labels. */
async function metric(node: ServerProcess, name: string): Promise<number> {
  const lines = (await api(node, 'GET', '/metrics')).matchAll(new RegExp(`^robust_${name}\\b\\S* (\\S+)`, 'gm'));
  return [...lines].reduce((sum, [, value]) => sum + Number(value), 0);
}

function report(what: string, ratio: number, target: number): void {
  console.log(`${what}: ${ratio.toFixed(3)} times (target: at most ${target})`);
  if (!(ratio <= target)) process.exitCode = 1;
}
