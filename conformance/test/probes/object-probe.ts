/**
 * A test engine that exercises the contract: many segments share objects in a store that is slow, reorders requests and
 * loses replies. Appends of all segments go into one object, and several objects upload concurrently and finish in any
 * order. Data is written before pointers. Each segment's part of an object is a row in Meta, guarded by the segment's
 * head row. An object's rows are committed in one `commitEach`, in object order. Rewriting the head (by recovery, seal
 * or deletion) makes all later pointer commits of the former writer fail.
 */
import {
  type CreateOptions,
  defineEngine,
  ENGINE_API_VERSION,
  type EngineContext,
  type EngineDefinition,
  forEachBatch,
  headerDigest,
  type IngestOptions,
  type IngestResult,
  type MetaMutation,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import { mediumName } from './medium-name.ts';
import { type Head, ObjectReader, ObjectWriter, type Pointer } from './object-segment.ts';
import { ObjectStore } from './object-store.ts';
import { StoreConnection } from './store-connection.ts';
import { spanOf } from './stored-batches.ts';

const MAX_BATCH_BYTES = 1024 * 1024;
const OBJECT_BYTES = 4 * MAX_BATCH_BYTES;
const MAX_CONCURRENT_UPLOADS = 4;

/** The state that survives a process, by medium name. */
export const objectMedia: Map<string, Medium> = new Map();

interface Medium {
  readonly store: ObjectStore;
  /** Each node's connection, keyed by its directory. */
  readonly connections: Map<string, StoreConnection>;
  /** The start number of each node's most recent process. Starts are numbered across all nodes. */
  readonly latestStarts: Map<number, number>;
  starts: number;
}

export const objectProbe: EngineDefinition = defineEngine({
  name: 'object-probe',
  apiVersion: ENGINE_API_VERSION,
  version: '0.0.0',
  configSchema: { type: 'object', additionalProperties: false, properties: {} },
  capabilities: { durability: 'object-store', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  open: async (ctx) => {
    const incarnation = await mediumName(ctx);
    const medium = objectMedia.get(incarnation) ?? {
      store: new ObjectStore(objectMedia.size, ctx.dir),
      connections: new Map(),
      latestStarts: new Map(),
      starts: 0,
    };
    objectMedia.set(incarnation, medium);
    // the node's previous process has crashed or closed
    medium.connections.get(ctx.dir)?.cut();
    const connection = new StoreConnection(medium.store, ctx.meta);
    medium.connections.set(ctx.dir, connection);
    medium.latestStarts.set(ctx.node, ++medium.starts);
    return new ObjectEngine(ctx, connection, incarnation, medium);
  },
});

/** An append that is waiting for its object to be uploaded and its pointer committed. */
interface PendingAppend {
  readonly writer: ObjectWriter;
  readonly run: Uint8Array;
  settle(error?: StorageError): void;
}

class ObjectEngine implements StorageEngine {
  readonly incarnation: string;
  readonly #ctx: EngineContext;
  readonly #connection: StoreConnection;
  readonly #medium: Medium;
  readonly #startNumber: number;
  readonly #writers = new Map<string, ObjectWriter>();
  #waiting: PendingAppend[] = [];
  #uploads = 0;
  #objects = 0;
  #scheduled = false;
  /** Pointers are committed in the order of the objects. */
  #committing: Promise<void> = Promise.resolve();
  #closed = false;

  constructor(ctx: EngineContext, connection: StoreConnection, incarnation: string, medium: Medium) {
    this.#ctx = ctx;
    this.#connection = connection;
    this.incarnation = incarnation;
    this.#medium = medium;
    this.#startNumber = medium.starts;
  }

  async create(id: string, { base, epoch, state }: CreateOptions): Promise<SegmentWriter> {
    const head: Head = { uid: this.#uuid(), base, epoch, end: undefined, state: await this.#putState(state) };
    const result = await this.#connection.commit(this.#headPut(id, head, 0));
    if (!result.ok) throw new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where: id });
    const append = (writer: ObjectWriter, run: Uint8Array) => this.#append(writer, run);
    const seal = (writer: ObjectWriter) => this.#seal(writer);
    const writer = new ObjectWriter(id, head, result.revision, this.#connection, { append, seal });
    this.#writers.set(id, writer);
    return writer;
  }

  async recover(id: string, { epoch }: { readonly epoch: number }): Promise<{ readonly end: number }> {
    for (;;) {
      const { head, revision } = await this.#head(id);
      if (epoch < head.epoch)
        throw new StorageError('FENCED', `The segment is owned by epoch ${head.epoch}`, { where: id, outcome: 'none' });
      // after this commit, the former writer can commit no more pointers
      const fence = await this.#connection.commit(this.#headPut(id, { ...head, epoch }, revision));
      if (!fence.ok) continue;
      this.#writers.get(id)?.fail(new StorageError('FENCED', `Epoch ${epoch} took the segment over`, { where: id }));
      if (head.end !== undefined) return { end: head.end };
      const end = (await this.#pointers(head)).at(-1)?.next ?? head.base;
      const sealed = await this.#connection.commit(this.#headPut(id, { ...head, epoch, end }, fence.revision));
      if (sealed.ok) return { end };
    }
  }

  async ingest(id: string, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    const { base, end, epoch, uid: attempt } = options;
    const before = await this.#findIngestResult(id, attempt);
    if (before !== undefined) return before;
    const uid = this.#uuid();
    let [bytes, crc, parts] = [0, 0, 0];
    let part: Uint8Array[] = [];
    const upload = async (): Promise<void> => {
      const run = Buffer.concat(part);
      part = [];
      if (run.length === 0) return;
      const key = this.#key(`ingest-${uid}-${parts}`);
      await this.#connection.put(key, run);
      await this.#connection.commit({
        id: this.#uuid(),
        puts: [pointerPut(uid, parts++, { key, at: 0, bytes: run.length, ...spanOf(run) })],
      });
    };
    for await (const chunk of batches) {
      forEachBatch(chunk, (header, at) => {
        crc = headerDigest(crc, chunk.subarray(at, at + header.bytes));
      });
      bytes += chunk.length;
      part.push(chunk.slice());
      if (part.reduce((sum, { length }) => sum + length, 0) >= OBJECT_BYTES) await upload();
    }
    await upload();
    const head: Head = {
      uid,
      base,
      epoch,
      end,
      state: await this.#putState(options.state),
      ingest: { attempt, bytes, crc },
    };
    const result = await this.#connection.commit(this.#headPut(id, head, 0));
    // if another attempt won, this attempt's objects are swept later
    return result.ok ? { bytes, crc } : ((await this.#findIngestResult(id, attempt)) ?? { bytes, crc });
  }

  async openReader(id: string): Promise<SegmentReader> {
    const { head } = await this.#head(id);
    if (head.end === undefined)
      throw new StorageError('SEGMENT_NOT_SEALED', 'An open segment is read through its writer', { where: id });
    return new ObjectReader(head, await this.#pointers(head), this.#connection);
  }

  async delete(id: string): Promise<void> {
    for (
      let found = await this.#connection.row(`s/${id}`);
      found !== undefined;
      found = await this.#connection.row(`s/${id}`)
    ) {
      const guards = [{ key: `s/${id}`, revision: found.revision }];
      const result = await this.#connection.commit({ id: this.#uuid(), guards, deletes: [`s/${id}`] });
      if (!result.ok) continue;
      this.#writers.get(id)?.fail(new StorageError('FENCED', 'The segment has been deleted', { where: id }));
      this.#writers.delete(id);
      const { uid } = headOf(found.value);
      const rows = await this.#connection.rows(`p/${uid}/`);
      await this.#connection.commitEach(rows.map(({ key }) => ({ id: this.#uuid(), deletes: [key] })));
    }
  }

  async list(options: { readonly prefix: string; readonly after?: string; readonly limit: number }): Promise<string[]> {
    const { prefix, after, limit } = options;
    const rows = await this.#connection.rows(`s/${prefix}`, after === undefined ? undefined : `s/${after}`);
    return rows.slice(0, limit).map(({ key }) => key.slice(2));
  }

  /** Sweeps unreferenced objects written by earlier processes. */
  async maintain({
    requestBudget,
    signal,
  }: {
    readonly requestBudget: number;
    readonly signal: AbortSignal;
  }): Promise<void> {
    if (requestBudget < 2) return;
    // another node's older process may still be running and about to publish
    const running = new Set(this.#medium.latestStarts.values());
    const heads = (await this.#connection.rows('s/')).map(({ value }) => headOf(value));
    const pointers = (await Promise.all(heads.map((head) => this.#pointers(head)))).flat();
    const used = new Set([...pointers, ...heads.map(({ state }) => state)].map(({ key }) => key));
    let left = requestBudget - 1;
    for (const key of await this.#connection.list('')) {
      const startNumber = Number.parseInt(key, 10);
      if (used.has(key) || startNumber >= this.#startNumber || running.has(startNumber)) continue;
      if (left-- <= 0 || signal.aborted) return;
      await this.#connection.delete(key);
    }
  }

  async close(): Promise<void> {
    this.#closed = true;
    for (const { settle } of this.#waiting.splice(0)) settle(new StorageError('CLOSED', 'The engine is closed'));
    await this.#committing;
    for (const writer of this.#writers.values())
      writer.fail(new StorageError('CLOSED', 'The engine is closed', { outcome: 'unknown' }));
  }

  #append(writer: ObjectWriter, run: Uint8Array): Promise<void> {
    if (this.#closed) throw new StorageError('CLOSED', 'The engine is closed');
    return new Promise((resolve, reject) => {
      this.#waiting.push({ writer, run, settle: (error) => (error === undefined ? resolve() : reject(error)) });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#scheduled || this.#uploads >= MAX_CONCURRENT_UPLOADS || this.#waiting.length === 0) return;
    this.#scheduled = true;
    // group all appends made in this tick
    this.#ctx.clock.timer(0, () => {
      this.#scheduled = false;
      this.#upload();
      this.#schedule();
    });
  }

  /** Uploads one object of waiting appends, grouped by segment. */
  #upload(): void {
    const appendsByWriter = new Map<ObjectWriter, PendingAppend[]>();
    for (let bytes = 0, next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      bytes += next.run.length;
      if (bytes > OBJECT_BYTES && appendsByWriter.size > 0) break;
      appendsByWriter.set(next.writer, [...(appendsByWriter.get(next.writer) ?? []), next]);
      this.#waiting.shift();
    }
    if (appendsByWriter.size === 0) return;
    const key = this.#key(`log-${this.#objects++}`);
    const runs = [...appendsByWriter.values()].flat().map(({ run }) => run);
    this.#uploads++;
    const stored = this.#connection.put(key, Buffer.concat(runs)).finally(() => {
      this.#uploads--;
      this.#schedule();
    });
    stored.catch(() => {});
    this.#committing = this.#committing.then(() => this.#commitPointers(key, appendsByWriter, stored));
  }

  /** Commits an object's pointers once its data is stored and the pointers of all earlier objects are committed. */
  async #commitPointers(
    key: string,
    appendsByWriter: ReadonlyMap<ObjectWriter, readonly PendingAppend[]>,
    stored: Promise<void>,
  ): Promise<void> {
    const pointers: { writer: ObjectWriter; waiting: readonly PendingAppend[]; pointer: Pointer }[] = [];
    try {
      await stored;
      let at = 0;
      for (const [writer, waiting] of appendsByWriter) {
        const run = Buffer.concat(waiting.map((one) => one.run));
        if (writer.failure === undefined)
          pointers.push({ writer, waiting, pointer: { key, at, bytes: run.length, ...spanOf(run) } });
        at += run.length;
      }
      const results = await this.#connection.commitEach(
        pointers.map(({ writer, pointer }) => ({
          id: this.#uuid(),
          guards: [{ key: `s/${writer.id}`, revision: writer.revision }],
          puts: [pointerPut(writer.head.uid, pointer.base, pointer)],
        })),
      );
      for (const [i, { writer, waiting, pointer }] of pointers.entries()) {
        if (results[i]?.ok === true) {
          writer.committed(pointer);
          for (const { settle } of waiting) settle();
        } else writer.fail(new StorageError('FENCED', 'The head of the segment has changed', { where: writer.id }));
      }
    } catch (error) {
      const failure =
        error instanceof StorageError
          ? error
          : new StorageError('IO_ERROR', 'The pointer could not be committed', { cause: error });
      for (const writer of appendsByWriter.keys()) writer.fail(failure);
    }
    for (const [writer, waiting] of appendsByWriter)
      if (writer.failure !== undefined) for (const { settle } of waiting) settle(writer.failure);
  }

  async #seal(writer: ObjectWriter): Promise<void> {
    const head = { ...writer.head, end: writer.end };
    const result = await this.#connection.commit(this.#headPut(writer.id, head, writer.revision));
    if (!result.ok) throw new StorageError('FENCED', 'The head of the segment has changed', { where: writer.id });
    this.#writers.delete(writer.id);
  }

  async #findIngestResult(id: string, attempt: string): Promise<IngestResult | undefined> {
    const found = await this.#connection.row(`s/${id}`);
    if (found === undefined) return undefined;
    const { ingest } = headOf(found.value);
    if (ingest?.attempt !== attempt)
      throw new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where: id });
    return { bytes: ingest.bytes, crc: ingest.crc };
  }

  async #head(id: string): Promise<{ readonly head: Head; readonly revision: number }> {
    const found = await this.#connection.row(`s/${id}`);
    if (found === undefined)
      throw new StorageError('SEGMENT_UNKNOWN', 'The segment does not exist in Meta', { where: id });
    return { head: headOf(found.value), revision: found.revision };
  }

  async #pointers({ uid }: Head): Promise<Pointer[]> {
    // written by `pointerPut`
    return (await this.#connection.rows(`p/${uid}/`)).map(({ value }) => JSON.parse(text(value)) as Pointer);
  }

  async #putState(state: Uint8Array): Promise<Head['state']> {
    const key = this.#key(`state-${this.#uuid()}`);
    if (state.length > 0) await this.#connection.put(key, state);
    return { key, bytes: state.length };
  }

  #headPut(id: string, head: Head, revision: number): MetaMutation {
    const key = `s/${id}`;
    return { id: this.#uuid(), guards: [{ key, revision }], puts: [{ key, value: Buffer.from(JSON.stringify(head)) }] };
  }

  /** Returns a key that no other process, past or present, uses. */
  #key(name: string): string {
    return `${this.#startNumber}/${name}`;
  }

  #uuid(): string {
    return this.#ctx.random.uuid();
  }
}

function pointerPut(
  uid: string,
  order: number,
  pointer: Pointer,
): { readonly key: string; readonly value: Uint8Array } {
  return { key: `p/${uid}/${String(order).padStart(16, '0')}`, value: Buffer.from(JSON.stringify(pointer)) };
}

function headOf(value: Uint8Array): Head {
  return JSON.parse(text(value)) as Head; // written by `#headPut`
}

function text(value: Uint8Array): string {
  return Buffer.from(value).toString();
}
