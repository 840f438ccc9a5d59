/**
 * `npm run bench -- backup [--only latency|restore]`: scheduled snapshots of a real node, in MinIO.
 *
 * - Latency, `[--shards 200 --every 60 --seconds 120 --baseline 90]`: each second, a Kafka client sends 1 KB to each
 *   shard and commits 50 offsets. A node without snapshots runs for `--baseline`, and then one with them.
 * - Restore, `[--mib 25]`: a node archives this much in segments of 256 KiB, is killed, and is restored with
 *   `--latest --old-cluster-is-gone`. Another node does the same with ten times as much.
 *
 * MinIO stores its data in `--store` (`/dev/shm`), because no real deployment shares a disk between it and the node.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import { connectKafka } from '../../../test/clients/access/kafka-client.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { BIN, ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { until } from '../../../test/support/wait.ts';
import { machineFacts } from '../../support/machine.ts';
import { pacedLoop } from '../../support/paced-loop.ts';

const MAX_P99_RATIO = 1.5;
const MAX_RESTORE_RATIO = 2;
const COMMITS_PER_SECOND = 50;
const SEGMENT_BYTES = 256 * 1024;
const ARCHIVED_SHARDS = 10;
/** How long a takeover waits for an answer from a cluster that did not stop cleanly. */
const OWNER_WAIT_SECONDS = 15;
const START_TIMEOUT_MS = 180_000;
const TOPIC = 'events';
const flag = (value: string) => ({ type: 'string', default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    only: { type: 'string' },
    shards: flag('200'),
    every: flag('60'),
    seconds: flag('120'),
    baseline: flag('90'),
    mib: flag('25'),
    store: flag('/dev/shm'),
  },
});
const directory = await mkdtemp(join(tmpdir(), 'robust-bench-backup-'));
const store = await mkdtemp(join(flags.store, 'robust-bench-minio-'));
console.log(await machineFacts(directory));
const minio = await startMinio({ dir: store });
try {
  if (flags.only !== 'restore') await compareLatency();
  if (flags.only !== 'latency') await compareRestores();
} finally {
  await minio.stop();
  for (const path of [directory, store]) await rm(path, { recursive: true, force: true });
}

async function compareLatency(): Promise<void> {
  const plain = await withNode([], (node) => measureLatency(node, Number(flags.baseline)));
  const sets = [await newBucket('backup'), `snapshots={engine: backup, every: ${flags.every}s}`];
  const scheduled = await withNode(sets, (node) => measureLatency(node, Number(flags.seconds)));
  console.table({ plain, scheduled });
  const measuredFrom = Date.now() - 1000 * Number(flags.seconds);
  const { length } = (await snapshotsIn(sets)).filter(({ takenAt }) => Date.parse(takenAt) > measuredFrom);
  assert(length > 0, 'no snapshot was taken during the measurement');
  console.log(`${length} snapshots were taken during the measurement`);
  report('produce p99 with snapshots', scheduled.produceP99Ms / plain.produceP99Ms, MAX_P99_RATIO);
  report('offset commit p99 with snapshots', scheduled.commitP99Ms / plain.commitP99Ms, MAX_P99_RATIO);
}

async function measureLatency(node: ServerProcess, seconds: number) {
  const shards = Number(flags.shards);
  const send = await producerOn(node, shards, 1000);
  const consumer = await connectKafka(node.ports);
  let committed = 0;
  const commit = (): Promise<unknown> => {
    const partitions = [{ partitionIndex: committed % shards, committedOffset: Math.floor(committed++ / shards) }];
    const topics = [{ name: TOPIC, partitions }];
    return consumer.call('OffsetCommit', { groupId: 'readers', generationIdOrMemberEpoch: -1, topics });
  };
  await consumer.call('FindCoordinator', { coordinatorKeys: ['readers'] });
  await Promise.all([commit(), ...Array.from({ length: shards }, send)]);
  const paced = (perSecond: number, call: () => Promise<unknown>) =>
    pacedLoop(perSecond, seconds, (_, done) => void call().then(() => done(), done));
  const [produces, commits] = await Promise.all([paced(shards, send), paced(COMMITS_PER_SECOND, commit)]);
  consumer.close();
  return {
    produceP50Ms: rounded(produces.p50Ms),
    produceP99Ms: rounded(produces.p99Ms),
    commitP50Ms: rounded(commits.p50Ms),
    commitP99Ms: rounded(commits.p99Ms),
  };
}

async function compareRestores(): Promise<void> {
  const once = await measureRestore('once', Number(flags.mib));
  const tenfold = await measureRestore('tenfold', 10 * Number(flags.mib));
  console.table({ once, tenfold });
  report('restore with ten times the archive', tenfold.seconds / once.seconds, MAX_RESTORE_RATIO);
  const share = Math.round((100 * OWNER_WAIT_SECONDS) / tenfold.seconds);
  const ratio = rounded(tenfold.secondsWithoutWait / once.secondsWithoutWait);
  console.log(`the fixed wait for the old cluster is ${share} % of the larger restore; without it: ${ratio} times`);
}

async function measureRestore(bucket: string, mib: number) {
  const sets = [
    await newBucket(bucket),
    `snapshots={engine: ${bucket}, every: 2s}`,
    `topics=[{match: ${TOPIC}, segment: {bytes: ${SEGMENT_BYTES}}, archive: {to: ${bucket}, after: 1ms}}]`,
    'storage={maintenanceIntervalMs: 1s, manifestIntervalMs: 1s}',
  ];
  await withNode(sets, async (node) => {
    const send = await producerOn(node, ARCHIVED_SHARDS, SEGMENT_BYTES);
    for (let bytes = 0; bytes < mib * 2 ** 20; bytes += SEGMENT_BYTES) await send();
    const sentAt = Date.now();
    await until('a snapshot that leaves the records to the archive', async () => {
      await sleep(2000);
      const newest = (await snapshotsIn(sets)).at(-1);
      return (newest && Date.parse(newest.takenAt) > sentAt && newest.bytes < SEGMENT_BYTES) || JSON.stringify(newest);
    });
  });
  const began = performance.now();
  await snapshotCommand(sets, 'restore', '--latest', '--old-cluster-is-gone', '--data', join(directory, bucket));
  const seconds = (performance.now() - began) / 1000;
  return { archiveMib: mib, seconds: rounded(seconds), secondsWithoutWait: rounded(seconds - OWNER_WAIT_SECONDS) };
}

/** @returns the setting for an engine instance of the same name */
async function newBucket(bucket: string): Promise<string> {
  await minio.createBucket(bucket);
  const { endpoint, region, accessKeyId, secretAccessKey } = minio;
  return `engines.${bucket}=${JSON.stringify({ use: 's3', bucket, endpoint, region, accessKeyId, secretAccessKey })}`;
}

async function withNode<T>(sets: readonly string[], use: (node: ServerProcess) => Promise<T>): Promise<T> {
  const node = new ServerProcess({ data: await mkdtemp(join(directory, 'node-')), sets });
  try {
    await node.ready(START_TIMEOUT_MS);
    return await use(node);
  } finally {
    await node.kill();
  }
}

/** Creates the topic. @returns a function that sends one record to the next shard */
async function producerOn(node: ServerProcess, shards: number, valueBytes: number): Promise<() => Promise<void>> {
  const wire = await KafkaWire.open(node.ports.kafka);
  assert.equal(await wire.createTopic(TOPIC, shards), 0);
  let sent = 0;
  return async () => {
    const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: randomBytes(valueBytes) }]);
    assert.equal((await wire.produce(TOPIC, sent++ % shards, batch)).error, 0);
  };
}

/** Oldest first. */
async function snapshotsIn(sets: readonly string[]): Promise<{ takenAt: string; bytes: number }[]> {
  return JSON.parse(await snapshotCommand(sets, 'ls', '--json')).snapshots;
}

async function snapshotCommand(sets: readonly string[], ...words: string[]): Promise<string> {
  return (await promisify(execFile)(BIN, ['snapshot', ...words, ...sets.flatMap((set) => ['--set', set])])).stdout;
}

function report(what: string, ratio: number, target: number): void {
  console.log(`${what}: ${rounded(ratio)} times (target: at most ${target})`);
  if (!(ratio <= target)) process.exitCode = 1;
}

function rounded(figure: number): number {
  return Number(figure.toFixed(2));
}
