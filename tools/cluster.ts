// Runs a three-node cluster on this machine:
//
// npm run cluster [-- FOLDER] [flags of `robust-server start`, for every node]
//
// Data, configuration and logs are kept in FOLDER (default data/cluster) and reused at the next start.

import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, open, readFile, writeFile } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { parse, stringify } from 'yaml';
import { freePort } from '../test/support/free-port.ts';

interface Ports {
  readonly meta: { readonly port: number };
  readonly admin: { readonly port: number };
  readonly brokers: Readonly<Record<'kafka' | 'mqtt', { readonly port: number }>>;
}

const NODES = [1, 2, 3];
const SERVER = resolve(import.meta.dirname, '../bin/robust-server');
const args = process.argv.slice(2);
const folder = resolve(args[0]?.startsWith('-') === false ? (args.shift() ?? '') : 'data/cluster');
const tokenFile = join(folder, 'token');
const processes: ChildProcess[] = [];
let isStopping = false;
// SIGINT is not forwarded: the terminal also sends it to the nodes, and a second signal would abort their shutdown.
process.on('SIGINT', () => {
  isStopping = true;
});
process.on('SIGTERM', stop);

await mkdir(folder, { recursive: true });
if (!existsSync(tokenFile)) await writeFile(tokenFile, randomUUID() + randomUUID(), { mode: 0o600 });
const ports = new Map<number, Ports>();
for (const node of NODES) ports.set(node, await portsOf(node));
for (const node of NODES) await writeConfig(node);
try {
  await Promise.all(NODES.map(start));
  printAddresses();
} catch (error) {
  if (!isStopping) console.error(String(error));
  process.exitCode = isStopping ? 0 : 1;
  stop();
}

function stop(): void {
  isStopping = true;
  for (const child of processes) child.kill('SIGTERM');
}

/** The first start chooses the ports. Later starts read them from the node's configuration. */
async function portsOf(node: number): Promise<Ports> {
  const file = configFileOf(node);
  if (existsSync(file)) return parse(await readFile(file, 'utf8')) as Ports; // see writeConfig
  const port = async () => ({ port: await freePort() });
  return { meta: await port(), admin: await port(), brokers: { kafka: await port(), mqtt: await port() } };
}

/** Keeps the other settings of an existing file. */
async function writeConfig(node: number): Promise<void> {
  const own = ports.get(node) as Ports; // each node has ports
  if ('addrs' in own.meta) return;
  const addrs = [...ports.values()].map(({ meta }) => `127.0.0.1:${meta.port}`);
  const config = { node: { id: node }, data: './data', ...own, meta: { ...own.meta, addrs, tokenFile: '../token' } };
  await mkdir(join(folder, `${node}`), { recursive: true });
  await writeFile(configFileOf(node), stringify(config));
}

function configFileOf(node: number): string {
  return join(folder, `${node}/robust.yaml`);
}

/** Resolves when the node is ready. */
async function start(node: number): Promise<void> {
  const home = join(folder, `${node}`);
  await using log = await open(join(home, 'log'), 'a');
  const flags = ['start', '-c', 'robust.yaml', '--json', ...args];
  const child = spawn(SERVER, flags, { cwd: home, stdio: ['ignore', 'pipe', log.fd] });
  processes.push(child);
  const ready = once(createInterface({ input: child.stdout }), 'line');
  const ended = once(child, 'exit').then(() => {
    throw new Error(`node ${node} exited: see ${relative('', join(home, 'log'))}`);
  });
  await Promise.race([ready, ended]);
  ended.catch((error: Error) => {
    if (!isStopping) console.error(error.message);
  });
}

function printAddresses(): void {
  const all = (port: (ports: Ports) => number): string =>
    NODES.map((node) => `127.0.0.1:${port(ports.get(node) as Ports)}`).join(','); // each has been started
  console.log(`Three nodes, one cluster, in ${relative('', folder) || '.'}

Kafka  ${all(({ brokers }) => brokers.kafka.port)}
MQTT   ${all(({ brokers }) => brokers.mqtt.port)}
admin  ${all(({ admin }) => admin.port)}

bin/robust-server cluster status --admin http://127.0.0.1:${ports.get(1)?.admin.port}

Ctrl-C stops them.`);
}
