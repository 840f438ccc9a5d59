import {
  frameOf,
  plainVersionsOf,
  SCHEMA_LIMITS,
  type Source,
  VersionHistory,
} from '@robustmq/broker-common/internal/schema-parsers';
import type { RecordHeader } from '@robustmq/core';
import type { Cell } from '../parquet/file-writer.ts';
import type { TableColumns } from '../schema.ts';
import { type Binding, bind } from './binding.ts';
import { ReaderCache } from './reader-cache.ts';
import type { ShapedValue, StructShape, ValueReader } from './shape.ts';
import type { ValueSubject, ValueVersion } from './subject.ts';
import type { VersionInForce } from './version-in-force.ts';

export interface TypedValue {
  readonly data?: Cell;
  /** False if `data` holds the whole value. */
  readonly keepsBytes: boolean;
  /** `data` is from the version in force, but another version may read the bytes differently. */
  readonly isAmbiguous?: boolean;
  readonly error?: string;
}

interface ValueOrigin {
  readonly shard: number;
  readonly offset: number;
  readonly headers: readonly RecordHeader[];
}

/** A value as one version reads it. The table's columns change only if it is accepted. */
interface Reading extends ShapedValue {
  readonly version: ValueVersion;
  readonly binding: Binding;
  readonly data: Cell;
  readonly isPartial: boolean;
}

type LoadSource = (id: number) => Promise<Source | undefined>;

/** The text and the levels of one row's `data`. */
const MAX_DATA_BYTES = 4 * 1024 * 1024;
const MAX_JSON_VERSIONS = 16;
/** Errors quote user input. */
const MAX_ERROR_LENGTH = 600;
/** Marks a dead letter or its retry, whose value was written long before it was appended. */
const DEAD_LETTER_HEADER = /^(robust\.dead\.|x-first-death-)/;

const readers = new ReaderCache();

/** Decodes the values of one request with the versions of the topic's subject, and evolves the columns for them. */
export class ValueDecoder {
  columns: TableColumns;
  readonly #subject: ValueSubject;
  readonly #load: LoadSource;
  /** By schema id and by guid. */
  readonly #versions = new Map<number | string, ValueVersion>();
  readonly #plainVersions: readonly ValueVersion[];
  readonly #doubt: string | undefined;
  readonly #inForce: VersionInForce | undefined;
  /** The cache keys of `#plainVersions`. */
  readonly #needed: ReadonlySet<number>;
  #history: VersionHistory | undefined;
  #bindings = new WeakMap<StructShape, Binding>();

  constructor(subject: ValueSubject, columns: TableColumns, load: LoadSource, inForce?: VersionInForce) {
    this.columns = columns;
    this.#subject = subject;
    this.#load = load;
    this.#inForce = inForce;
    for (const version of subject.versions)
      for (const name of [version.id, version.guid, version.importedGuid ?? version.guid])
        this.#versions.set(name, version);
    const { versions, doubt } = plainVersionsOf(subject, (id) => this.#versions.get(id)?.characters ?? 0);
    this.#plainVersions = versions.flatMap(({ id }) => this.#versions.get(id) ?? []);
    this.#needed = new Set(this.#plainVersions.map(({ id, key = id }) => key));
    const followsLostSchema = inForce?.followsLostSchema ?? subject.lostSchemas > 0;
    this.#doubt = followsLostSchema ? `the topic had a schema that ${subject.name} does not have` : doubt;
  }

  /** Returns a promise only if a schema has to be loaded. */
  decode(bytes: Uint8Array, origin: ValueOrigin): TypedValue | Promise<TypedValue> {
    const { name, framing } = this.#subject;
    const frame = frameOf(bytes, 'value', origin.headers);
    if (Math.max(bytes.length, frame?.body.length ?? 0) > SCHEMA_LIMITS.decodedBytes)
      return undecoded(`the value is larger than ${SCHEMA_LIMITS.decodedBytes} bytes`);
    const known = frame && this.#versions.get(frame.id);
    const isForeign = known?.isLocalId && known.id === frame?.id && this.#isCopied(origin);
    const framed = isForeign ? undefined : known;
    if (framed && !isCompiled(framed)) return this.#compile(framed).then(() => this.decode(bytes, origin));
    const withId = frame && framed && this.#read(framed, frame.body, true);
    let error: string | undefined;
    if (frame && framing !== 'plain') {
      if (typeof withId === 'object') return this.#accept(withId);
      const why = isForeign ? "may be another schema at the mirror's source" : `is not a version of ${name}`;
      error = withId ?? `the value has the schema id ${frame.id}, which ${why}`;
      // plain Avro can begin with bytes that look like a schema id, but an id in a header is never a coincidence
      if (framing === 'confluent' || frame.isInHeader) return undecoded(error);
    }
    const missing = this.#plainVersions.find((version) => !isCompiled(version));
    if (missing) return this.#compile(missing).then(() => this.decode(bytes, origin));
    const plain = this.#readPlain(bytes, origin);
    if (typeof plain === 'object') return this.#acceptIfCertain(plain, bytes, origin);
    return typeof withId === 'object' ? this.#accept(withId) : undecoded(error ?? plain);
  }

  #isCopied({ shard, offset }: ValueOrigin): boolean {
    const { copiedEnds } = this.#subject;
    return copiedEnds === undefined || offset < (copiedEnds[shard] ?? 0);
  }

  async #compile({ id, key = id }: ValueVersion): Promise<void> {
    readers.add(key, await this.#load(id), this.#needed);
  }

  /** With the newest version that fits. Returns the reason if none does. */
  #readPlain(bytes: Uint8Array, origin: ValueOrigin): Reading | string {
    let partial: Reading | undefined;
    let error: string | undefined;
    let jsonVersions = 0;
    for (const version of this.#plainVersions) {
      // each attempt parses the value, and an undeclared property would otherwise cost one for every version
      if (version.type === 'JSON' && ++jsonVersions > MAX_JSON_VERSIONS) continue;
      const reading = this.#read(version, bytes, false);
      if (typeof reading === 'string') error ??= reading;
      else if (version.type !== 'JSON') return partial ?? reading;
      else if (!reading.isPartial || this.#wasInForce(version, origin)) return reading;
      // an earlier version may declare the properties that this one lacks
      else partial ??= reading;
    }
    return partial ?? error ?? `the subject ${this.#subject.name} has no schema`;
  }

  #acceptIfCertain(reading: Reading, bytes: Uint8Array, origin: ValueOrigin): TypedValue {
    const doubt = this.#doubtAbout(reading, bytes);
    if (doubt === undefined && (this.#subject.isChecked || reading.version.type === 'JSON'))
      return this.#accept(reading);
    if (doubt !== undefined && !this.#wasInForce(reading.version, origin))
      return undecoded(`the value has no schema id, and ${doubt}`);
    // the bytes may fit by chance: those of an outdated producer, or any payload if the topic does not check them
    return { ...this.#accept(reading), keepsBytes: true, isAmbiguous: doubt !== undefined };
  }

  #doubtAbout({ version, value }: Reading, bytes: Uint8Array): string | undefined {
    const { type } = version;
    if (type !== 'JSON' && this.#doubt !== undefined) return this.#doubt;
    this.#history ??= new VersionHistory(
      this.#plainVersions.map((one) => {
        const read = readerOf(one);
        return { ...one, read: (payload) => read(payload, false).value, outline: () => read.outline?.() };
      }),
    );
    const rival = this.#history.rivalOf({ version: version.version, value }, bytes);
    return rival && `versions ${rival.version} and ${version.version} of ${this.#subject.name} read it differently`;
  }

  #wasInForce({ guid }: ValueVersion, { shard, offset, headers }: ValueOrigin): boolean {
    if (headers.some(({ key }) => DEAD_LETTER_HEADER.test(key))) return false;
    return this.#inForce?.guid === guid && offset >= (this.#inForce.from[shard] ?? Infinity);
  }

  /** Returns the reason if the value does not fit. */
  #read(version: ValueVersion, body: Uint8Array, isFramed: boolean): Reading | string {
    try {
      const { shape, value } = readerOf(version)(body, isFramed);
      let binding = this.#bindings.get(shape);
      if (binding === undefined) {
        binding = bind(shape, this.columns);
        this.#bindings.set(shape, binding);
      }
      const row = { isPartial: false, freeBytes: MAX_DATA_BYTES };
      const data = value === null ? null : binding.convert(value, row);
      return { version, shape, value, binding, data, isPartial: row.isPartial };
    } catch (thrown) {
      const reason = thrown instanceof Error ? thrown.message : thrown;
      return `the value does not fit version ${version.version} of ${this.#subject.name}: ${reason}`;
    }
  }

  #accept({ shape, binding, data, isPartial }: Reading): TypedValue {
    if (binding.columns !== this.columns) {
      this.columns = binding.columns;
      this.#bindings = new WeakMap([[shape, binding]]);
    }
    return { data, keepsBytes: isPartial || data === null };
  }
}

function isCompiled({ id, key = id }: ValueVersion): boolean {
  return readers.get(key) !== undefined;
}

function readerOf({ id, key = id }: ValueVersion): ValueReader {
  const read = readers.get(key);
  if (read === undefined) throw new Error(`schema ${id} is not compiled`);
  return read;
}

function undecoded(error: string): TypedValue {
  return { keepsBytes: true, error: error.slice(0, MAX_ERROR_LENGTH) };
}
