import {
  frameOf,
  plainVersionsOf,
  SCHEMA_LIMITS,
  type Source,
  type SubjectVersion,
} from '@robustmq/broker-common/internal/schemas';
import type { RecordHeader } from '@robustmq/core/batch';
import type { Cell } from '../parquet/file-writer.ts';
import type { TableColumns } from '../schema.ts';
import { type Binding, bind } from './binding.ts';
import { ReaderCache } from './reader-cache.ts';
import type { ShapedValue, StructShape } from './shape.ts';
import type { ValueSubject } from './subject.ts';

export interface TypedValue {
  readonly data?: Cell;
  /** False if `data` holds the whole value. */
  readonly keepsBytes: boolean;
  readonly error?: string;
}

type LoadSource = (id: number) => Promise<Source | undefined>;

/** The text and the levels of one row's `data`. */
const MAX_DATA_BYTES = 4 * 1024 * 1024;
/** Errors quote user input. */
const MAX_ERROR_LENGTH = 600;

const readers = new ReaderCache();

/** Decodes the values of one request with the versions of the topic's subject, and evolves the columns for them. */
export class ValueDecoder {
  columns: TableColumns;
  readonly #subject: ValueSubject;
  readonly #load: LoadSource;
  /** By schema id and by guid. */
  readonly #versions = new Map<number | string, SubjectVersion>();
  readonly #plainVersions: readonly SubjectVersion[];
  #bindings = new WeakMap<StructShape, Binding>();

  constructor(subject: ValueSubject, columns: TableColumns, load: LoadSource) {
    this.columns = columns;
    this.#subject = subject;
    this.#load = load;
    this.#plainVersions = plainVersionsOf(subject.versions);
    for (const version of subject.versions) this.#versions.set(version.id, version).set(version.guid, version);
  }

  /** Returns a promise only if a schema has to be loaded. */
  decode(bytes: Uint8Array, headers: readonly RecordHeader[]): TypedValue | Promise<TypedValue> {
    const { name, framing } = this.#subject;
    const frame = frameOf(bytes, 'value', headers);
    if (Math.max(bytes.length, frame?.body.length ?? 0) > SCHEMA_LIMITS.decodedBytes)
      return undecoded(`the value is larger than ${SCHEMA_LIMITS.decodedBytes} bytes`);
    const framed = frame && this.#versions.get(frame.id);
    // plain Avro can begin with bytes that look like a schema id, but an id in a header is never a coincidence
    const mayBePlain = frame === undefined || framing === 'plain' || (framing !== 'confluent' && !frame.isInHeader);
    const attempts = mayBePlain ? this.#plainVersions.map((version) => ({ version, body: bytes })) : [];
    let error: string | undefined;
    const position = framing === 'plain' ? attempts.length : 0;
    if (frame && framed) attempts.splice(position, 0, { version: framed, body: frame.body });
    else if (frame && framing !== 'plain')
      error = `the value has the schema id ${frame.id}, which is not a version of ${name}`;
    for (const { version, body } of attempts) {
      const read = readers.get(version.id);
      if (read === undefined) return this.#compile(version.id).then(() => this.decode(bytes, headers));
      try {
        return this.#convert(read(body, body !== bytes));
      } catch (thrown) {
        const reason = thrown instanceof Error ? thrown.message : thrown;
        error ??= `the value does not fit version ${version.version} of ${name}: ${reason}`;
      }
    }
    return undecoded(error ?? `the subject ${name} has no schema`);
  }

  async #compile(id: number): Promise<void> {
    readers.add(id, await this.#load(id));
  }

  #convert({ shape, value }: ShapedValue): TypedValue {
    let binding = this.#bindings.get(shape);
    if (binding === undefined) {
      binding = bind(shape, this.columns);
      this.#bindings.set(shape, binding);
    }
    const row = { isPartial: false, freeBytes: MAX_DATA_BYTES };
    const data = value === null ? null : binding.convert(value, row);
    if (binding.columns !== this.columns) {
      this.columns = binding.columns;
      this.#bindings = new WeakMap([[shape, binding]]);
    }
    return { data, keepsBytes: row.isPartial || data === null };
  }
}

function undecoded(error: string): TypedValue {
  return { keepsBytes: true, error: error.slice(0, MAX_ERROR_LENGTH) };
}
