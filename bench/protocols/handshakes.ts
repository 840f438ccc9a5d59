/**
 * `npm run bench -- handshakes [--connections 10000]`: a client publishes over TLS with QoS 1 while many others connect
 * to the same listener at once. They send nothing, stop partway through the ClientHello, or stall after the node begins
 * the handshake. Prints the publisher's acknowledgement latency. Exits with 1 if the median is more than twice the idle
 * median.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { parseArgs } from 'node:util';
import mqtt from 'mqtt';
import { ServerProcess } from '../../test/support/server-process.ts';
import { Latencies } from '../support/latencies.ts';
import { machineFacts } from '../support/machine.ts';
import { usageOf } from '../support/usage.ts';

const { values } = parseArgs({
  options: {
    connections: { type: 'string', default: '10000' },
    /** Set for the publisher's child process. */
    publish: { type: 'string' },
  },
});
const connections = Number(values.connections);
const ca = await readFile(join(import.meta.dirname, '../../test/support/certificates/authority.pem'));
const PAUSE_MS = 10;
const QUIET_MS = 3000;

interface Figures {
  readonly count: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

if (values.publish !== undefined) {
  await publish(Number(values.publish));
  process.exit(0);
}
const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
console.log(await machineFacts(data));
const server = new ServerProcess({ data, tls: true });
let isMissed = false;
try {
  await server.ready();
  const hello = await recordHello();
  const quiet = await measure('no other connections', () => sleep(QUIET_MS));
  const others: Readonly<Record<string, () => Promise<Socket>>> = {
    'send nothing': () => open(),
    'stop partway through the ClientHello': () => open(hello.subarray(0, 100)),
    'stall after the ClientHello': () => open(hello),
  };
  for (const [what, openSocket] of Object.entries(others)) {
    const { p50 } = await measure(`${connections} ${what}`, () => connectionStorm(openSocket));
    if (p50 > 2 * quiet.p50) isMissed = true;
  }
} finally {
  await server.kill();
  await rm(data, { recursive: true });
}
process.exit(isMissed ? 1 : 0);

async function connectionStorm(openSocket: () => Promise<Socket>): Promise<void> {
  const all = await Promise.allSettled(Array.from({ length: connections }, openSocket));
  await sleep(QUIET_MS);
  const open = all.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  for (const socket of open) socket.destroy();
  if (open.length < connections) console.log(`  ${connections - open.length} failed to connect`);
}

async function open(words?: Buffer): Promise<Socket> {
  const socket = connect({ port: server.ports.mqtt, host: '127.0.0.1' });
  await once(socket, 'connect');
  // the listener closes the connection
  socket.on('error', () => {}).resume();
  if (words !== undefined) socket.write(words);
  return socket;
}

/** Records a ClientHello. Replaying it costs the client nothing, but makes the node generate keys and sign. */
async function recordHello(): Promise<Buffer> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connectTls({ port: (server.address() as AddressInfo).port, host: '127.0.0.1' });
  client.on('error', () => {});
  const [socket] = (await once(server, 'connection')) as [Socket];
  const [hello] = (await once(socket, 'data')) as [Buffer];
  client.destroy();
  server.close();
  return hello;
}

async function measure(what: string, work: () => Promise<unknown>): Promise<Figures> {
  const client = fork(import.meta.filename, ['--publish', `${server.ports.mqtt}`]);
  await once(client, 'message');
  const [began, used] = [performance.now(), usageOf(server.pid).seconds];
  await work();
  const seconds = (performance.now() - began) / 1000;
  client.send('enough');
  const [figures] = (await once(client, 'message')) as [Figures];
  client.disconnect();
  const { count, p50, p99, max } = figures;
  const processor = usageOf(server.pid).seconds - used;
  console.log(
    `${what}: ${count} messages, p50 ${p50.toFixed(2)} ms, p99 ${p99.toFixed(1)} ms, at most ${max.toFixed(0)} ms; ${seconds.toFixed(1)} s, ${processor.toFixed(1)} s of the node's processor time`,
  );
  return figures;
}

/** Runs the publisher whose latency is measured: an ordinary client in its own process. */
async function publish(port: number): Promise<void> {
  try {
    setPriority(-10); // the other clients use a whole core, and only the node should be measured
  } catch {} // only root can raise the priority
  let isOver = false;
  process.once('message', () => {
    isOver = true;
  });
  const client = await mqtt.connectAsync(`mqtts://localhost:${port}`, { ca, reconnectPeriod: 0 });
  await client.publishAsync('bench', 'first', { qos: 1 });
  process.send?.('ready');
  const latencies = new Latencies();
  while (!isOver) {
    const since = performance.now();
    await client.publishAsync('bench', 'x', { qos: 1 });
    latencies.add(performance.now() - since);
    await sleep(PAUSE_MS);
  }
  const [p50, p99, max] = [50, 99, 100].map((percent) => latencies.percentile(percent));
  process.send?.({ count: latencies.count, p50, p99, max });
  await once(process, 'disconnect').catch(() => {});
}
