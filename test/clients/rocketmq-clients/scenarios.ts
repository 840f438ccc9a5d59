/**
 * The scenarios that the RocketMQ client programs run. Each program uses one client library as that library's manual
 * describes. It receives the broker's address and scenario names such as `go-delay`, runs these scenarios concurrently,
 * each with a topic and a group of that name, and prints `NAME<tab>ANSWER` for each. It exits when its standard input
 * closes.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { RocketPorts } from '../../support/servers/apache-rocketmq.ts';
import { SMALL_JVM } from '../kafka-clients/program.ts';
import type { Broker } from './broker.ts';

/** The description of each scenario, and the answer expected from every client. */
export const SCENARIOS = {
  fields: ['body, tag, keys, properties and id arrive', 'grüße new k1+k2 eu same id'],
  system: ['a consumer gets the system properties', 'DefaultCluster DefaultRegion true'],
  sends: ['asynchronous, one way, in a batch, compressed', 'async, batch 1, batch 2, compressed, one way'],
  invisible: ['a simple consumer gets an unacknowledged message again', 'job 1, job 2'],
  pull: ['a pull consumer resumes at its offset', 'first at 0, second at 1'],
  tags: ['a tag filter', 'blue, red'],
  sql: ['a filter in SQL92', 'black, green'],
  dead: ['a failed message is redelivered, then dead-lettered', 'hard 1, hard 2, poison 1, poison 2, poison dead'],
  fifo: ['order holds through a failure', 'a1 a2 a3 a4 b1 b2 b3 b4'],
  delay: ['a delayed message', 'not early'],
  transactions: ['committed and rolled back, by the producer and by a check', 'checked, committed'],
  rebalance: ['members share the queues', 'one 0, one 1, two 2, two 3; two 0, two 1, two 2, two 3'],
  request: ['a request gets its reply, also a compressed one and by callback', 'ping back, large back, async back'],
  lookup: ['messages are found by key and by id', 'first+second by key, second by id, 208 for an unknown key'],
  create: ["a producer creates a topic by the cluster's name", '3 queues'],
  mqadmin: [
    'topics and groups',
    'create topic, java4-mqadmin-made, 3 queues, SEND_OK, ends at 1, create subscription group, delete subscription group, delete topic, gone',
  ],
} as const;

export interface Client {
  readonly name: string;
  readonly protocol: keyof RocketPorts;
  readonly scenarios: readonly (keyof typeof SCENARIOS)[];
  command(home: string): readonly string[];
}

export interface Program {
  answer(name: string): Promise<string>;
  /** The tail of the program's other output. */
  log(): string;
  end(): Promise<void>;
}

/** Where `tools/install/rocketmq-clients.sh` puts the built programs and their dependencies. */
const BUILD_DIR = join(import.meta.dirname, '../../../.cache/rocketmq-clients');
const COMMON = ['fields', 'tags', 'sql', 'dead', 'fifo', 'delay', 'transactions'] as const;

export const CLIENTS: readonly Client[] = [
  {
    name: 'node',
    protocol: 'grpc',
    scenarios: [...COMMON, 'invisible'],
    command: () => [process.execPath, join(import.meta.dirname, 'node.ts')],
  },
  { name: 'java5', protocol: 'grpc', scenarios: [...COMMON, 'invisible'], command: (home) => java('Java5', home) },
  {
    name: 'java4',
    protocol: 'remoting',
    scenarios: [...COMMON, 'system', 'sends', 'pull', 'rebalance', 'request', 'lookup', 'create', 'mqadmin'],
    command: (home) => java('Java4', home),
  },
  { name: 'go', protocol: 'remoting', scenarios: [...COMMON, 'pull'], command: () => [join(BUILD_DIR, 'go')] },
];

/** Returns the command that runs the Java class `main`. The clients write their logs and offsets below `home`. */
export function java(main: string, home: string, flags = SMALL_JVM): readonly string[] {
  const built = join(BUILD_DIR, main.endsWith('5') ? 'java5' : 'java4');
  mkdirSync(join(home, 'conf'), { recursive: true });
  writeFileSync(join(home, 'conf/logback_tools.xml'), '<configuration/>');
  const properties = [`user.home=${home}`, `rocketmq.home.dir=${home}`, 'file.encoding=UTF-8'];
  properties.push('com.rocketmq.remoting.client.connect.timeout=60000');
  // otherwise a new retry topic is discovered only after 20 s
  properties.push('rocketmq.client.rebalance.waitInterval=2000');
  return ['java', ...flags, ...properties.map((one) => `-D${one}`), '-cp', `${built}/classes:${built}/lib/*`, main];
}

export function startProgram(
  client: Client,
  ports: Omit<Broker, 'stop'>,
  home: string,
  names: readonly string[],
): Program {
  const [file = '', ...words] = client.command(home);
  const address = `127.0.0.1:${ports[client.protocol]}`;
  const env = { ...process.env, HOME: home, OTHER_NAME_SERVER: `127.0.0.1:${ports.otherRemoting ?? ports.remoting}` };
  const child = spawn(file, [...words, address, ...names], { env });
  const ended = once(child, 'close');
  const answers = new Map(names.map((name) => [name, Promise.withResolvers<string>()]));
  let log = '';
  const note = (text: string): void => {
    log = (log + text).slice(-3000);
  };
  child.stderr.setEncoding('utf8').on('data', note);
  createInterface({ input: child.stdout }).on('line', (line) => {
    const [name = '', answer = ''] = line.split(/\t(.*)/);
    if (answers.has(name)) answers.get(name)?.resolve(answer);
    else note(`${line}\n`);
  });
  return {
    answer: async (name) =>
      `${await Promise.race([answers.get(name)?.promise, ended.then(() => 'the program has exited')])}`,
    log: () => log,
    async end() {
      child.kill('SIGKILL');
      await ended;
    },
  };
}
