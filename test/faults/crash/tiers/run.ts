/**
 * `npm test -- crash-tiers [--seed S]` moves a topic from the journal through two S3 tiers, on three real servers and
 * MinIO under Kafka load. A proxy holds the request of each step in steps.ts while the shard's owner is killed with -9.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { FaultRunner } from '../../../support/fault-runner.ts';
import { BIN } from '../../../support/server-process.ts';
import { s3Proxy } from '../../../support/servers/s3-proxy.ts';
import { startMinio } from '../../../support/servers/s3-server.ts';
import { inTime, until } from '../../../support/wait.ts';
import { History } from '../history.ts';
import { IdempotentLoad } from '../idempotent-load.ts';
import { LogReader } from '../log-reader.ts';
import { Breakpoints } from './breakpoints.ts';
import { type BucketContents, coveredEnd, readBucket } from './bucket.ts';
import { afterCopy, FIRST_MOVE_STEPS, type ObjectState, type Step, TIER_MOVE_STEPS } from './steps.ts';

const TOPIC = 'orders';
const TIERS = ['warm', 'cold'] as const;
/** About 7 MiB, so that the first move to each tier is a multipart upload. */
const BACKLOG_RECORDS = 20_000;

const minio = await startMinio();
process.on('exit', () => void minio.kill());
const breakpoints = new Breakpoints();
const proxy = await s3Proxy(minio, { pause: (...request) => breakpoints.pause(...request) });
const { region, accessKeyId, secretAccessKey } = minio;
const template = {
  use: 's3',
  endpoint: proxy.endpoint,
  region,
  accessKeyId,
  secretAccessKey,
  partBytes: '5MiB',
  orphanGraceMs: '1s',
};
for (const bucket of TIERS) await minio.createBucket(bucket);
const runner = await FaultRunner.start('crash-tiers', {
  sets: [
    `engineTemplates.minio=${JSON.stringify(template)}`,
    'storage.maintenanceIntervalMs=200',
    'storage.manifestIntervalMs=200',
    'storage.deleteGraceMs=100',
  ],
});
const { nodes, random } = runner;
await nodes.admin(1, 'POST', 'topics', { name: TOPIC, settings: { shards: 1 } });

const history = new History();
const load = new IdempotentLoad(history, 'producer', {
  topic: TOPIC,
  partition: 0,
  port: () => runner.nextPorts().kafka,
  random,
  records: 50,
  pauseMs: () => (history.counts.acknowledged < BACKLOG_RECORDS ? 0 : 50),
});
const loading = load.run(new AbortController().signal);
for (const tier of TIERS) await nodes.command(1, 'engines', 'add', tier, '--use', 's3', '--set', `bucket=${tier}`);
await until('the backlog', () => history.counts.acknowledged >= BACKLOG_RECORDS);

/** The offset up to which the manifests listed every record at the last kill. */
let archivedEnd = 0;
let kills = 0;
await killAtEach(FIRST_MOVE_STEPS, ['--archive-to', 'warm', '--archive-after', '500ms', '--keep-local', '0']);
await until(
  'the backlog to be in warm',
  async () => coveredEnd((await readBucket(minio, 'warm')).listed) >= BACKLOG_RECORDS,
);
await killAtEach(TIER_MOVE_STEPS, ['--archive-tiers', 'cold:1500ms']);

// No client uses the topic between this kill and the end of the last move.
const isLast = ({ end }: { readonly end: number }): boolean => end === history.counts.sent;
await killAt({ ...afterCopy('cold'), name: 'in the last move, with no traffic afterwards', where: isLast }, () => {
  load.stop();
  return inTime('the last acknowledgements', loading);
});
await until('all records to be in cold, and no object to be left over', isSettled);

await new LogReader(history).catchUp((topic, partition) => nodes.portOf(topic, partition), TOPIC, 1);
history.expectSeen(history.outstanding());
history.checkLogs();
assert.equal(history.counts.read, history.counts.sent);

await verifyWithoutCluster();
await minio.stop();
await runner.finish({ kills, ...history.counts }, history.violations);

/** Alters the topic to start the moves, and kills its owner at each step under load. */
async function killAtEach(steps: readonly Step[], flags: readonly string[]): Promise<void> {
  for (const step of steps) {
    await killAt(step, async () => step === steps[0] && nodes.command(1, 'topic', 'alter', TOPIC, ...flags));
    const { acknowledged } = history.counts;
    await until('more acknowledgements', () => history.counts.acknowledged > acknowledged);
  }
}

/** @param trigger called once the breakpoint is set */
async function killAt(step: Step, trigger: () => Promise<unknown>): Promise<void> {
  // The controller writes the manifests. As the owner, it makes every request of a move.
  await nodes.allUp();
  await nodes.move(TOPIC, 0, (await nodes.status(1)).controller ?? 1);
  const [{ object }] = await Promise.all([inTime(`the step "${step.name}"`, breakpoints.stopAt(step)), trigger()]);
  const port = await nodes.portOf(TOPIC, 0);
  const [owner] = nodes.ids.filter((id) => nodes.portsOf(id).kafka === port);
  await nodes.node(owner).kill();
  kills++;
  console.log(`${new Date().toISOString()} killed node ${owner} ${step.name}; ${JSON.stringify(history.counts)}`);
  const buckets = await readBuckets();
  assert.equal(stateOf(object, buckets[step.bucket]), step.leaves, `${object} ${step.name}`);
  checkRestorable(Object.values(buckets));
  breakpoints.resume();
  // The seed decides whether the owner restarts at once, or only after the others have marked it as down.
  const [survivor] = nodes.others(owner);
  if (random.next() < 0.5)
    await until(`node ${owner} to be down`, async () =>
      (await nodes.status(survivor)).nodes.some(({ id, state }) => id === owner && state === 'down'),
    );
  await nodes.start(owner);
}

async function readBuckets(): Promise<Record<Step['bucket'], BucketContents>> {
  return { warm: await readBucket(minio, 'warm'), cold: await readBucket(minio, 'cold') };
}

function stateOf(object: string, { listed, objects, uploads }: BucketContents): ObjectState {
  if (uploads.includes(object)) return 'uploading';
  if (!objects.includes(object)) return 'absent';
  return listed.some((segment) => segment.object === object) ? 'listed' : 'unlisted';
}

/** Checks that a restore at this moment would find every record that has been archived. */
function checkRestorable(buckets: readonly BucketContents[]): void {
  for (const { listed, objects } of buckets)
    for (const { object } of listed) assert(objects.includes(object), `${object} is in a manifest, but was deleted`);
  const segments = buckets.flatMap(({ listed }) => listed);
  const end = Math.max(archivedEnd, ...segments.map((segment) => segment.end));
  archivedEnd = coveredEnd(segments);
  assert.equal(archivedEnd, end, 'no manifest lists the records from this offset');
}

async function isSettled(): Promise<true | string> {
  const { warm, cold } = await readBuckets();
  if (coveredEnd(cold.listed) < history.counts.sent) return `cold ends at ${coveredEnd(cold.listed)}`;
  const unlisted = cold.objects.filter((object) => stateOf(object, cold) !== 'listed');
  const leftovers = [...warm.objects, ...warm.uploads, ...unlisted, ...cold.uploads];
  return leftovers.length === 0 || `${leftovers.length} left over: ${leftovers.join(', ')}`;
}

async function verifyWithoutCluster(): Promise<void> {
  const file = join(nodes.diskOf(1), 'engines.yaml');
  await writeFile(file, await nodes.command(1, 'engines', 'export'));
  await nodes.kill();
  const env = { ...process.env, WARM_SECRET_ACCESS_KEY: secretAccessKey, COLD_SECRET_ACCESS_KEY: secretAccessKey };
  const args = ['archive', 'verify', '-c', file, '--engine', 'warm', '--json'];
  const { stdout } = await promisify(execFile)(BIN, args, { env });
  const { otherTiers, ...warm } = JSON.parse(stdout);
  const found = [warm, ...otherTiers].map(({ segments, wrong, unlisted }) => [segments, wrong, unlisted.objects]);
  const { listed } = await readBucket(minio, 'cold');
  assert.deepEqual(found, [
    [0, [], 0],
    [listed.length, [], 0],
  ]);
}
