import { type ChildProcess, type ChildProcessByStdio, execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePort } from '../free-port.ts';

/** A real Apache Kafka dedicated to one test: a single node that is both broker and controller. */
export interface ApacheKafka {
  /** On 127.0.0.1. */
  readonly port: number;
  readonly pid: number;
  /** Kills it with SIGKILL and restarts it with the same port and data. */
  restart(): Promise<void>;
  /** Stops it with SIGTERM, and keeps its data for {@link restart}. @returns whether it shut down normally */
  shutDown(): Promise<boolean>;
  /** Stops it and deletes its data. */
  stop(): Promise<void>;
}

export interface ApacheKafkaOptions {
  /** Additional `server.properties` entries, such as `num.partitions`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
  /** If false, the JVM is tuned for peak performance and starts more slowly. */
  readonly isQuick?: boolean;
  /** Adds a listener named `SASL_SSL` to a single node. `settings` must give its key and its mechanisms. */
  readonly saslTlsPort?: number;
  /** Adds a listener named `SSL` to a single node. `settings` must give its key. */
  readonly tlsPort?: number;
  /** Starts a single node of this release instead, with a ZooKeeper. */
  readonly release?: '2.8';
}

const run = promisify(execFile);
const READY_TIMEOUT_MS = 90_000;
const SIGTERM_EXIT_CODE = 143;
const LOG_LINES = 40;
/** Uses only the C1 compiler, because a test ends before the optimizing compiler pays off. */
const JAVA_OPTIONS = ['-Xmx512m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1'];
const LOG4J = `
rootLogger=INFO, out
appender.out.type=Console
appender.out.name=out
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=%p %c{1}: %m%n
`;

export async function startApacheKafka(options: ApacheKafkaOptions = {}): Promise<ApacheKafka> {
  return await startMember({ id: 1, cluster: clusterId(), controllerPorts: [await freePort()] }, options);
}

/** Starts a cluster in which every node is both broker and controller. */
export async function startApacheKafkaCluster(nodes: number, options: ApacheKafkaOptions): Promise<ApacheKafka[]> {
  const cluster = clusterId();
  const controllerPorts = await Array.fromAsync({ length: nodes }, () => freePort());
  const starts = controllerPorts.map((_, at) => startMember({ id: at + 1, cluster, controllerPorts }, options));
  try {
    return await Promise.all(starts);
  } catch (error) {
    await Promise.allSettled(starts.map(async (start) => (await start).stop()));
    throw error;
  }
}

interface Member {
  /** Starts at 1. */
  readonly id: number;
  readonly cluster: string;
  /** The controller ports of all members, ordered by ID. */
  readonly controllerPorts: readonly number[];
}

/** Generates a cluster ID. It starts with a letter so that it never looks like a command-line option. */
function clusterId(): string {
  return `A${randomBytes(16).toString('base64url').slice(1)}`;
}

async function startMember(
  member: Member,
  { settings = {}, isQuick = true, saslTlsPort, tlsPort, release }: ApacheKafkaOptions,
): Promise<ApacheKafka> {
  const jars = join(kafkaJars(release), '*');
  const dir = await mkdtemp(join(tmpdir(), 'robust-apache-kafka-'));
  const log4j = join(dir, 'log4j2.properties');
  const file = join(dir, 'server.properties');
  const java = [...(isQuick ? JAVA_OPTIONS : ['-Xmx1g']), `-Dlog4j2.configurationFile=${log4j}`, '-cp', jars];
  if (release) java.push('-Dorg.slf4j.simpleLogger.logFile=System.out', '-Dzookeeper.admin.enableServer=false');
  const port = await freePort();
  let zookeeper: ChildProcess | undefined;
  let server: ChildProcessByStdio<null, Readable, null> | undefined;
  const start = async (): Promise<void> => {
    server = spawn('java', [...java, 'kafka.Kafka', file], { stdio: ['ignore', 'pipe', 'inherit'] });
    await untilReady(server.stdout);
  };
  const kill = async (): Promise<void> => {
    if (server?.kill('SIGKILL') === true) await once(server, 'exit');
  };
  const stop = async (): Promise<void> => {
    await kill();
    if (zookeeper?.kill('SIGKILL') === true) await once(zookeeper, 'exit');
    await rm(dir, { recursive: true, force: true });
  };
  try {
    await writeFile(log4j, LOG4J);
    const roles = release
      ? zookeeperProperties(member, port)
      : kraftProperties(member, port, { SASL_SSL: saslTlsPort, SSL: tlsPort });
    const all = Object.entries({ ...roles, ...commonProperties(dir), ...settings });
    await writeFile(file, all.map(([name, value]) => `${name}=${value}\n`).join(''));
    const alone = member.controllerPorts.length === 1 ? ['--standalone'] : [];
    if (release) {
      const main = ['org.apache.zookeeper.server.ZooKeeperServerMain', join(dir, 'zookeeper.properties')];
      await writeFile(
        main[1] ?? '',
        `dataDir=${dir}\nclientPortAddress=127.0.0.1\nclientPort=${member.controllerPorts[0]}\n`,
      );
      zookeeper = spawn('java', [...java, ...main], { stdio: 'ignore' });
    } else
      await run('java', [...java, 'kafka.tools.StorageTool', 'format', ...alone, '-t', member.cluster, '-c', file]);
    await start();
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    port,
    get pid() {
      return server?.pid ?? -1;
    },
    restart: () => kill().then(start),
    shutDown: async () => server?.kill('SIGTERM') === true && (await once(server, 'exit'))[0] === SIGTERM_EXIT_CODE,
    stop,
  };
}

/** Where `tools/install/kafka.sh` puts the jars of Apache Kafka: the server, the Java client and its tools. */
export function kafkaJars(profile = ''): string {
  const isRelease = /^\d/.test(profile);
  const pom = readFileSync(join(import.meta.dirname, `apache-kafka${isRelease ? `-${profile}` : ''}.pom.xml`), 'utf8');
  const version = /<kafka.version>(.*)<\/kafka.version>/.exec(pom)?.[1] ?? '';
  const jars = join(
    process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'),
    'kafka',
    profile && !isRelease ? `${version}-${profile}` : version,
  );
  if (!existsSync(jars))
    throw new Error(`Apache Kafka was not found in ${jars}. Install it once: tools/install/kafka.sh ${profile}`);
  return jars;
}

function zookeeperProperties({ id, controllerPorts }: Member, port: number): Record<string, string | number> {
  return {
    'broker.id': id,
    listeners: `PLAINTEXT://127.0.0.1:${port}`,
    'zookeeper.connect': `127.0.0.1:${controllerPorts[0]}`,
    'zookeeper.connection.timeout.ms': READY_TIMEOUT_MS,
  };
}

function kraftProperties(
  { id, controllerPorts }: Member,
  port: number,
  securePorts: Readonly<Record<string, number | undefined>>,
): Record<string, string | number> {
  const controllerPort = controllerPorts[id - 1];
  const voters = controllerPorts.map((each, at) => `${at + 1}@127.0.0.1:${each}`);
  const secure = Object.entries(securePorts).flatMap(([name, at]) => (at ? [`${name}://127.0.0.1:${at}`] : []));
  const listeners = [`PLAINTEXT://127.0.0.1:${port}`, `CONTROLLER://127.0.0.1:${controllerPort}`, ...secure].join();
  return {
    'process.roles': 'broker,controller',
    'node.id': id,
    ...(voters.length === 1
      ? { 'controller.quorum.bootstrap.servers': `127.0.0.1:${controllerPort}` }
      : { 'controller.quorum.voters': voters.join() }),
    listeners,
    'advertised.listeners': listeners,
    'controller.listener.names': 'CONTROLLER',
    'inter.broker.listener.name': 'PLAINTEXT',
    'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL',
  };
}

function commonProperties(dir: string): Record<string, string | number> {
  return {
    'log.dirs': join(dir, 'logs'),
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': 1,
    'transaction.state.log.num.partitions': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    'share.coordinator.state.topic.num.partitions': 1,
    'share.coordinator.state.topic.replication.factor': 1,
    'share.coordinator.state.topic.min.isr': 1,
    'group.initial.rebalance.delay.ms': 0,
    // a restart after a crash waits for the previous session to expire
    'broker.session.timeout.ms': 2000,
    'broker.heartbeat.interval.ms': 500,
  };
}

/**
 * Waits until Kafka logs that it has started. Keeps reading the output afterwards, because Kafka blocks if its log is
 * not consumed.
 */
async function untilReady(output: Readable): Promise<void> {
  const last: string[] = [];
  const ready = new Promise<boolean>((resolve) => {
    const lines = createInterface({ input: output });
    lines.on('line', (line) => {
      if (/Kafka Server started|\[KafkaServer id=\d+\] started/.test(line)) resolve(true);
      last.push(line);
      if (last.length > LOG_LINES) last.shift();
    });
    lines.once('close', () => resolve(false));
  });
  const limit = new AbortController();
  const late = sleep(READY_TIMEOUT_MS, false, { signal: limit.signal }).catch(() => false);
  const isReady = await Promise.race([ready, late]);
  limit.abort();
  if (!isReady) throw new Error(`Apache Kafka did not start:\n${last.join('\n')}`);
}
