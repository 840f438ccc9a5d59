/**
 * `npm run bench -- sleeping [--messages 2000000 --devices 10000 --seconds 60]`: devices subscribe and disconnect. Each
 * gets two commands, spread among `--messages` readings of other devices. The node is killed and restarted. Some
 * devices return one by one, and then all others evenly over `--seconds`. Prints time and bytes read per device.
 * `--kafka` writes the messages as Kafka batches of about the same size, which is faster.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import { Semaphore } from '@robustmq/core/internal/runtime';
import mqttPacket from 'mqtt-packet';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { machineFacts } from '../support/machine.ts';
import { PUBLISH, SUBACK } from '../support/mqtt-frames.ts';
import { RawMqttClient } from '../support/raw-mqtt-client.ts';
import { usageOf } from '../support/usage.ts';

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '2000000' },
    devices: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '60' },
    kafka: { type: 'boolean', default: false },
  },
});
const [messages, devices, seconds] = [Number(values.messages), Number(values.devices), Number(values.seconds)];
const COMMANDS = 2;
const SENSORS = 50_000;
/** Messages published before the publisher waits for an acknowledgement. */
const WINDOW = 1000;
const RECORDS_PER_BATCH = 500;
const ids = Array.from({ length: devices }, (_, at) => at);
/** The order of the commands is unrelated to the order in which the devices return. */
const recipients = ids.toSorted((a, b) => Math.imul(a, 0x9e3779b1) - Math.imul(b, 0x9e3779b1));
const alone = Math.min(100, Math.ceil(devices / 2));

const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
console.log(await machineFacts(data));
const options = { data, sets: ['brokers.mqtt.maxConnections=100000'] };
let server = new ServerProcess(options);
try {
  await server.ready();
  const connecting = new Semaphore(100);
  await Promise.all(ids.map((id) => connecting.run(() => subscribe(id))));
  await (values.kafka ? produce() : publish());
  await server.kill();
  server = new ServerProcess(options);
  await server.ready();
  await measure('the first device', async () => [await wake(0)]);
  await measure('one by one', async () => {
    const times: number[] = [];
    for (const id of ids.slice(1, alone)) times.push(await wake(id));
    return times;
  });
  await measure(`over ${seconds} s`, () =>
    Promise.all(ids.slice(alone).map((id, at) => sleep((at * seconds * 1000) / devices).then(() => wake(id)))),
  );
} finally {
  await server.kill();
  await rm(data, { recursive: true });
}

async function subscribe(id: number): Promise<void> {
  const client = await RawMqttClient.open(server.ports.mqtt, `d${id}`, () => {}, false);
  client.write({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: `dev/d${id}/#`, qos: 1 }] });
  await client.waitFor(SUBACK);
  client.socket.end();
}

async function publish(): Promise<void> {
  const packet = (topic: string, qos: 0 | 1, messageId = 1): Buffer =>
    mqttPacket.generate({
      cmd: 'publish',
      topic,
      qos,
      messageId,
      payload: Buffer.alloc(100),
      dup: false,
      retain: false,
    });
  const readings = Array.from({ length: SENSORS }, (_, at) => packet(`dev/x${at}/reading`, 0));
  let unacknowledged = 0;
  let acknowledged = (): void => {};
  const client = await RawMqttClient.open(server.ports.mqtt, 'publisher', () => {
    if (--unacknowledged === 0) acknowledged();
  });
  const before = usageOf(server.pid).seconds;
  for (let sent = 0, commands = 0; sent < messages;) {
    const packets = readings.slice(sent % SENSORS, (sent % SENSORS) + Math.min(WINDOW, messages - sent));
    sent += packets.length;
    for (; commands < (COMMANDS * devices * sent) / messages; commands++)
      packets.push(packet(`dev/d${recipients[commands % devices]}/cmd`, 1, ++unacknowledged));
    client.send(Buffer.concat([...packets, packet('dev/publisher', 1, ++unacknowledged)]));
    await new Promise<void>((resolve) => (acknowledged = resolve));
  }
  client.socket.end();
  const micros = ((usageOf(server.pid).seconds - before) * 1e6) / messages;
  console.log(`${messages} messages published: ${micros.toFixed(1)} µs of the node's CPU time each`);
}

async function produce(): Promise<void> {
  // as large as a payload of 100 bytes with the headers that MQTT adds
  const [timestamp, value] = [Date.now(), Buffer.alloc(170)];
  const record = (name: string) => ({ timestamp, key: Buffer.from(name), value });
  const readings = Array.from({ length: SENSORS }, (_, at) => record(`dev/x${at}/reading`));
  const wire = await KafkaWire.open(server.ports.kafka);
  await wire.createTopic('mqtt', 1);
  const began = performance.now();
  for (let sent = 0, commands = 0; sent < messages;) {
    const records = readings.slice(sent % SENSORS, (sent % SENSORS) + Math.min(RECORDS_PER_BATCH, messages - sent));
    sent += records.length;
    for (; commands < (COMMANDS * devices * sent) / messages; commands++)
      records.push(record(`dev/d${recipients[commands % devices]}/cmd`));
    const { error } = await wire.produce('mqtt', 0, encodeBatch(records));
    if (error !== 0) throw new Error(`Produce failed with error ${error}`);
  }
  wire.close();
  console.log(`${messages} messages produced in ${((performance.now() - began) / 1000).toFixed(1)} s`);
}

/** @returns the ms from connecting to the last command */
async function wake(id: number): Promise<number> {
  const began = performance.now();
  const packetIds: number[] = [];
  const served = Promise.withResolvers<number>();
  const received = (type: number, packetId: number): void => {
    if (type === PUBLISH && packetIds.push(packetId) === COMMANDS) served.resolve(performance.now() - began);
  };
  const client = await RawMqttClient.open(server.ports.mqtt, `d${id}`, received, false);
  client.socket.on('close', () => served.reject(new Error(`device ${id} was disconnected`)));
  const ms = await served.promise;
  for (const packetId of packetIds) client.acknowledge(packetId);
  client.socket.end();
  return ms;
}

async function measure(name: string, run: () => Promise<number[]>): Promise<void> {
  const [bytes, cpu, began] = [await bytesRead(), usageOf(server.pid).seconds, performance.now()];
  const times = (await run()).sort((a, b) => a - b);
  const each = (total: number): string => (total / times.length).toFixed(1);
  const percentile = (share: number): string | undefined => times[Math.floor(times.length * share)]?.toFixed(1);
  console.log(
    `${name}: ${times.length} served in ${((performance.now() - began) / 1000).toFixed(1)} s; per device: ` +
      `median ${percentile(0.5)} ms, p99 ${percentile(0.99)} ms, ${each(((await bytesRead()) - bytes) / 1000)} kB read, ` +
      `${each((usageOf(server.pid).seconds - cpu) * 1000)} ms of CPU time`,
  );
}

async function bytesRead(): Promise<number> {
  return Number(/rchar: (\d+)/.exec(await readFile(`/proc/${server.pid}/io`, 'utf8'))?.[1]);
}
