/** Writes a shape as a schema of each format. */
import avro from 'avsc';
import protobuf from 'protobufjs';
import type { Format } from '../readings.ts';
import { type NewRecord, typedRecord } from '../rows.ts';
import type { Site } from '../site.ts';
import type { Shape, Struct } from './shapes.ts';

const PROTOBUF_TYPES = { boolean: 'bool', int: 'int32', long: 'int64' };
const JSON_TYPES = { int: 'integer', long: 'integer', float: 'number', double: 'number' };

export async function registerShape(
  site: Site,
  topic: string,
  format: Format,
  shape: Struct,
): Promise<(data: object) => NewRecord> {
  const [schema, encode] = compile(format, shape);
  const prefix = await site.register(topic, format, schema);
  return (data) => typedRecord(Buffer.concat([prefix, encode(data)]), data);
}

function compile(format: Format, shape: Struct): [schema: string, encode: (data: object) => Uint8Array] {
  if (format === 'JSON') return [JSON.stringify(jsonOf(shape)), (data) => Buffer.from(JSON.stringify(data))];
  if (format === 'AVRO') {
    const type = avro.Type.forSchema(avroOf(shape, 0));
    return [JSON.stringify(avroOf(shape, 0)), (data) => type.toBuffer(data)];
  }
  const schema = `syntax = "proto3"; ${messageOf(shape, 0)}`;
  const type = protobuf.parse(schema).root.lookupType('S0');
  return [schema, (data) => type.encode(data).finish()];
}

function jsonOf(shape: Shape): object {
  if (typeof shape === 'string') return { type: JSON_TYPES[shape] ?? shape };
  if (shape.kind === 'list') return { type: 'array', items: jsonOf(shape.of) };
  if (shape.kind !== 'struct') return { type: 'object', additionalProperties: jsonOf(shape.of) };
  const properties = Object.fromEntries(shape.fields.map(([number, member]) => [`f${number}`, jsonOf(member)]));
  return { type: 'object', additionalProperties: false, properties };
}

function avroOf(shape: Shape, id: number): avro.Schema {
  if (typeof shape === 'string') return shape;
  if (shape.kind === 'list') return { type: 'array', items: avroOf(shape.of, id) };
  if (shape.kind !== 'struct') return { type: 'map', values: avroOf(shape.of, id) };
  const fields = shape.fields.map(([number, member]) => ({
    name: `f${number}`,
    type: ['null', avroOf(member, number)],
    default: null,
  }));
  return { type: 'record', name: `S${id}`, fields };
}

function messageOf({ fields }: Struct, id: number): string {
  const lines = fields.map(([number, shape]) => {
    const inner = shape.of ?? shape;
    const type = typeof inner === 'string' ? (PROTOBUF_TYPES[inner] ?? inner) : `S${number}`;
    const declared = { list: `repeated ${type}`, map: `map<string, ${type}>` }[shape.kind] ?? `optional ${type}`;
    return `${typeof inner === 'string' ? '' : messageOf(inner, number)} ${declared} f${number} = ${number};`;
  });
  return `message S${id} { ${lines.join('\n')} }`;
}
