/**
 * `npm test -- backup [--every SECONDS]`: three nodes with scheduled snapshots are killed under the load of all
 * protocols, lose their disks, and are restored from MinIO. The same then happens to the restored cluster. A disaster
 * may lose one and a half intervals. The nodes' logs are kept in `.cache/backup`.
 */
import assert from 'node:assert/strict';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { startMinio } from '../../support/servers/s3-server.ts';
import { eventually } from '../../support/wait.ts';
import { amqp, kafka, mqtt, rocketmqGrpc, rocketmqRemoting } from './clients.ts';
import { type Disaster, Flow } from './flow.ts';
import { checkMqttState, leaveMqttState } from './mqtt-state.ts';
import { BUCKETS, LOGIN, MAX_BACKLOG, Site } from './site.ts';
import { checkTable, leaveOldRow } from './table.ts';
import { checkCounts, untilCounting, wordCountOn } from './word-count.ts';

const everyMs = 1000 * Number(parseArgs({ options: { every: { type: 'string', default: '60' } } }).values.every);
const folder = join(import.meta.dirname, '../../../.cache/backup');
process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
// without this, a client library could end the process and leave the servers running
process.on('uncaughtException', (error) => fail('a client', error));
await rm(folder, { recursive: true, force: true });
await mkdir(folder, { recursive: true });

const minio = await startMinio();
const site = new Site(folder, minio, everyMs);
const archive = { to: 'cold', within: everyMs / 2 };
const flows = [
  { topic: 'lines', clients: kafka, settings: { shards: 3, engine: 'lake' } },
  { topic: 'orders', clients: kafka, settings: { shards: 3, table: { to: 'lake', every: '5s' } } },
  { topic: 'jobs', clients: amqp },
  { topic: 'sensors', clients: mqtt(), settings: { archive } },
  { topic: 'meters', clients: mqtt('$share/billing/'), settings: {} },
  { topic: 'payments', clients: rocketmqGrpc, settings: { shards: 2 } },
  { topic: 'invoices', clients: rocketmqRemoting, settings: { archive } },
].map((options) => new Flow(site, options));
let streams: ReturnType<typeof wordCountOn> | undefined;
try {
  await setUp();
  streams = wordCountOn(site, folder);
  await startClients(0);
  await check('Kafka Streams', untilCounting(site));
  for (const round of [1, 2]) {
    const disaster = await loseEverything(round);
    await Promise.all(flows.map((flow) => check(flow.options.topic, flow.checkRestored(disaster))));
    await check('backlogs', checkBacklogs());
    await startClients(round);
    await sleep(5000);
    for (const flow of flows) flow.isPaused = true;
    await Promise.all(flows.map((flow) => check(flow.options.topic, flow.checkConsumed())));
    await Promise.all([
      check('Kafka Streams', checkCounts(site)),
      check('offline MQTT session', checkMqttState(site, round)),
      check('table', checkTable(site)),
      check('nodes', checkNodes()),
    ]);
    for (const flow of flows) flow.isPaused = false;
  }
} catch (error) {
  fail('the run', error);
} finally {
  for (const flow of flows) flow.kill();
  await Promise.all([site.nodes.close(), streams?.kill(), minio.stop()]);
  await writeFile(join(folder, 'streams.log'), streams?.log ?? '');
}
say(process.exitCode ? `failed; the logs are in ${folder}` : 'passed');
process.exit(); // killed clients still have timers

async function setUp(): Promise<void> {
  for (const bucket of BUCKETS) await minio.createBucket(bucket);
  await site.nodes.begin();
  await site.api('PUT', `users/${LOGIN.username}`, { password: LOGIN.password, role: 'admin' });
  for (const { topic, settings } of [
    ...flows.map(({ options }) => options),
    { topic: 'counts', settings: { archive } },
  ])
    if (settings) await site.api('POST', 'topics', { name: topic, settings });
  await leaveOldRow(site);
}

async function startClients(restores: number): Promise<void> {
  await streams?.restart();
  await Promise.all(flows.map((flow) => check(flow.options.topic, flow.start(restores))));
}

async function loseEverything(round: number): Promise<Disaster> {
  // the delayed message is not yet due at the cut
  await leaveMqttState(site, round, 2 * everyMs);
  const loadedAt = Date.now() + 0.75 * everyMs;
  const newest = () => sleep(2000).then(() => site.newestSnapshotAt());
  const takenAt = await eventually(newest, (at) => at > loadedAt, 2 * everyMs + 60_000, 'a snapshot');
  // the worst moment is when the next snapshot is being taken
  await sleep(Math.max(0, takenAt + everyMs - Date.now()));
  const killed = Promise.all([site.nodes.kill(), streams?.kill()]);
  const killedAt = Date.now();
  for (const flow of flows) flow.kill();
  await killed;
  say(`disaster ${round}`);
  const cutAt = await site.restore();
  say(`three nodes are up, from a snapshot taken ${(killedAt - cutAt) / 1000} s before the disaster`);
  return { killedAt, cutAt, promisedAt: killedAt - 1.5 * everyMs };
}

/** The skipped offsets must not count as lag, as queue depth or as lost records. */
async function checkBacklogs(): Promise<string> {
  const largest: string[] = [];
  for (const path of ['groups/lines', 'groups/orders', 'backlogs', 'queues/payments', 'topics/orders/layout']) {
    const json = JSON.stringify(await site.api('GET', path));
    const figures = [...json.matchAll(/"(?:lag|ready|backlog|lostOffsets)":(\d+)/g)].map(([, figure]) =>
      Number(figure),
    );
    assert(figures.length > 0 && Math.max(...figures) < MAX_BACKLOG, `${path}: ${json}`);
    largest.push(`${path} ${Math.max(...figures)}`);
  }
  return largest.join(', ');
}

async function checkNodes(): Promise<string> {
  for (const topic of ['orders', 'jobs', 'sensors']) {
    const { settings } = await site.api<{ settings: { engine: string } }>('GET', `topics/${topic}`);
    assert.equal(settings.engine, 'journal', `${topic} is no longer replicated`);
  }
  return (await Promise.all(site.nodes.ids.map((id) => site.nodes.admin(id, 'GET', '/readyz')))).join(' ');
}

/** The run continues after a failure, so that it reports all of them. */
function check(what: string, result: Promise<string>): Promise<void> {
  return result.then(
    (summary) => say(`${what}: ${summary}`),
    (error) => fail(what, error),
  );
}

function fail(what: string, error: unknown): void {
  process.exitCode = 1;
  say(`FAILED ${what}: ${error instanceof Error ? error.stack : error}`);
}

function say(text: string): void {
  console.log(`${process.uptime().toFixed(0).padStart(4)} s  ${text}`);
}
