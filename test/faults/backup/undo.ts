/**
 * `npm test -- undo`: on three nodes with MinIO, a topic of each engine is deleted and restored under a running Java
 * consumer group. One node is killed in between. The nodes' logs are kept in `.cache/undo`.
 */
import assert from 'node:assert/strict';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { startJava } from '../../clients/kafka-clients/clients.ts';
import type { Program } from '../../clients/kafka-clients/program.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { until } from '../../support/wait.ts';

const TOPICS = {
  journal: { protocol: 'classic', flags: [] },
  bucket: { protocol: 'consumer', flags: ['--engine', 'lake', '--segment-time', '2s'] },
  archived: { protocol: 'classic', flags: ['--archive-to', 'lake', '--archive-within', '5s'] },
};
const folder = join(import.meta.dirname, '../../../.cache/undo');
await rm(folder, { recursive: true, force: true });
await mkdir(folder, { recursive: true });
const minio = await startMinio();
const { endpoint, region, accessKeyId, secretAccessKey } = minio;
const bucketOf = (bucket: string) => ({ use: 's3', bucket, endpoint, region, accessKeyId, secretAccessKey });
const sets = [
  ...['backup', 'lake'].map((name) => `engines.${name}=${JSON.stringify(bucketOf(name))}`),
  'snapshots={engine: backup, every: 3s, keep: 7d}',
  'storage={maintenanceIntervalMs: 1s, manifestIntervalMs: 2s}',
  // otherwise the consumer would create the deleted topic again
  'autoCreateTopics=false',
];
const nodes = new ClusterNodes({ folder, sets, startMs: 180_000 });
const programs: Program[] = [];
try {
  for (const bucket of ['backup', 'lake']) await minio.createBucket(bucket);
  await nodes.begin();
  for (const [topic, options] of Object.entries(TOPICS)) await undoDeletion(topic, options);
  console.log('passed');
} finally {
  await Promise.all(programs.map((program) => program.end()));
  await Promise.all([nodes.close(), minio.stop()]);
}

async function undoDeletion(topic: string, { protocol, flags }: { protocol: string; flags: string[] }): Promise<void> {
  const brokers = nodes.ids.map((id) => `127.0.0.1:${nodes.portsOf(id).kafka}`).join();
  const [member, other] = [startJava(brokers), startJava(brokers)];
  programs.push(member, other);
  const send = async (prefix: string): Promise<string[]> => {
    const values = Array.from({ length: 300 }, (_, at) => `${prefix}${at}`);
    await other.do('produce', { topic, values, codec: 'none', idempotent: true });
    await other.do('transact', { topic, values: [`${prefix}-committed`, 'aborted'] });
    return [...values, `${prefix}-committed`];
  };
  await nodes.command(1, 'topic', 'create', topic, '--shards', '3', ...flags);
  await member.do('join', { group: topic, topic, protocol });
  const consumed = await send('consumed');
  await expectValues(member, consumed);
  const waiting = await send('waiting');
  const sentAt = Date.now();
  await until('a snapshot', async () => {
    const metrics = await nodes.admin(1, 'GET', '/metrics');
    // by then, the manifest lists the segments, and the snapshot leaves them to the bucket
    return 1000 * Number(/^robust_snapshot_last_timestamp_seconds\S* (\S+)/m.exec(metrics)?.[1]) > sentAt + 12_000;
  });
  assert.match(await nodes.command(1, 'topic', 'delete', topic), /A snapshot can bring them back/);
  await nodes.node(3).kill();
  // it may still have fetched records, and cannot commit them
  const early = await member.do('read', { ms: 3000 }).catch(() => []);
  console.log(await nodes.command(2, 'topic', 'restore', topic));
  await nodes.start(3);
  await nodes.allUp();
  const later = await send('later');
  await expectValues(member, [...waiting, ...later], early);
  await other.do('join', { group: `${topic}-new`, topic, protocol });
  await expectValues(other, [...consumed, ...waiting, ...later]);
  console.log(`${topic}: the group has continued from its position, and a new one has read everything\n`);
  await Promise.all([member.end(), other.end()]);
}

async function expectValues(program: Program, expected: string[], before: unknown = []): Promise<void> {
  const got = new Set(before as string[]);
  await until(`${expected.length} values`, async () => {
    for (const value of (await program.do('read', { ms: 500 })) as string[]) got.add(value);
    return expected.every((value) => got.has(value)) || `${got.size}\n${program.log}`;
  });
  assert.deepEqual([...got].sort(), expected.toSorted());
}
