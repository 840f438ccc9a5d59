/**
 * `node bench/soak/churn.ts [--seconds 360 --nodes 3]`: the soak's loads, with clients that come and go a hundred times
 * as often, and segments that age twenty times as fast. Compares three heap snapshots of the first node.
 */
import { execFileSync } from 'node:child_process';
import { mkdtemp, readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { startMinio } from '../../test/support/servers/s3-server.ts';
import { until } from '../../test/support/wait.ts';
import { runAmqpLoad } from './amqp-load.ts';
import { KafkaLoad } from './kafka-load.ts';
import { MqttLoad } from './mqtt-load.ts';
import { BUCKETS, createNodes, KAFKA_TOPICS } from './nodes.ts';
import { runRocketMqLoad } from './rocketmq-load.ts';
import { Sequence } from './sequence.ts';
import { Tally } from './tally.ts';

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '360' },
    /** 1 or 3. */
    nodes: { type: 'string', default: '1' },
  },
});
const SNAPSHOTS = 3;
const SPEED = 20;
const RECONNECT_INTERVAL_MS = 450;
const MESSAGES_PER_CONNECTION = 5;
/** Messages per second in each protocol. */
const RATE = 40;

process.removeAllListeners('warning'); // kafkajs computes a negative timeout now and then
const folder = await mkdtemp(join(tmpdir(), 'robust-churn-'));
const minio = await startMinio({ dir: join(folder, 'minio') });
const nodes = createNodes(Number(flags.nodes), folder, minio, SPEED);
process.on('exit', () => void Promise.all([nodes.kill(), minio.kill()]));
process.on('SIGTERM', () => process.exit(1));
for (const bucket of BUCKETS) await minio.createBucket(bucket);
await (flags.nodes === '3' ? nodes.begin() : nodes.beginAlone());

const tally = new Tally();
const { signal } = new AbortController();
const kafkaPorts = nodes.ids.map((id) => nodes.portsOf(id).kafka);
const loads = [
  new KafkaLoad(kafkaPorts, KAFKA_TOPICS, 2, tally).run(RATE, RECONNECT_INTERVAL_MS, signal),
  new MqttLoad(() => nodes.port('mqtt'), tally).run(RATE, RECONNECT_INTERVAL_MS, signal),
  runAmqpLoad(() => nodes.port('amqp'), new Sequence('amqp', tally), RATE, signal, MESSAGES_PER_CONNECTION),
  runRocketMqLoad(() => nodes.port('remoting'), new Sequence('rocketmq', tally), RATE, signal),
];
for (const load of loads) load.catch((error) => tally.failed('a load stopped', error));
for (let taken = 0; taken < SNAPSHOTS; taken++) {
  await sleep((Number(flags.seconds) * 1000) / SNAPSHOTS);
  process.kill(nodes.node(1).pid, 'SIGUSR2');
  await until('the snapshot', async () => (await snapshots()).length > taken && (await isResponding()));
  console.log(JSON.stringify(Object.fromEntries(tally.counts)));
}
const files = await snapshots();
void Promise.all([nodes.kill(), minio.kill()]);
console.log(`The snapshots, data and logs are kept in ${folder}`);
execFileSync(process.execPath, [join(import.meta.dirname, 'heap-growth.ts'), ...files], { stdio: 'inherit' });
process.exit(0);

async function snapshots(): Promise<string[]> {
  const names = (await readdir(nodes.diskOf(1))).filter((name) => name.endsWith('.heapsnapshot'));
  return names.sort().map((name) => join(nodes.diskOf(1), name));
}

/** A node does not respond while it writes a snapshot. */
async function isResponding(): Promise<boolean> {
  return (await nodes.admin(1, 'GET', '/metrics')) !== '';
}
