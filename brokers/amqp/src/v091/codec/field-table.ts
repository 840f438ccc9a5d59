/**
 * Field tables, with RabbitMQ's type letters, which all clients use instead of the specification's.
 *
 *     table = long-size *(shortstr value)      array = long-size *value      value = letter bytes
 */
import { AmqpError } from '../../errors.ts';
import { MAX_VALUES } from '../../limits.ts';
import { type FieldTable, type FieldValue, NO_FIELDS } from '../../model/message.ts';
import { Reader } from './reader.ts';
import { Writer } from './writer.ts';

/** Maximum nesting depth of tables and arrays. */
export const MAX_DEPTH = 64;

/** Encodes a table, including its size prefix. */
export function encodeTable(table: FieldTable): Buffer {
  const writer = new Writer();
  writeTable(writer, table);
  return writer.written;
}

/**
 * Strings and byte arrays in the result are views of `bytes`. The number of values is deducted from `budget`.
 * @throws FRAME_ERROR
 */
export function decodeTable(
  bytes: Uint8Array,
  budget: { valuesLeft: number } = { valuesLeft: MAX_VALUES },
): FieldTable {
  const reader = new Reader(bytes);
  reader.valuesLeft = budget.valuesLeft;
  try {
    const table = readTable(reader);
    reader.finish();
    return table;
  } finally {
    budget.valuesLeft = reader.valuesLeft;
  }
}

export function readTable(reader: Reader, depth = 0): FieldTable {
  const outer = enter(reader, depth);
  const table = reader.at === reader.end ? NO_FIELDS : readFields(reader, depth);
  reader.end = outer;
  return table;
}

/** Reads to the reader's end. If a name occurs twice, the first field wins, as in RabbitMQ. */
export function readFields(reader: Reader, depth = 0): FieldTable {
  const table = new Map<string, FieldValue>();
  while (reader.at < reader.end) {
    const name = reader.shortstr();
    const value = readValue(reader, depth + 1);
    if (!table.has(name)) table.set(name, value);
  }
  return table;
}

export function readValue(reader: Reader, depth = 0): FieldValue {
  if (--reader.valuesLeft < 0) throw new AmqpError('FRAME_ERROR', `a table has more than ${MAX_VALUES} values`);
  const { bytes } = reader;
  const type = String.fromCharCode(reader.octet());
  switch (type) {
    case 't':
      return { type, value: reader.octet() !== 0 };
    case 'b':
      return { type, value: bytes.readInt8(reader.skip(1)) };
    case 'B':
      return { type, value: reader.octet() };
    case 's':
      return { type, value: bytes.readInt16BE(reader.skip(2)) };
    case 'u':
      return { type, value: reader.short() };
    case 'I':
      return { type, value: reader.long() | 0 };
    case 'i':
      return { type, value: reader.long() };
    case 'f':
      return { type, value: bytes.readFloatBE(reader.skip(4)) };
    case 'd':
      return { type, value: bytes.readDoubleBE(reader.skip(8)) };
    case 'l':
    case 'L': // the specification's letter, which py-amqp sends
      return { type: 'l', value: bytes.readBigInt64BE(reader.skip(8)) };
    case 'T':
      return { type, value: bytes.readBigUInt64BE(reader.skip(8)) };
    case 'D':
      return { type, value: { scale: reader.octet(), digits: reader.long() } };
    case 'S':
    case 'x':
      return { type, value: reader.longstr() };
    case 'A': {
      const outer = enter(reader, depth);
      const value: FieldValue[] = [];
      while (reader.at < reader.end) value.push(readValue(reader, depth + 1));
      reader.end = outer;
      return { type, value };
    }
    case 'F':
      return { type, value: readTable(reader, depth) };
    case 'V':
      return { type, value: null };
    default:
      throw new AmqpError('FRAME_ERROR', `a field of a table has the unknown type ${type.charCodeAt(0)}`);
  }
}

/** Narrows the reader to the table or array that starts here. @returns the reader's previous end */
function enter(reader: Reader, depth: number): number {
  if (depth >= MAX_DEPTH)
    throw new AmqpError('FRAME_ERROR', `tables and arrays are nested more than ${MAX_DEPTH} deep`);
  const outer = reader.end;
  const from = reader.skip(reader.long());
  reader.end = reader.at;
  reader.at = from;
  return outer;
}

export function writeTable(writer: Writer, table: FieldTable): void {
  const size = writer.claim(4);
  for (const [name, value] of table) {
    writer.shortstr(name);
    writeValue(writer, value);
  }
  writer.lengthAt(size);
}

export function writeValue(writer: Writer, field: FieldValue): void {
  writer.octet(field.type.charCodeAt(0));
  switch (field.type) {
    case 't':
    case 'b':
    case 'B':
      writer.octet(Number(field.value));
      break;
    case 's':
    case 'u':
      writer.short(field.value);
      break;
    case 'I':
    case 'i':
      writer.long(field.value);
      break;
    case 'f': {
      const at = writer.claim(4);
      writer.bytes.writeFloatBE(field.value, at);
      break;
    }
    case 'd': {
      const at = writer.claim(8);
      writer.bytes.writeDoubleBE(field.value, at);
      break;
    }
    case 'l':
    case 'T':
      writeBigInt(writer, field.value);
      break;
    case 'D':
      writer.octet(field.value.scale);
      writer.long(field.value.digits);
      break;
    case 'S':
    case 'x':
      writer.longstr(field.value);
      break;
    case 'A': {
      const size = writer.claim(4);
      for (const value of field.value) writeValue(writer, value);
      writer.lengthAt(size);
      break;
    }
    case 'F':
      writeTable(writer, field.value);
      break;
    case 'V':
      break;
  }
}

export function writeBigInt(writer: Writer, value: bigint): void {
  const at = writer.claim(8);
  writer.bytes.writeBigUInt64BE(BigInt.asUintN(64, value), at);
}
