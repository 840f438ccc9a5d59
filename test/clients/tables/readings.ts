/** Two compatible versions of a schema in each format. The second adds fields, also inside a struct and a list. */
import avro from 'avsc';
import protobuf from 'protobufjs';
import { type Filter, type NewRecord, typedRecord } from './rows.ts';
import type { Site } from './site.ts';

export type Format = 'AVRO' | 'PROTOBUF' | 'JSON';
export type ReadingWriter = (id: number) => NewRecord;

export const READING_FILTERS: readonly Filter[] = [
  [['data.id', '<', 3]],
  [['data.celsius', '>=', 0.25]],
  [['data.place.room', '=', 'Küche 1']],
  [['data.unit', '=', 'C']],
];

interface Version {
  readonly schema: string;
  encode(reading: object): Uint8Array;
}

export async function registerReadings(
  site: Site,
  topic: string,
  format: Format,
  version: 1 | 2,
): Promise<ReadingWriter> {
  const isNew = version === 2;
  const { schema, encode } = { AVRO: avroVersion, PROTOBUF: protobufVersion, JSON: jsonVersion }[format](isNew);
  const prefix = await site.register(topic, format, schema);
  return (id) => {
    const place = { room: `Küche ${id % 3}`, ...(isNew && { floor: id % 5 }) };
    const reading = {
      id,
      // Avro and Protobuf widen this field from 32 to 64 bits
      total: isNew ? 2 ** 40 + id : -1 - id,
      celsius: (id % 8) / 4 - 1,
      valid: id % 2 === 0,
      place,
      route: Array(id % 3).fill(place),
      ...(format !== 'JSON' && { labels: id % 2 === 0 ? {} : { a: 'x', b: `${id}` } }),
      ...(isNew && { unit: 'C' }),
    };
    return typedRecord(Buffer.concat([prefix, encode(reading)]), reading);
  };
}

function avroVersion(isNew: boolean): Version {
  const added = (name: string, type: string) => (isNew ? [{ name, type: ['null', type], default: null }] : []);
  const place = { type: 'record', name: 'Place', fields: [...added('floor', 'int'), { name: 'room', type: 'string' }] };
  const fields = [
    { name: 'id', type: 'int' },
    ...added('unit', 'string'),
    { name: 'total', type: isNew ? 'long' : 'int' },
    { name: 'celsius', type: isNew ? 'double' : 'float' },
    { name: 'valid', type: 'boolean' },
    { name: 'place', type: place },
    { name: 'route', type: { type: 'array', items: 'Place' } },
    { name: 'labels', type: { type: 'map', values: 'string' } },
  ];
  const schema = JSON.stringify({ type: 'record', name: 'Reading', fields });
  const type = avro.Type.forSchema(JSON.parse(schema));
  return { schema, encode: (reading) => type.toBuffer(reading) };
}

function protobufVersion(isNew: boolean): Version {
  const schema = `syntax = "proto3";
    message Reading {
      int32 id = 1;
      ${isNew ? 'int64' : 'int32'} total = 2;
      double celsius = 3;
      bool valid = 4;
      Place place = 5;
      repeated Place route = 6;
      map<string, string> labels = 7;
      ${isNew ? 'string unit = 8;' : ''}
    }
    message Place { string room = 1; ${isNew ? 'int32 floor = 2;' : ''} }`;
  const type = protobuf.parse(schema).root.lookupType('Reading');
  return { schema, encode: (reading) => type.encode(reading).finish() };
}

function jsonVersion(isNew: boolean): Version {
  const object = (properties: object) => ({ type: 'object', additionalProperties: false, properties });
  const place = object({ room: { type: 'string' }, ...(isNew && { floor: { type: 'integer' } }) });
  const schema = object({
    id: { type: 'integer' },
    total: { type: 'integer' },
    celsius: { type: 'number' },
    valid: { type: 'boolean' },
    place,
    route: { type: 'array', items: place },
    ...(isNew && { unit: { type: 'string' } }),
  });
  return { schema: JSON.stringify(schema), encode: (reading) => Buffer.from(JSON.stringify(reading)) };
}
