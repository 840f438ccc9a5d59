import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePort } from '../free-port.ts';

export interface RabbitMq {
  /** On 127.0.0.1, for guest/guest. */
  readonly port: number;
  /** The management API's port, if enabled. */
  readonly managementPort: number;
  /** The MQTT plug-in's port, if enabled. */
  readonly mqttPort: number;
  readonly pid: number;
  /** Stops the broker and starts it with the same data, in the same process. */
  restart(): Promise<void>;
  stop(): Promise<void>;
}

/** Installed by tools/install/rabbitmq.sh. */
const SERVER = join(import.meta.dirname, '../../../.cache/rabbitmq/usr/lib/rabbitmq/bin/rabbitmq-server');
/** Installed by tools/install/rabbitmq-4.sh, with its own Erlang. */
const VERSION_4 = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'rabbitmq-4');
const START_MS = 180_000;

interface RabbitMqOptions {
  readonly version?: '3.10' | '4.2';
  readonly withManagement?: boolean;
  readonly withMqtt?: boolean;
  readonly withShovel?: boolean;
}

/** Starts a real RabbitMQ with its own port mapper. All its ports are on the loopback address. */
export async function startRabbitMq(options: RabbitMqOptions = {}): Promise<RabbitMq> {
  const { version = '3.10', withManagement = false, withMqtt = false, withShovel = false } = options;
  const [port = 0, managementPort = 0, mapperPort = 0, nodePort = 0, mqttPort = 0] = await Promise.all(
    [1, 2, 3, 4, 5].map(freePort),
  );
  const directory = await mkdtemp(join(tmpdir(), 'robust-rabbitmq-'));
  const management = ['management.tcp.ip = 127.0.0.1', `management.tcp.port = ${managementPort}`];
  const lines = [`listeners.tcp.1 = 127.0.0.1:${port}`, ...(withManagement ? management : []), ''];
  if (withMqtt) lines.unshift(`mqtt.listeners.tcp.1 = 127.0.0.1:${mqttPort}`);
  await writeFile(join(directory, 'rabbitmq.conf'), lines.join('\n'));
  const plugins = [
    'rabbitmq_consistent_hash_exchange',
    withManagement && 'rabbitmq_management',
    withMqtt && 'rabbitmq_mqtt',
    withShovel && 'rabbitmq_shovel',
  ].filter(Boolean);
  await writeFile(join(directory, 'plugins'), `[${plugins.join()}].`);
  const env = {
    ...process.env,
    ...(version === '4.2' && { PATH: `${join(VERSION_4, 'bin')}:${process.env.PATH}` }),
    HOME: directory,
    ERL_EPMD_PORT: `${mapperPort}`,
    ERL_FLAGS: '-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}',
    RABBITMQ_NODENAME: 'rabbit@localhost',
    RABBITMQ_DIST_PORT: `${nodePort}`,
    RABBITMQ_CONFIG_FILE: join(directory, 'rabbitmq.conf'),
    RABBITMQ_CONF_ENV_FILE: join(directory, 'none'),
    RABBITMQ_ENABLED_PLUGINS_FILE: join(directory, 'plugins'),
    RABBITMQ_MNESIA_BASE: join(directory, 'data'),
    RABBITMQ_LOG_BASE: directory,
    // This variable makes the start script exec the broker instead of running it as a child process.
    RUNNING_UNDER_SYSTEMD: 'true',
  };
  const mapper = spawn('epmd', ['-address', '127.0.0.1'], { env, stdio: 'ignore' });
  const server = version === '4.2' ? join(VERSION_4, 'lib/rabbitmq/sbin/rabbitmq-server') : SERVER;
  const broker = spawn(server, { env, cwd: directory, stdio: ['ignore', 'pipe', 'pipe'] });
  const ended = Promise.all([once(mapper, 'exit'), once(broker, 'exit')]);
  let log = '';
  for (const stream of [broker.stdout, broker.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      log = (log + text).slice(-4000);
    });
  const kill = (): void => {
    for (const child of [broker, mapper]) child.kill('SIGKILL');
  };
  process.once('exit', kill);
  const stop = async (): Promise<void> => {
    kill();
    await ended;
    await rm(directory, { recursive: true, maxRetries: 3 });
  };
  const restart = async (): Promise<void> => {
    await promisify(execFile)(join(dirname(server), 'rabbitmqctl'), ['eval', 'rabbit:stop(), rabbit:start().'], {
      env,
    });
  };
  for (const end = performance.now() + START_MS; broker.exitCode === null && performance.now() < end; await sleep(50))
    if (/completed with \d+ plugins/.test(log))
      return { port, managementPort, mqttPort, pid: broker.pid ?? -1, restart, stop };
  await stop();
  throw new Error(`RabbitMQ did not start:\n${log}`);
}
