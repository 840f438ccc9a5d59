/**
 * `npm run bench -- schemas [--seconds 3]`: the cost of schema validation. Sensor readings with five fields are written
 * to in-memory topics by 4 Kafka producers in batches of 500, by one MQTT QoS 1 client with 100 in flight, and by 100
 * such clients with one each. CPU time covers all of the node's threads.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import avsc from 'avsc';
import mqtt from 'mqtt';
import protobuf from 'protobufjs';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { machineFacts } from '../support/machine.ts';
import { usageOf } from '../support/usage.ts';

const { values: flags } = parseArgs({ options: { seconds: { type: 'string', default: '3' } } });
const RECORDS_PER_BATCH = 500;
const READING = { sensor: 'hall-17', site: 'north', celsius: 21.5, humidity: 40.25, sequence: 123_456 };
const fields = Object.entries(READING).map(([name, value]) => ({
  name,
  type: typeof value === 'string' ? 'string' : 'double',
}));
const properties = Object.fromEntries(Object.entries(READING).map(([name, value]) => [name, { type: typeof value }]));
const avro = JSON.stringify({ type: 'record', name: 'Reading', fields });
const proto = `syntax = "proto3"; message Reading { ${fields.map(({ name, type }, at) => `${type} ${name} = ${at + 1};`).join('')} }`;
const KINDS: readonly (readonly [type: string, schema: string | undefined, payload: Uint8Array])[] = [
  ['none', undefined, Buffer.from(JSON.stringify(READING))],
  ['JSON', JSON.stringify({ type: 'object', properties }), Buffer.from(JSON.stringify(READING))],
  ['AVRO', avro, avsc.Type.forSchema(JSON.parse(avro)).toBuffer(READING)],
  ['PROTOBUF', proto, protobuf.parse(proto).root.lookupType('Reading').encode(READING).finish()],
];

const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const server = new ServerProcess({ data, sets: ['defaults.engine=memory'] });
try {
  await server.ready();
  console.log(await machineFacts(data));
  const connect = () => mqtt.connectAsync(`mqtt://127.0.0.1:${server.ports.mqtt}`);
  const clients = await Promise.all(Array.from({ length: 100 }, connect));
  const wires = await Promise.all([1, 2, 3, 4].map(() => KafkaWire.open(server.ports.kafka)));
  for (const [topic, schema, value] of KINDS) {
    if (schema !== undefined) await post(`/subjects/${topic}/versions`, { schemaType: topic, schema });
    await post('/api/v1/topics', { name: topic, settings: { valueSchema: topic } });
    const batch = encodeBatch(Array(RECORDS_PER_BATCH).fill({ timestamp: Date.now(), key: null, value }));
    const produce = async (wire: KafkaWire): Promise<void> => {
      const { error } = await wire.produce(topic, 0, batch);
      if (error !== 0) throw new Error(`Produce failed with ${error}`);
    };
    const kafka = await measure(
      wires.map((wire) => () => produce(wire)),
      RECORDS_PER_BATCH,
    );
    const publish = (client: mqtt.MqttClient) => () => client.publishAsync(topic, Buffer.from(value), { qos: 1 });
    const one = await measure(Array(100).fill(publish(clients[0])), 1);
    const many = await measure(clients.map(publish), 1);
    console.log(`${topic.padEnd(9)}Kafka ${kafka}; one MQTT client ${one}; 100 of them ${many}`);
  }
  for (const client of clients) await client.endAsync();
  for (const wire of wires) wire.close();
} finally {
  await server.kill();
  await rm(data, { recursive: true });
}

async function post(path: string, body: object): Promise<void> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const answer = await fetch(`http://127.0.0.1:${server.ports.admin}${path}`, request);
  if (!answer.ok) throw new Error(await answer.text());
}

/** Runs the senders and returns the rate and CPU cost as text. The first of the two rounds is a warm-up. */
async function measure(senders: readonly (() => Promise<unknown>)[], recordsEach: number): Promise<string> {
  let figures = '';
  for (const seconds of [1, Number(flags.seconds)]) {
    const [since, used] = [performance.now(), usageOf(server.pid).seconds];
    let records = 0;
    await Promise.all(
      senders.map(async (send) => {
        for (; performance.now() - since < seconds * 1000; records += recordsEach) await send();
      }),
    );
    const us = ((usageOf(server.pid).seconds - used) * 1e6) / records;
    figures = `${((records * 1000) / (performance.now() - since)).toFixed(0)} records/s, ${us.toFixed(1)} CPU us/record`;
  }
  return figures;
}
