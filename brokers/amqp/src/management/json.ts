/** Converts between the JSON of RabbitMQ's tools and AMQP values. */
import { MAX_VALUES } from '../limits.ts';
import type { FieldTable, FieldValue } from '../model/message.ts';
import type { ExchangeDeclaration, QueueDeclaration } from '../model/port.ts';
import { badRequest } from './call.ts';

export type Json = Readonly<Record<string, unknown>>;

const MAX_DEPTH = 32;
const MAX_NAME_BYTES = 255;

export function objectIn(value: unknown, what = 'the body'): Json {
  // Erlang writes an empty table as a list
  if (value === undefined || value === null || (Array.isArray(value) && value.length === 0)) return {};
  if (typeof value !== 'object' || Array.isArray(value)) throw badRequest(`${what} must be an object`);
  return value as Json; // checked above
}

/** Reads a value that must fit in an AMQP short string. */
export function nameIn(value: unknown, what: string): string {
  if (typeof value === 'string' && Buffer.byteLength(value) <= MAX_NAME_BYTES) return value;
  throw badRequest(`${what} must be a string of up to ${MAX_NAME_BYTES} bytes`);
}

export function exchangeIn(name: unknown, json: Json): ExchangeDeclaration {
  return {
    ...declaredIn(name, json),
    type: nameIn(json['type'] ?? 'direct', 'type'),
    internal: flagIn(json, 'internal', false),
  };
}

export function queueIn(name: unknown, json: Json): QueueDeclaration {
  if (name === '') throw badRequest('a queue needs a name');
  return { ...declaredIn(name, json), exclusive: false };
}

export function tableIn(value: unknown, depth = 0, count: { values: number } = { values: 0 }): FieldTable {
  const fields = Object.entries(objectIn(value, 'a table'));
  return new Map(
    fields.map(([name, field]) => [nameIn(name, 'the name of a field'), fieldIn(field, depth + 1, count)]),
  );
}

export function tableOut(table: FieldTable): Json {
  return Object.fromEntries([...table].map(([name, field]) => [name, fieldOut(field)]));
}

function declaredIn(name: unknown, json: Json): Omit<QueueDeclaration, 'exclusive'> {
  return {
    name: nameIn(name, 'name'),
    durable: flagIn(json, 'durable', true),
    autoDelete: flagIn(json, 'auto_delete', false),
    arguments: tableIn(json['arguments']),
  };
}

/** rabbitmqadmin sends booleans as strings. */
function flagIn(json: Json, name: string, otherwise: boolean): boolean {
  const value = json[name] ?? otherwise;
  if (value === true || value === 'true') return true;
  if (value === false || value === 'false') return false;
  throw badRequest(`${name} must be true or false`);
}

function fieldIn(value: unknown, depth: number, count: { values: number }): FieldValue {
  if (++count.values > MAX_VALUES) throw badRequest(`a table has more than ${MAX_VALUES} values`);
  if (depth > MAX_DEPTH) throw badRequest(`a table is nested more than ${MAX_DEPTH} deep`);
  if (value === null) return { type: 'V', value };
  if (typeof value === 'boolean') return { type: 't', value };
  if (typeof value === 'string') return { type: 'S', value: Buffer.from(value) };
  if (typeof value === 'number')
    return Number.isInteger(value) && Math.abs(value) < 2 ** 63
      ? { type: 'l', value: BigInt(value) }
      : { type: 'd', value };
  if (Array.isArray(value)) return { type: 'A', value: value.map((each) => fieldIn(each, depth + 1, count)) };
  return { type: 'F', value: tableIn(value, depth, count) };
}

function fieldOut(field: FieldValue): unknown {
  switch (field.type) {
    case 'S':
    case 'x':
      return Buffer.from(field.value).toString();
    case 'l':
    case 'T':
      return Number(field.value);
    case 'D':
      return (field.value.digits | 0) / 10 ** field.value.scale;
    case 'A':
      return field.value.map(fieldOut);
    case 'F':
      return tableOut(field.value);
    default:
      return field.value;
  }
}
