import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../free-port.ts';

/** The ports of a RocketMQ broker, all on 127.0.0.1. */
export interface RocketPorts {
  readonly grpc: number;
  /** The name server's port. Clients get the broker's remoting port from the name server. */
  readonly remoting: number;
}

export interface ApacheRocketMq extends RocketPorts {
  readonly pid: number;
  stop(): Promise<void>;
}

interface Options {
  /** Additional broker.conf entries. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
  /** JVM flags. */
  readonly flags: readonly string[];
}

/** Installed by tools/install/rocketmq-apache.sh. */
const BUILD_DIR = join(import.meta.dirname, '../../../.cache/apache-rocketmq');
const OPENED_PACKAGES = ['java.nio', 'sun.nio.ch', 'jdk.internal.ref', 'jdk.internal.misc'];
const START_TIMEOUT_MS = 300_000;

/** Starts a real Apache RocketMQ that flushes to disk before it acknowledges. */
export async function startApacheRocketMq({ settings, flags }: Options): Promise<ApacheRocketMq> {
  const [grpc = 0, remoting = 0] = await freePorts(2);
  const brokerPort = await freeBrokerPort();
  const home = await mkdtemp(join(tmpdir(), 'robust-rocketmq-'));
  const namesrvAddr = `127.0.0.1:${remoting}`;
  const write = (file: string, values: object): Promise<void> => {
    const lines = Object.entries({ bindAddress: '127.0.0.1', ...values }).map(([name, value]) => `${name}=${value}\n`);
    return writeFile(join(home, file), lines.join(''));
  };
  await write('namesrv.conf', { listenPort: remoting });
  await write('broker.conf', {
    namesrvAddr,
    listenPort: brokerPort,
    brokerName: 'broker-a',
    brokerIP1: '127.0.0.1',
    brokerIP2: '127.0.0.1',
    flushDiskType: 'SYNC_FLUSH',
    mappedFileSizeCommitLog: 2 ** 28,
    enablePropertyFilter: true,
    diskMaxUsedSpaceRatio: 95,
    ...settings,
  });
  const proxy = {
    proxyMode: 'local',
    rocketMQClusterName: 'DefaultCluster',
    namesrvAddr,
    grpcServerPort: grpc,
    localServeAddr: '127.0.0.1',
    useEndpointPortFromRequest: true,
    enableTopicMessageTypeCheck: false,
    minInvisibleTimeMillsForRecv: 1000,
    grpcClientConsumerMinLongPollingTimeoutMillis: 100,
  };
  await writeFile(join(home, 'proxy.json'), JSON.stringify(proxy));
  const args = [
    ...flags,
    ...OPENED_PACKAGES.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`),
    ...[`-Duser.home=${home}`, `-Djava.io.tmpdir=${home}`, `-Drocketmq.home.dir=${home}`],
    `-Dcom.rocketmq.proxy.configPath=${join(home, 'proxy.json')}`,
    ...['-cp', `${BUILD_DIR}/classes:${BUILD_DIR}/lib/*`, 'ApacheRocketMq'],
  ];
  const child = spawn('java', args, { cwd: home, stdio: ['ignore', 'pipe', 'pipe'] });
  const ended = once(child, 'exit');
  let log = '';
  let isUp = false;
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      isUp ||= (log + text).includes('all three run');
      log = (log + text).slice(-4000);
    });
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  const stop = async (): Promise<void> => {
    kill();
    await ended;
    await rm(home, { recursive: true, maxRetries: 3 });
  };
  for (
    const end = performance.now() + START_TIMEOUT_MS;
    child.exitCode === null && performance.now() < end;
    await sleep(50)
  ) {
    if (isUp) return { grpc, remoting, pid: child.pid ?? -1, stop };
    // other threads keep the JVM alive after the main thread fails
    if (log.includes('Exception in thread "main"')) break;
  }
  await stop();
  throw new Error(`Apache RocketMQ did not start:\n${log}`);
}

/** Returns a free port P for which P - 2 is also free, because the broker listens there too (the VIP channel). */
async function freeBrokerPort(): Promise<number> {
  for (;;) {
    const [below = 0, , port = 0] = await freePorts(3);
    if (port === below + 2) return port;
  }
}
