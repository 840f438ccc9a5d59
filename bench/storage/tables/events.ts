/** Sensor events with ten fields, in each format. */
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import avsc from 'avsc';
import protobuf from 'protobufjs';

export type SensorEvent = Readonly<Record<string, string | number | boolean>>;

export interface Format {
  readonly schema?: { readonly type: 'AVRO' | 'PROTOBUF' | 'JSON'; readonly schema: string };
  encode(event: SensorEvent): Uint8Array;
  /** With the format's usual library. */
  decode(bytes: Buffer): Readonly<Record<string, unknown>>;
}

const FIELDS = Object.entries({
  id: 'string',
  sensor: 'string',
  site: 'string',
  firmware: 'string',
  status: 'string',
  celsius: 'double',
  humidity: 'double',
  battery: 'int',
  sequence: 'int',
  charging: 'boolean',
});
const avroSchema = JSON.stringify({
  type: 'record',
  name: 'Event',
  fields: FIELDS.map(([name, type]) => ({ name, type })),
});
const protoFields = FIELDS.map(
  ([name, type], at) => `${{ int: 'int32', boolean: 'bool' }[type] ?? type} ${name} = ${at + 1};`,
);
const protoSchema = `syntax = "proto3"; message Event { ${protoFields.join(' ')} }`;
const properties = Object.fromEntries(
  FIELDS.map(([name, type]) => [name, { type: { int: 'integer', double: 'number' }[type] ?? type }]),
);
const avro = avsc.Type.forSchema(JSON.parse(avroSchema));
const proto = protobuf.parse(protoSchema).root.lookupType('Event');
const toJson = (event: SensorEvent): Uint8Array => Buffer.from(JSON.stringify(event));
const random = new SeededRandom(1);

export const FORMATS: Readonly<Record<string, Format>> = {
  raw: { encode: toJson, decode: (value) => ({ value }) },
  avro: {
    schema: { type: 'AVRO', schema: avroSchema },
    encode: (event) => avro.toBuffer(event),
    decode: (bytes) => avro.fromBuffer(bytes),
  },
  protobuf: {
    schema: { type: 'PROTOBUF', schema: protoSchema },
    encode: (event) => proto.encode(event).finish(),
    decode: (bytes) => proto.decode(bytes),
  },
  json: {
    schema: { type: 'JSON', schema: JSON.stringify({ type: 'object', properties }) },
    encode: toJson,
    decode: (bytes) => JSON.parse(bytes.toString()),
  },
};

export function eventBatch(
  format: Format,
  length: number,
  baseOffset = 0,
  timeOf: (offset: number) => number = Date.now,
): Uint8Array {
  const records = Array.from({ length }, (_, at) => {
    const event = eventAt(baseOffset + at);
    return { timestamp: timeOf(baseOffset + at), key: Buffer.from(`${event.sensor}`), value: format.encode(event) };
  });
  return encodeBatch(records, { baseOffset });
}

function eventAt(sequence: number): SensorEvent {
  const below = (limit: number): number => Math.floor(random.next() * limit);
  return {
    id: random.uuid(),
    sensor: `sensor-${below(5000)}`,
    site: `plant-${below(8)}/hall-${below(20)}`,
    firmware: `2.${below(4)}.${below(10)}`,
    status: below(20) === 0 ? 'degraded' : 'ok',
    celsius: below(4000) / 100,
    humidity: below(1000) / 10,
    battery: below(100),
    sequence,
    charging: below(2) === 0,
  };
}
