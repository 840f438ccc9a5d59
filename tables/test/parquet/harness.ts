/** An encoder with a real thread and registry. Its files are read with hyparquet's own reader. */
import { zstdDecompressSync } from 'node:zlib';
import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { encodeBatch, noopMetrics, silentLogger, systemClock } from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { parquetReadObjects } from 'hyparquet';
import { ParquetEncoder } from '../../src/parquet/encoder.ts';
import { membersOf } from '../../src/parquet/layout.ts';
import { BASE_COLUMNS } from '../../src/schema.ts';

export const NOW = Date.UTC(2026, 2, 1);

export function openEncoder(onDone, options = {}) {
  const [clock, meta, random] = [new VirtualClock(), new MemoryMeta(), new SeededRandom(1)];
  const schemas = new Schemas({ meta, clock: systemClock, random, logger: silentLogger, metrics: noopMetrics });
  const encoder = new ParquetEncoder({ schemas, clock, memoryBytes: 2 ** 27, ...options });
  onDone(() => Promise.all([encoder.close(), schemas.close()]));
  let topics = 0;
  return {
    encoder,
    clock,
    schemas,
    table: (type, settings = {}) => typedTable(encoder, schemas, type, `t${topics++}`, settings),
  };
}

export function batchOf(records, options = {}) {
  return encodeBatch(
    records.map((record) => ({ timestamp: NOW, key: null, value: null, ...record })),
    options,
  );
}

export function requestOf(batches, from = 0) {
  return { topic: { name: 'raw', settings: {} }, columns: BASE_COLUMNS, shards: [{ shard: 0, from, batches }] };
}

export function framed(id, ...parts) {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(id, 1);
  return Buffer.concat([head, ...parts.map((part) => Buffer.from(part))]);
}

/** Timestamps are microseconds, and bytes are Buffers. Null fields are omitted. */
export async function rowsOf(...files) {
  const options = {
    utf8: false,
    compressors: { ZSTD: (bytes) => new Uint8Array(zstdDecompressSync(bytes)) },
    parsers: { timestampFromMicroseconds: (micros) => micros, dateFromDays: (days) => days },
  };
  const rows = await Promise.all(files.map(({ content }) => parquetReadObjects({ file: content.buffer, ...options })));
  return withoutNulls(rows.flat());
}

export function withoutNulls(value) {
  if (value instanceof Uint8Array) return Buffer.from(value);
  if (Array.isArray(value)) return value.map(withoutNulls);
  if (typeof value !== 'object' || value === null) return value ?? null;
  const members = Object.entries(value).map(([name, member]) => [name, withoutNulls(member)]);
  return Object.fromEntries(members.filter(([, member]) => member !== null));
}

/** All fields under `data`, by path. */
export function fieldsOf(columns) {
  const visit = (type, prefix) =>
    membersOf(type).flatMap((field) => [[prefix + field.name, field], ...visit(field.type, `${prefix}${field.name}.`)]);
  return new Map(visit(columns.schema.fields.at(-1).type, ''));
}

function typedTable(encoder, schemas, type, name, settings) {
  const topic = { name, settings: { valueSchema: '%t', ...settings } };
  return {
    name,
    columns: BASE_COLUMNS,
    files: [],
    async register(schema, references = []) {
      const text = type === 'PROTOBUF' ? schema : JSON.stringify(schema);
      return (await (await schemas.registry()).register(name, { type, schema: text, references })).id;
    },
    /** Takes values or records. */
    async write(...values) {
      const batch = batchOf(values.map((value) => (value?.headers ? value : { value: value && Buffer.from(value) })));
      const { files, columns, inForce } = await encoder.encode({
        ...requestOf([batch]),
        topic,
        columns: this.columns,
        inForce: this.inForce,
      });
      this.inForce = inForce;
      this.columns = JSON.parse(JSON.stringify(columns));
      this.files.push(...files.map(({ content }) => content));
      return (await rowsOf(...files)).map(({ data, value, error }) => ({ data, value, error }));
    },
    types() {
      const leaves = [...fieldsOf(this.columns)].filter(([, { type }]) => typeof type === 'string');
      return Object.fromEntries(leaves.map(([path, { type }]) => [path, type]));
    },
  };
}
