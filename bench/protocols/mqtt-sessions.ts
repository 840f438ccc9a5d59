/**
 * `npm run bench -- sessions [--gb 1 --clients 10000 --message 10000]`: the cost of offline MQTT clients. Each client
 * subscribes to its own topic and disconnects. A backlog is written for them, plus one message for one more client.
 * That client reconnects first, then all others at once. Prints the bytes the node read against the bytes it delivered,
 * another client's latency during the catch-up, and the node's memory. Finally it loads a million sessions into memory,
 * as at startup. Exits with 1 if a target is missed.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import mqttPacket from 'mqtt-packet';
import { sessionRecord } from '../../brokers/mqtt/src/session/records.ts';
import { Sessions } from '../../brokers/mqtt/src/session/sessions.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { machineFacts } from '../support/machine.ts';
import { usageOf } from '../support/usage.ts';

const { values } = parseArgs({
  options: {
    gb: { type: 'string', default: '1' },
    clients: { type: 'string', default: '10000' },
    message: { type: 'string', default: '10000' },
    sessions: { type: 'string', default: '1000000' },
    /** Set for the child process that measures latency. */
    probe: { type: 'string' },
  },
});
const clients = Number(values.clients);
const size = Number(values.message);
const messages = Math.round((Number(values.gb) * 1e9) / size);
/** Number of concurrent connection attempts. */
const CONNECT_CONCURRENCY = 200;
const MAX_BYTES_READ_FOR_ONE_MESSAGE = 2_000_000;
const MAX_READ_RATIO = 3;
const MAX_SESSION_MEMORY = 300_000_000;
/**
 * The node's memory budget in MiB: how far V8 lets the heap and buffers grow before a full collection, and the defaults
 * of three settings.
 */
const MEMORY_BUDGET_MIB = { "V8's heap": 256, 'memory.requestBytes': 128, ringBytes: 32, tailBytes: 64 };
const MAX_RESIDENT = Object.values(MEMORY_BUDGET_MIB).reduce((sum, mib) => sum + mib) * 1024 * 1024;

interface Packet {
  readonly cmd: string;
  readonly topic?: string;
  readonly payload?: Buffer;
  readonly messageId?: number;
  readonly qos?: number;
}

const missed: string[] = [];
let failed: (error: Error) => void = () => {};
const failure = new Promise<never>((_, reject) => {
  failed = reject;
});
if (values.probe !== undefined) {
  await measure(Number(values.probe));
  process.exit(0);
}
const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
console.log(await machineFacts(data));
const server = new ServerProcess({ data, sets: ['brokers.mqtt.maxConnections=100000'] });
try {
  await server.ready();
  await Promise.race([measureOfflineClients(), failure]);
} catch (error) {
  console.error(server.log);
  throw error;
} finally {
  await server.kill();
  await rm(data, { recursive: true });
}
await measureSessionMemory(Number(values.sessions));
if (missed.length > 0) console.error(`missed: ${missed.join('; ')}`);
process.exit(missed.length > 0 ? 1 : 0);

async function measureOfflineClients(): Promise<void> {
  const names = Array.from({ length: clients }, (_, at) => `device/${at}`);
  await forEachConcurrently([...names, 'lonely'], async (name) => {
    const client = await open(name);
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: `${name}/#`, qos: 1 }] });
    await client.until('suback');
    client.socket.end();
  });
  const began = performance.now();
  await write();
  const mb = (messages * size) / 1e6;
  console.log(`${mb} MB written for ${clients} clients in ${Math.round((performance.now() - began) / 1000)} s`);

  const quiet = await probe(async () => new Promise((resolve) => setTimeout(resolve, 2000)));
  const before = await bytesRead();
  const lonely = await open('lonely');
  await lonely.until('publish');
  const read = (await bytesRead()) - before;
  console.log(`one message in ${mb} MB: ${(read / 1e6).toFixed(2)} MB read`);
  if (read > MAX_BYTES_READ_FOR_ONE_MESSAGE) missed.push('bytes read for one message');

  const own = new Map<string, number>();
  for (let at = 0; at < messages; at++) own.set(recipientOf(at), (own.get(recipientOf(at)) ?? 0) + 1);
  const from = await bytesRead();
  const ownBefore = process.cpuUsage();
  const since = performance.now();
  const used = usageOf(server.pid).seconds;
  let resident = 0;
  const watch = setInterval(() => (resident = Math.max(resident, usageOf(server.pid).residentBytes)), 200);
  let delivered = 0;
  const reading: Promise<void>[] = [];
  const busy = await probe(async () => {
    setPriority(10); // ten thousand real devices would not compete with the node for CPU
    await forEachConcurrently(names, async (name) => {
      let left = own.get(name) ?? 0;
      const client = await open(name, ({ cmd, payload, messageId }, { send }) => {
        if (cmd !== 'publish') return;
        delivered += payload?.length ?? 0;
        send({ cmd: 'puback', messageId });
        left--;
      });
      const read = async (): Promise<void> => {
        while (left > 0) await client.until('publish');
        client.socket.end();
      };
      reading.push(read());
    });
    await Promise.all(reading);
  });
  const ratio = ((await bytesRead()) - from) / delivered;
  clearInterval(watch);
  const seconds = Math.round((performance.now() - since) / 1000);
  const clientTime = process.cpuUsage(ownBefore);
  console.log(
    `all clients reconnected: ${(delivered / 1e6).toFixed(0)} MB delivered in ${seconds} s, read amplification ${ratio.toFixed(2)}`,
  );
  console.log(
    `processor time meanwhile: the node ${Math.round(usageOf(server.pid).seconds - used)} s, its clients ${Math.round((clientTime.user + clientTime.system) / 1e6)} s`,
  );
  const parts = Object.entries(MEMORY_BUDGET_MIB).map(([name, mib]) => `${name} ${mib}`);
  console.log(
    `the node's memory: at most ${(resident / 1e6).toFixed(0)} MB resident; its limits add up to ${(MAX_RESIDENT / 1e6).toFixed(0)} MB (in MiB: ${parts.join(', ')})`,
  );
  console.log(`another client's message: ${quiet.toFixed(1)} ms (median) before, ${busy.toFixed(1)} ms meanwhile`);
  if (ratio > MAX_READ_RATIO) missed.push('bytes read for all clients');
  if (resident > MAX_RESIDENT) missed.push('memory of the node');
  if (busy > 2 * quiet) missed.push("another client's latency");
}

/**
 * The client that message number `at` is sent to. Clients take turns, except that the middle message goes to the client
 * `lonely`, which gets no other.
 */
function recipientOf(at: number): string {
  return at === messages >> 1 ? 'lonely' : `device/${at % clients}`;
}

async function write(): Promise<void> {
  const writers = 4;
  const payload = Buffer.alloc(size, 'x');
  let next = 0;
  await Promise.all(
    Array.from({ length: writers }, async (_, writer) => {
      let waiting = 0;
      let wake = (): void => {};
      const client = await open(`writer-${writer}`, ({ cmd }) => {
        if (cmd !== 'puback') return;
        waiting--;
        wake();
      });
      while (next < messages) {
        const at = next++;
        const topic = `${recipientOf(at)}/state`;
        client.send({ cmd: 'publish', topic, payload, qos: 1, messageId: 1 + (at % 65_535) });
        waiting++;
        while (waiting >= 100) await new Promise<void>((resolve) => (wake = resolve));
      }
      while (waiting > 0) await new Promise<void>((resolve) => (wake = resolve));
      client.socket.end();
    }),
  );
}

/** Median time from PUBLISH to delivery while `work` runs, measured by a separate process. */
async function probe(work: () => Promise<unknown>): Promise<number> {
  const other = fork(import.meta.filename, ['--probe', `${server.ports.mqtt}`]);
  await once(other, 'message');
  await work();
  other.send('enough');
  const [median] = await once(other, 'message');
  other.disconnect();
  return Number(median);
}

async function measure(port: number): Promise<void> {
  try {
    setPriority(-10); // this benchmark's clients use a whole core, and only the node should be measured
  } catch {} // only root can raise the priority
  const times: number[] = [];
  let isOver = false;
  process.once('message', () => {
    isOver = true;
  });
  const client = await open('probe', () => {}, port);
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'probe', qos: 0 }] });
  await client.until('suback');
  process.send?.('ready');
  while (!isOver) {
    const since = performance.now();
    client.send({ cmd: 'publish', topic: 'probe', payload: 'x', qos: 0 });
    await client.until('publish');
    times.push(performance.now() - since);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  process.send?.(times.sort((a, b) => a - b)[times.length >> 1]);
  await once(process, 'disconnect');
}

interface Client {
  readonly socket: Socket;
  send(packet: object): void;
  /** Resolves when a packet of this type has arrived since the last call. */
  until(cmd: string): Promise<void>;
}

async function open(
  clientId: string,
  on: (packet: Packet, client: Client) => void = () => {},
  port: number = server.ports.mqtt,
): Promise<Client> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  socket.on('error', ({ message }) => failed(new Error(`${clientId}: ${message}`)));
  const parser = mqttPacket.parser({ protocolVersion: 4 });
  const receivedCounts = new Map<string, number>();
  let wake = (): void => {};
  socket.on('data', (bytes) => parser.parse(bytes));
  parser.on('packet', (packet) => {
    on(packet as Packet, client);
    receivedCounts.set(packet.cmd, (receivedCounts.get(packet.cmd) ?? 0) + 1);
    wake();
  });
  const client: Client = {
    socket,
    send: (packet) => void socket.write(mqttPacket.generate(packet as mqttPacket.Packet)),
    async until(cmd) {
      while ((receivedCounts.get(cmd) ?? 0) === 0) await new Promise<void>((resolve) => (wake = resolve));
      receivedCounts.set(cmd, (receivedCounts.get(cmd) ?? 0) - 1);
    },
  };
  client.send({ cmd: 'connect', clientId, protocolVersion: 4, clean: false, keepalive: 0 });
  await client.until('connack');
  return client;
}

async function forEachConcurrently<T>(all: readonly T[], work: (one: T) => Promise<void>): Promise<void> {
  let next = 0;
  const lane = async (): Promise<void> => {
    for (let one = all[next++]; one !== undefined; one = all[next++]) await work(one);
  };
  await Promise.all(Array.from({ length: CONNECT_CONCURRENCY }, lane));
}

async function bytesRead(): Promise<number> {
  return Number(/rchar: (\d+)/.exec(await readFile(`/proc/${server.pid}/io`, 'utf8'))?.[1]);
}

async function measureSessionMemory(count: number): Promise<void> {
  const before = process.memoryUsage();
  const since = performance.now();
  const shards = Array.from({ length: 16 }, () => new Sessions());
  const topicId = '0b2f1a5e-6f0c-4c53-9f53-0d2f6b8e7a10';
  for (let at = 0; at < count; at++)
    shards[at % 16]?.apply(
      sessionRecord(`device-${at}`, {
        due: 1_800_000_000_000 + at,
        expiry: 2_592_000,
        away: 1_797_408_000_000 + at,
        next: [[topicId, 0, 1_000_000 + at]],
        sent: [],
        filters: [{ filter: `device/${at}/#`, qos: 1 }],
      }),
    );
  const seconds = ((performance.now() - since) / 1000).toFixed(1);
  global.gc?.();
  const after = process.memoryUsage();
  const bytes = after.heapUsed + after.arrayBuffers - before.heapUsed - before.arrayBuffers;
  console.log(`${count} offline sessions: ${(bytes / 1e6).toFixed(0)} MB, loaded in ${seconds} s`);
  if (bytes > MAX_SESSION_MEMORY * (count / 1e6)) missed.push('memory of sessions');
  if (shards.length === 0) throw new Error('unreachable: this check keeps the sessions from being garbage collected');
}
