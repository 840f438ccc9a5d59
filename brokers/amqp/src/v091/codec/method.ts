/**
 * `method = class-id method-id *field`, driven by the `METHODS` table. Consecutive bits share an octet, starting at its
 * lowest bit.
 */
import { AmqpError } from '../../errors.ts';
import { type FieldTable, NO_FIELDS } from '../../model/message.ts';
import { decodeTable, writeTable } from './field-table.ts';
import { METHODS } from './methods.ts';
import type { Reader } from './reader.ts';
import type { Writer } from './writer.ts';

interface FieldTypes {
  bit: boolean;
  octet: number;
  short: number;
  long: number;
  longlong: number;
  shortstr: string;
  longstr: Uint8Array;
  table: FieldTable;
}

export type MethodName = keyof typeof METHODS;
type FieldsOf<Name extends MethodName> = (typeof METHODS)[Name][2];

export type Method<Names extends MethodName = MethodName> = {
  [Name in Names]: { readonly name: Name } & {
    readonly [Field in Exclude<keyof FieldsOf<Name>, `reserved${number}`>]: FieldTypes[FieldsOf<Name>[Field] &
      keyof FieldTypes];
  };
}[Names];

/** The methods of one class. */
export type MethodOf<Class extends string> = Method<Extract<MethodName, `${Class}.${string}`>>;

interface Layout {
  readonly name: string;
  readonly id: number;
  readonly fields: readonly { readonly field: string; readonly type: keyof FieldTypes }[];
}

const LAYOUTS: readonly Layout[] = Object.entries(METHODS).map(([name, [classId, methodId, fields]]) => ({
  name,
  id: (classId << 16) | methodId,
  fields: Object.entries<keyof FieldTypes>(fields).map(([field, type]) => ({ field, type })),
}));
const BY_ID = new Map(LAYOUTS.map((layout) => [layout.id, layout]));
const BY_NAME = new Map(LAYOUTS.map((layout) => [layout.name, layout]));
const NO_BYTES = new Uint8Array(0);

/** @throws FRAME_ERROR */
export function readMethod(reader: Reader): Method {
  const id = reader.long();
  const layout = BY_ID.get(id);
  if (layout === undefined)
    throw new AmqpError('FRAME_ERROR', `there is no method ${id & 0xffff} in class ${id >>> 16}`);
  const method: Record<string, unknown> = { name: layout.name };
  let bits = 0;
  let bit = 0;
  for (const { field, type } of layout.fields) {
    if (type === 'bit') {
      if (bit === 0) bits = reader.octet();
      method[field] = (bits & (1 << bit++)) !== 0;
    } else {
      bit = 0;
      method[field] = type === 'table' ? readTableCopy(reader) : reader[type]();
    }
  }
  reader.finish();
  return method as Method; // built from the same table as the type
}

/** Decodes from a copy, because arguments are long-lived and would pin the whole receive buffer. */
function readTableCopy(reader: Reader): FieldTable {
  const from = reader.at;
  if (reader.longstr().length === 0) return NO_FIELDS;
  return decodeTable(new Uint8Array(reader.bytes.subarray(from, reader.at)));
}

export function writeMethod(writer: Writer, method: Method): void {
  const { id, fields } = BY_NAME.get(method.name) as Layout; // each name is in the table
  const values: Readonly<Record<string, unknown>> = method;
  writer.long(id);
  let bit = 0;
  for (const { field, type } of fields) {
    const value = values[field]; // has the type given in the table; undefined for reserved fields
    if (type === 'bit') {
      if (bit === 0) writer.octet(0);
      if (value) writer.bytes[writer.at - 1] = (writer.bytes[writer.at - 1] ?? 0) | (1 << bit);
      bit++;
      continue;
    }
    bit = 0;
    if (type === 'shortstr') writer.shortstr((value ?? '') as string);
    else if (type === 'longstr') writer.longstr((value ?? NO_BYTES) as Uint8Array);
    else if (type === 'table') writeTable(writer, value as FieldTable);
    else writer[type]((value ?? 0) as number);
  }
}
