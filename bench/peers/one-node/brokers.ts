import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import amqp from 'amqplib';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startApacheKafka } from '../../../test/support/servers/apache-kafka.ts';
import { startApacheRocketMq } from '../../../test/support/servers/apache-rocketmq.ts';
import { startMosquitto } from '../../../test/support/servers/mosquitto.ts';
import { startRabbitMq } from '../../../test/support/servers/rabbitmq.ts';
import { KAFKA_SETTINGS, kafkaLabel } from '../../support/apache-kafka.ts';
import { firstLineOf } from '../figures/results.ts';
import type { Row } from './rows.ts';

export interface RunningBroker {
  /** Another broker's name and version, as results show them. */
  readonly label?: string;
  readonly port: number;
  /** RocketMQ's gRPC port. Its `port` is the remoting port. */
  readonly grpc?: number;
  readonly pid: number;
  /** The p99 event loop lag since the last call, in ms. Available only for this project's node. */
  lag?(): Promise<number>;
  stop(): Promise<void>;
}

export interface BrokerKind {
  readonly name: string;
  /** What to install for it (see tools/install/install.ts). */
  readonly needs?: string;
  start(): Promise<RunningBroker>;
}

const node = (protocol: Row['protocol'], isSecure = false, bin?: string, sets: readonly string[] = []): BrokerKind => ({
  name: bin ?? (isSecure ? 'this node over TLS' : 'this node'),
  async start() {
    const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
    const lagFile = join(data, 'lag');
    const { NODE_OPTIONS = '' } = process.env;
    Object.assign(process.env, {
      ROBUST_BENCH_LAG: lagFile,
      NODE_OPTIONS: `${NODE_OPTIONS} --import ${join(import.meta.dirname, 'lag.ts')}`,
    });
    const server = new ServerProcess({
      data,
      sets: ['defaults.retention.bytes=2GB', 'topics=[{"match":"memory-*","engine":"memory"}]', ...sets],
      amqp: protocol === 'amqp',
      rocketmq: protocol === 'rocketmq',
      tls: isSecure,
      ...(bin && { bin }),
    });
    process.env.NODE_OPTIONS = NODE_OPTIONS;
    await server.ready();
    const lag = async (): Promise<number> => {
      await rm(lagFile, { force: true });
      process.kill(server.pid, 'SIGUSR2');
      while (!existsSync(lagFile)) await new Promise((resolve) => setTimeout(resolve, 10));
      return Number(readFileSync(lagFile, 'utf8'));
    };
    const stop = async (): Promise<void> => {
      await server.kill();
      await rm(data, { recursive: true });
    };
    const { ports } = server;
    return {
      port: ports[protocol === 'rocketmq' ? 'remoting' : protocol],
      grpc: ports.rocketmq,
      pid: server.pid,
      lag,
      stop,
    };
  },
});

const kafka = (name: string, settings: Readonly<Record<string, string | number>>): BrokerKind => ({
  name,
  needs: 'kafka',
  async start() {
    const all = { ...KAFKA_SETTINGS, 'log.retention.bytes': 2_000_000_000, ...settings };
    const broker = await startApacheKafka({ settings: all, isQuick: false });
    return { ...broker, label: name.replace('Apache Kafka', kafkaLabel()) };
  },
});

/**
 * The brokers to run for each protocol. This project's node comes first, followed by the brokers it is compared with.
 */
export const BROKERS: Readonly<Record<Row['protocol'], readonly BrokerKind[]>> = {
  kafka: [
    node('kafka'),
    kafka('Apache Kafka', {}),
    kafka('Apache Kafka, each batch synced', { 'log.flush.interval.messages': 1 }),
  ],
  mqtt: [
    node('mqtt'),
    { name: 'mosquitto', needs: 'commands mosquitto', start: startUnlimitedMosquitto },
    { name: 'aedes', needs: 'aedes', start: startAedes },
    // mosquitto 2.0.11 exceeds its window: each acknowledgement releases up to 1,000 more messages
    {
      ...node('mqtt', false, undefined, ['brokers.mqtt.maxInflight=65535']),
      name: 'this node with the largest window',
    },
  ],
  amqp: [node('amqp'), { name: 'RabbitMQ', needs: 'rabbitmq-4', start: startRabbitMq4 }],
  rocketmq: [
    node('rocketmq'),
    { name: 'Apache RocketMQ, synchronous flush', needs: 'rocketmq-apache', start: startRocketMq },
  ],
};

/** This node with and without TLS, to measure the cost of TLS. */
export const TLS_BROKERS: typeof BROKERS = {
  kafka: [node('kafka', true), node('kafka')],
  mqtt: [node('mqtt', true), node('mqtt')],
  amqp: [node('amqp', true), node('amqp')],
  // the RocketMQ load generator does not support TLS
  rocketmq: [],
};

/** Compares this node with the `robust-server` of another checkout. */
export function comparedWithCheckout(bin: string): typeof BROKERS {
  const both = (protocol: Row['protocol']): BrokerKind[] => [node(protocol), node(protocol, false, bin)];
  return { kafka: both('kafka'), mqtt: both('mqtt'), amqp: both('amqp'), rocketmq: both('rocketmq') };
}

async function startRocketMq(): Promise<RunningBroker> {
  const broker = await startApacheRocketMq({ flags: ['-Xms2g', '-Xmx2g'] });
  const pom = readFileSync(join(import.meta.dirname, '../../../test/support/servers/apache-rocketmq.pom.xml'), 'utf8');
  return {
    ...broker,
    port: broker.remoting,
    label: `Apache RocketMQ ${/<dependency>.*?<version>(.*?)</s.exec(pom)?.[1]}`,
  };
}

async function startRabbitMq4(): Promise<RunningBroker> {
  const broker = await startRabbitMq({ version: '4.2' });
  const client = await amqp.connect(`amqp://127.0.0.1:${broker.port}`);
  await client.close();
  return { ...broker, label: `RabbitMQ ${client.connection.serverProperties.version}` };
}

async function startUnlimitedMosquitto(): Promise<RunningBroker> {
  const version = firstLineOf('mosquitto', '-h').split(' ').at(-1);
  return { ...(await startMosquitto(MOSQUITTO_SETTINGS)), label: `mosquitto ${version}` };
}

/** Keeps mosquitto from dropping messages that a subscriber has not read yet. */
const MOSQUITTO_SETTINGS = ['max_queued_messages 0', 'max_inflight_messages 1000'];

const AEDES_SCRIPT = `
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
const { Aedes } = createRequire(process.argv[2] + '/')('aedes');
const aedes = await Aedes.createBroker();
const server = createServer(aedes.handle).listen(0, '127.0.0.1', () => console.log(server.address().port));
`;

/** Starts the aedes that tools/install/aedes.sh installs. */
async function startAedes(): Promise<RunningBroker> {
  const folder = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'aedes');
  const child: ChildProcess = spawn(process.execPath, ['--input-type=module', '-', folder], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  child.stdin?.end(AEDES_SCRIPT);
  const [line] = await once(child.stdout ?? child, 'data');
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL');
    await once(child, 'exit');
  };
  return { port: Number(`${line}`), pid: child.pid ?? -1, stop };
}
