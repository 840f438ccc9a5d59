/** Avro container files of one block, with the field ids that Iceberg adds to their schemas. */
import { createHash } from 'node:crypto';
import { RobustError } from '@robustmq/core';
import avro from 'avsc';

const MAGIC = Buffer.from('Obj\x01');

const HEADER = avro.Type.forSchema({
  type: 'record',
  name: 'header',
  fields: [
    { name: 'magic', type: { type: 'fixed', name: 'magic', size: 4 } },
    { name: 'metadata', type: { type: 'map', values: 'string' } },
    { name: 'sync', type: { type: 'fixed', name: 'sync', size: 16 } },
  ],
});
const BLOCK = avro.Type.forSchema({
  type: 'record',
  name: 'block',
  fields: [
    { name: 'count', type: 'long' },
    { name: 'rows', type: 'bytes' },
    { name: 'sync', type: { type: 'fixed', name: 'sync', size: 16 } },
  ],
});

/** As in avsc, `offset` is where the row ends, and is negative if the row is incomplete. */
export type RowDecoder<Row> = (bytes: Buffer, at: number) => { value: Row; offset: number };

interface RowType<Row> {
  toBuffer(row: Row): Buffer;
  decode: RowDecoder<Row>;
}

export class AvroFile<Row> {
  readonly #schemaText: string;
  readonly #type: RowType<Row>;

  constructor(schema: object, type?: RowType<Row>) {
    // avsc's own text of the schema would omit the field ids
    this.#schemaText = JSON.stringify(schema);
    this.#type = type ?? avro.Type.forSchema(schema as avro.Schema); // avsc checks it
  }

  encode(rows: readonly Row[], properties: Readonly<Record<string, string>>): Buffer {
    const encoded = Buffer.concat(rows.map((row) => this.#type.toBuffer(row)));
    const sync = syncMarkerOf(encoded);
    const metadata = { ...properties, 'avro.schema': this.#schemaText, 'avro.codec': 'null', 'format-version': '2' };
    const header = HEADER.toBuffer({ magic: MAGIC, metadata, sync });
    if (rows.length === 0) return header;
    return Buffer.concat([header, BLOCK.toBuffer({ count: rows.length, rows: encoded, sync })]);
  }

  /** Reads only what `encode` wrote. @throws TABLE_DAMAGED */
  decode(file: Buffer, path: string): Row[] {
    return decodeRows(file, path, (bytes, at) => this.#type.decode(bytes, at));
  }
}

/** @throws TABLE_DAMAGED */
export function decodeRows<Row>(file: Buffer, path: string, decode: RowDecoder<Row>): Row[] {
  try {
    const header = HEADER.decode(file);
    const encoded: Buffer =
      header.offset === file.length ? Buffer.alloc(0) : BLOCK.fromBuffer(file.subarray(header.offset)).rows;
    if (!syncMarkerOf(encoded).equals(header.value.sync)) throw new Error('the checksum does not match');
    const rows: Row[] = [];
    for (let at = 0; at < encoded.length;) {
      const { value, offset } = decode(encoded, at);
      if (offset < 0) throw new Error('a row is incomplete');
      rows.push(value);
      at = offset;
    }
    return rows;
  } catch (cause) {
    throw damaged(path, cause);
  }
}

/** @throws TABLE_DAMAGED */
export function propertiesOf(file: Buffer, path: string): Record<string, string> {
  try {
    return HEADER.decode(file).value.metadata;
  } catch (cause) {
    throw damaged(path, cause);
  }
}

export function typeOf(fields: readonly object[]): avro.Type {
  return avro.Type.forSchema(record('fields', fields) as avro.Schema); // avsc checks it
}

export function record(name: string, fields: readonly object[]): object {
  return { type: 'record', name, fields };
}

export function required(id: number, name: string, type: string | object): object {
  return { name, type, 'field-id': id };
}

export function optional(id: number, name: string, type: string | object): object {
  return { ...required(id, name, ['null', type]), default: null };
}

/** Avro's own maps have only strings as keys. */
export function intMap(keyId: number, valueId: number, type: string): object {
  const items = record(`k${keyId}_v${valueId}`, [required(keyId, 'key', 'int'), required(valueId, 'value', type)]);
  return { type: 'array', logicalType: 'map', items };
}

function damaged(path: string, cause: unknown): RobustError {
  return new RobustError('TABLE_DAMAGED', `the table's file ${path} is damaged`, {
    cause,
    hint: 'Restore the file, or rebuild the table from the log with `robust-server table drop`',
  });
}

/** The sync marker doubles as a checksum, so that a damaged manifest never makes the sweep delete live files. */
function syncMarkerOf(rows: Buffer): Buffer {
  return createHash('sha256').update(rows).digest().subarray(0, 16);
}
