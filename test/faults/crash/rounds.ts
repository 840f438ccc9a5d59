/**
 * `npm test -- crash --rounds N [--seconds T] [--seed S] [--alter] [--tls] [--many-cores] [--power-cut]
 * [--set path=value]` repeatedly kills the real server with -9 at random moments under load, and checks from the
 * clients' side:
 *
 * - Kafka and MQTT: nothing acknowledged is lost, and nothing is duplicated, reordered, renumbered, changed or
 *   invented.
 * - Consumer groups receive everything, and their committed offsets never go backwards.
 * - MQTT clients with persistent sessions receive everything, and each QoS 2 message once.
 * - Transactions consume, transform and produce exactly once (transactions/).
 * - Each queue message is accepted or becomes one dead letter.
 * - Delayed messages arrive once, and never early.
 * - No message confirmed by AMQP or acknowledged by RocketMQ is lost, and RocketMQ transactions end once.
 *
 * `--alter` also moves the topics back and forth between two local-file instances. With `--tls` all clients use TLS.
 * With `--many-cores` the server starts the threads of a large machine.
 * With `--power-cut`, which needs root, each kill also discards all unsynced writes.
 *
 * Prints one final line of JSON, and exits with 0 if nothing was found. A failed run keeps its data directory.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import type { Shard } from '../../support/group-wire.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { seed as defaultSeed } from '../../support/seeds.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { Disks } from '../chaos/disks.ts';
import { enterNamespaces, UNAVAILABLE } from '../chaos/namespaces.ts';
import { Alterations } from './alterations.ts';
import { AMQP_QUEUES, AmqpLoad } from './amqp.ts';
import { DELAYED_SETTING, DELAYED_TOPIC, DelayedLoad } from './delayed.ts';
import { Groups } from './groups.ts';
import { History } from './history.ts';
import { IdempotentLoad } from './idempotent-load.ts';
import { kafkajsLoad, mqttjsLoad, platformaticLoad } from './library-loads.ts';
import type { Load } from './load.ts';
import { LogReader } from './log-reader.ts';
import { MqttLoad } from './mqtt-load.ts';
import { MqttSessions } from './mqtt-sessions.ts';
import { QUEUED_TOPICS, QueueLoad } from './queues.ts';
import { ROCKET_SETTINGS, ROCKET_TOPIC, RocketLoad } from './rocketmq.ts';
import { STUCK_MS, settled } from './settled.ts';
import { ExactlyOnce } from './transactions/exactly-once.ts';
import { MAPPING, OtherReaders } from './transactions/other-readers.ts';
import { TOPICS } from './transactions/processor.ts';
import { socketsTo } from './transactions/sockets.ts';

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '10' },
    seconds: { type: 'string', default: 'Infinity' },
    seed: { type: 'string', default: String(defaultSeed) },
    alter: { type: 'boolean', default: false },
    tls: { type: 'boolean', default: false },
    'many-cores': { type: 'boolean', default: false },
    'power-cut': { type: 'boolean', default: false },
    /** Additional server settings, as `path=value`. */
    set: { type: 'string', multiple: true, default: [] },
  },
});
// kafkajs occasionally computes a negative timeout, and Node warns each time
process.removeAllListeners('warning');
const seed = Number(flags.seed);
const random = new SeededRandom(seed);
const began = performance.now();
const canMount = flags['power-cut'] && enterNamespaces();
const folder = await mkdtemp(join(tmpdir(), 'robust-crash-'));
const disks = canMount ? await Disks.open(folder) : undefined;
if (flags['power-cut'] && disks === undefined) {
  console.error('--power-cut needs root, loop devices and xfs_io');
  await rm(folder, { recursive: true });
  process.exit(UNAVAILABLE);
}
const disk = join(folder, 'disk');
await disks?.make(disk);
const data = disks === undefined ? folder : join(disk, 'data');
const topics = { kafka: { name: 'crash', shards: 4 }, mqtt: { name: 'mqtt', shards: 1 } };
// small segments and frequent maintenance, so that every run rolls, merges, moves, deletes and recovers many of them
const sets = [
  'engines.second.use=local-file',
  'defaults.segment.bytes=200000',
  'storage.deleteGraceMs=300',
  'storage.maintenanceIntervalMs=100',
  'brokers.kafka.groupInitialRebalanceDelayMs=20',
  // transactions leave markers in their shards, which the other logs must not have
  `brokers.mqtt.mappings=[{match: crash/sessions/#, topic: sessions, shards: 2}, ${MAPPING}]`,
  'brokers.kafka.groupMinSessionTimeoutMs=1000',
  DELAYED_SETTING,
  ...ROCKET_SETTINGS,
  ...flags.set,
];
const env = flags['many-cores']
  ? { NODE_OPTIONS: `--import ${import.meta.resolve('../../support/many-cores.ts')}` }
  : {};
const common = { data, sets, env, amqp: true, rocketmq: true, tls: flags.tls };

console.log(`seed ${seed}, data in ${data}${flags.alter ? ', with engine changes' : ''}`);
const history = new History();
const reader = new LogReader(history);
let server = new ServerProcess(common);
// a load that fails ends the run while the next server may be starting
process.on('exit', () => void server.kill());
const stop = new AbortController();
let rounds = 0;
const startMs: number[] = [];
const checkMs: number[] = [];
let killedInStart = 0;
let failure: unknown;
let queues: QueueLoad | undefined;
let amqp: AmqpLoad | undefined;
let rocket: RocketLoad | undefined;
let groups: Groups | undefined;
let sessions: MqttSessions | undefined;
let transactions: ExactlyOnce | undefined;
let delayed: DelayedLoad | undefined;

try {
  await server.ready();
  const ports = server.ports;
  await createTopic(ports.kafka);
  transactions = new ExactlyOnce(
    socketsTo(() => [ports.kafka]),
    random,
  );
  await transactions.createTopics();
  const others = new OtherReaders(transactions, ports);
  await others.subscribe();
  const transacting = Promise.race([transactions.run(10), others.watch(stop.signal)]);
  queues = new QueueLoad(() => ports.admin, random);
  await queues.begin(stop.signal);
  amqp = new AmqpLoad(() => ports.amqp, random);
  await amqp.begin(stop.signal);
  rocket = new RocketLoad(() => ports, random);
  await rocket.begin(stop.signal);
  const loads = makeLoads(ports);
  const running = Promise.all(loads.map((load) => load.run(stop.signal)));
  groups = new Groups(ports.kafka, shards(), random);
  const reading = Promise.all(groups.members.map((member) => member.run(stop.signal)));
  sessions = new MqttSessions(ports.mqtt, random);
  const sessionsRunning = sessions.run(stop.signal);
  delayed = new DelayedLoad({ admin: () => ports.admin, mqtt: () => ports.mqtt, kafka: () => ports.kafka }, random);
  await delayed.begin(stop.signal);
  const alterations = new Alterations(ports.admin, random, [
    ...Object.values(QUEUED_TOPICS),
    ...Object.values(AMQP_QUEUES),
    ...Object.values(topics).map((topic) => topic.name),
    ...Object.values(TOPICS),
    DELAYED_TOPIC,
    ROCKET_TOPIC,
  ]);
  if (flags.alter) alterations.start(stop.signal);
  await Promise.race([...[running, reading, sessionsRunning, transacting].map(failureOf), killRepeatedly(ports)]);
  await alterations.stop();
  for (const load of loads) load.stop();
  if (!(await settles(running, () => history.counts.acknowledged)))
    throw new Error(`no acknowledgement in ${STUCK_MS} ms, although sends are pending: ${describe(loads)}`);
  await check(ports.kafka);
  transactions.stop();
  if (!(await settles(transacting, () => 0))) throw new Error(`after ${STUCK_MS} ms a transaction is still open`);
  await others.expectAll();
  await Promise.all([queues.finish(), amqp.finish(), rocket.finish()]);
  sessions.stop();
  if (!(await settles(sessionsRunning, () => sessions?.counts.delivered ?? 0)))
    throw new Error(
      `no message in ${STUCK_MS} ms, while some MQTT sessions have not got everything: ${sessions.describe()}`,
    );
  await delayed.finish();
  await groups.catchUp();
  for (const member of groups.members) member.stop();
  if (!(await settles(reading, () => 0)))
    throw new Error(`after ${STUCK_MS} ms some consumers have not left their group: ${describe(groups.members)}`);
  const code = await server.stop();
  if (code !== 0) throw new Error(`a clean stop ended with code ${code}:\n${server.log}`);
  server = new ServerProcess({ ...common, ports });
  await server.ready();
  for (const { name, shards } of Object.values(topics)) await reader.readAgain(ports.kafka, name, shards);
  history.checkLogs();
  await amqp.expectEmpty();
  await rocket.readAgain();
  await transactions.consume();
  await groups.checkPositions();
  console.log(describe([...loads, ...groups.members, ...sessions.members]));
  if (flags.alter)
    console.log(`engine changes: ${alterations.done}, refused while the server was down: ${alterations.refused}`);
} catch (error) {
  failure = error;
}
stop.abort();
await server.kill();
await report();

async function killRepeatedly(ports: ServerProcess['ports']): Promise<void> {
  const seconds = Number(flags.seconds);
  while (rounds < Number(flags.rounds) && performance.now() - began < seconds * 1000) {
    await sleep(50 + random.next() * 450);
    if (!server.running) throw new Error(`the server exited unexpectedly:\n${server.log}`);
    await server.kill();
    await disks?.cutPower(disk);
    server = new ServerProcess({ ...common, ports });
    while (random.next() < 0.2) {
      // kill it again during its recovery
      await sleep(random.next() * 600);
      await server.kill();
      await disks?.cutPower(disk);
      killedInStart++;
      server = new ServerProcess({ ...common, ports });
    }
    const spawnedAt = performance.now();
    await server.ready();
    const readyAt = performance.now();
    await check(ports.kafka);
    startMs.push(readyAt - spawnedAt);
    checkMs.push(performance.now() - readyAt);
    rounds++;
    if (rounds % 10 === 0) {
      await groups?.catchUp();
      console.log(`round ${rounds}: ${JSON.stringify(history.counts)}, ${elapsedSeconds()} s`);
    }
    if (violations().length > 0) return;
  }
}

/** Checks that everything acknowledged so far can be read. */
async function check(port: number): Promise<void> {
  const outstanding = history.outstanding();
  for (const { name, shards } of Object.values(topics)) {
    await reader.catchUp(port, name, shards);
    await reader.rereadRandomRange(port, name, shards, random);
  }
  history.expectSeen(outstanding);
  await groups?.checkPositions();
}

function shards(): Shard[] {
  return Object.values(topics).flatMap(({ name: topic, shards: count }) =>
    Array.from({ length: count }, (_, partition) => ({ topic, partition })),
  );
}

function makeLoads({ kafka, mqtt }: ServerProcess['ports']): Load[] {
  const topic = topics.kafka.name;
  const target = (partition: number) => ({ topic, partition, port: kafka });
  const own = (partition: number) => ({ topic, partition, port: () => kafka, random });
  return [
    new IdempotentLoad(history, 'idempotent-0', own(0)),
    new IdempotentLoad(history, 'idempotent-1', own(1)),
    new IdempotentLoad(history, 'idempotent-2', own(2)),
    new IdempotentLoad(history, 'idempotent-2b', own(2)),
    kafkajsLoad(history, 'kafkajs-2', target(2)),
    kafkajsLoad(history, 'kafkajs-3', target(3)),
    platformaticLoad(history, 'platformatic-3', target(3)),
    new MqttLoad(history, 'mqtt-1', { topic: 'crash/one', port: () => mqtt, random }),
    new MqttLoad(history, 'mqtt-2', { topic: 'crash/two', port: () => mqtt, random }),
    mqttjsLoad(history, 'mqttjs-1', { topic: 'crash/three', port: mqtt }),
  ];
}

async function createTopic(port: number): Promise<void> {
  const wire = await KafkaWire.open(port);
  const error = await wire.createTopic(topics.kafka.name, topics.kafka.shards);
  wire.close();
  if (error !== 0) throw new Error(`creating the topic: error ${error}`);
}

/** Returns whether the promise resolves before progress stalls. @throws its rejection */
function settles(running: Promise<unknown>, progress: () => number): Promise<boolean> {
  let isDone = false;
  const done = running.then(() => {
    isDone = true;
    return true;
  });
  return Promise.race([done, settled(() => isDone, progress)]);
}

/** Rejects when a load does; never resolves. */
function failureOf(running: Promise<unknown>): Promise<never> {
  return new Promise((_, reject) => {
    running.catch(reject);
  });
}

function describe(loads: readonly Load[]): string {
  const lines = loads.map(({ name, resent, errors }) => {
    const again = resent === undefined ? '' : `sent again ${resent}, `;
    return `${name}: ${again}errors ${JSON.stringify(Object.fromEntries(errors))}`;
  });
  return lines.join('\n');
}

function median(values: readonly number[]): number {
  return Math.round(values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0);
}

function elapsedSeconds(): number {
  return Math.round((performance.now() - began) / 100) / 10;
}

function violations(): readonly { readonly anomaly: string; readonly detail: string }[] {
  return [
    ...history.violations,
    ...(queues?.violations ?? []),
    ...(amqp?.violations ?? []),
    ...(rocket?.violations ?? []),
    ...(groups?.violations ?? []),
    ...(sessions?.violations ?? []),
    ...(delayed?.violations ?? []),
  ];
}

async function report(): Promise<void> {
  const all = violations();
  const clean = failure === undefined && all.length === 0;
  for (const { anomaly, detail } of all) console.error(`${anomaly}: ${detail}`);
  if (failure !== undefined) console.error(failure);
  const found: Record<string, number> = {};
  for (const { anomaly } of all) found[anomaly] = (found[anomaly] ?? 0) + 1;
  const times = { seconds: elapsedSeconds(), medianStartMs: median(startMs), medianCheckMs: median(checkMs) };
  console.log(
    JSON.stringify({
      seed,
      rounds,
      killedInStart,
      ...history.counts,
      queues: queues?.counts,
      amqp: amqp?.counts,
      rocketmq: rocket?.counts,
      groups: groups?.counts,
      sessions: sessions?.counts,
      transactions: transactions?.counts,
      delayed: delayed?.counts,
      ...times,
      found,
      clean,
    }),
  );
  if (clean) {
    await disks?.discardAll();
    await rm(folder, { recursive: true });
  } else console.error(`The data directory was kept: ${folder}\nThe server's log:\n${server.log}`);
  // client libraries may still be trying to reconnect
  process.exit(clean ? 0 : 1);
}
