import {
  type CreateOptions,
  type EngineContext,
  forEachBatch,
  headerDigest,
  type IngestOptions,
  type IngestResult,
  nextOffset,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import type { Frame, OneFileLog, Step } from './one-file-log.ts';
import { OneFileReader } from './one-file-reader.ts';
import type { Entry, Segment } from './one-file-segment.ts';
import { OneFileWriter } from './one-file-writer.ts';

/**
 * A minimal correct engine, used as the base for mutants. All data is in one append-only file and the index is in
 * memory. The same code applies a frame after it is written and when the file is replayed. Space is never reclaimed.
 */
export class OneFileEngine implements StorageEngine {
  incarnation = '';
  readonly segments: Map<string, Segment> = new Map();
  protected readonly log: OneFileLog;
  readonly #ctx: EngineContext;
  readonly #lock: { release(): Promise<void> };
  readonly #writers = new Map<string, OneFileWriter>();
  /** Ids of segments whose `create` frame is still being written. */
  readonly #creating = new Set<string>();

  constructor(log: OneFileLog, ctx: EngineContext, lock: { release(): Promise<void> }) {
    this.log = log;
    this.#ctx = ctx;
    this.#lock = lock;
  }

  async start(): Promise<void> {
    await this.log.start((frame) => this.replay(frame));
    const isNew = this.incarnation === '';
    if (isNew) {
      this.incarnation = this.#ctx.random.uuid();
      await this.log.write({ does: 'begin', incarnation: this.incarnation });
    }
    await this.syncFile(isNew);
  }

  /**
   * The previous process may have been killed, so the file and its directory entry may exist only in the page cache.
   */
  protected async syncFile(isNew: boolean): Promise<void> {
    if (!isNew) await this.log.syncExistingData();
    await this.#ctx.fs.syncDirectory(this.#ctx.dir);
  }

  async create(id: string, { base, epoch, state }: CreateOptions): Promise<SegmentWriter> {
    this.refuseExisting(id);
    this.#creating.add(id);
    await this.write({ does: 'create', id, base, epoch }, state.slice()).finally(() => this.#creating.delete(id));
    const segment = this.find(id);
    // a concurrent ingest won
    if (segment.taken !== undefined) throw existsError(id);
    const writer = this.writerOf(segment);
    this.#writers.set(id, writer);
    return writer;
  }

  async recover(id: string, { epoch }: { readonly epoch: number }): Promise<{ readonly end: number }> {
    const segment = this.find(id);
    if (epoch >= segment.epoch && !(segment.sealed && epoch === segment.epoch)) {
      this.fence(id, `Epoch ${epoch} took the segment over`);
      await this.write({ does: 'recover', id, epoch });
    }
    // a concurrent recovery may have won
    if (epoch < segment.epoch) throw fencedError(`The segment is owned by epoch ${segment.epoch}`, id);
    return { end: this.find(id).end };
  }

  async ingest(id: string, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    const { base, end, epoch, state, uid } = options;
    const before = this.segments.get(id)?.taken;
    if (before?.uid === uid) return { bytes: before.bytes, crc: before.crc };
    this.refuseExisting(id);
    const entries: Entry[] = [];
    let [bytes, crc] = [0, 0];
    for await (const chunk of batches) {
      entries.push(...entriesOf(chunk, await this.write({ does: 'part' }, chunk)));
      bytes += chunk.length;
      forEachBatch(chunk, (_, at) => {
        crc = headerDigest(crc, chunk, at);
      });
    }
    const step = { does: 'publish', id, base, end, epoch, uid, bytes, crc, entries: entries.flat() };
    await this.write(step, state.slice());
    const { taken } = this.find(id);
    if (taken?.uid !== uid) throw existsError(id);
    return { bytes: taken.bytes, crc: taken.crc };
  }

  async openReader(id: string): Promise<SegmentReader> {
    const segment = this.find(id);
    if (!segment.sealed)
      throw new StorageError('SEGMENT_NOT_SEALED', 'An open segment must be read through its writer', { where: id });
    return this.readerOf(segment);
  }

  async delete(id: string): Promise<void> {
    if (!this.segments.has(id)) return;
    this.fence(id, 'The segment has been deleted');
    await this.write({ does: 'delete', id });
  }

  async list(options: { readonly prefix: string; readonly after?: string; readonly limit: number }): Promise<string[]> {
    const { prefix, after = '', limit } = options;
    return [...this.segments.keys()]
      .filter((id) => id.startsWith(prefix) && id > after)
      .sort()
      .slice(0, limit);
  }

  async close(): Promise<void> {
    await this.log.close();
    await this.#lock.release();
  }

  /** Resolves when the step is durable and applied. */
  async write(step: Step, ...payload: readonly Uint8Array[]): Promise<number> {
    const position = await this.log.write(step, ...payload);
    this.apply({ step, payload: payload[0] ?? new Uint8Array(0), position }, payload);
    return position;
  }

  /** Applies a frame during replay at startup. */
  protected replay(frame: Frame): void {
    this.apply(frame, [frame.payload]);
  }

  protected writerOf(segment: Segment): OneFileWriter {
    return new OneFileWriter(segment, this, this.log);
  }

  protected readerOf(segment: Segment): OneFileReader {
    return new OneFileReader(segment, this.log);
  }

  protected fence(id: string, why: string): void {
    this.#writers.get(id)?.fail(fencedError(why, id));
    this.#writers.delete(id);
  }

  protected find(id: string): Segment {
    const segment = this.segments.get(id);
    if (segment === undefined) throw new StorageError('SEGMENT_UNKNOWN', 'There is no such segment', { where: id });
    return segment;
  }

  protected refuseExisting(id: string): void {
    if (this.segments.has(id) || this.#creating.has(id)) throw existsError(id);
  }

  /** The only method that changes the in-memory state. A step that no longer applies is ignored. */
  protected apply({ step, payload, position }: Frame, parts: readonly Uint8Array[]): void {
    const id = String(step.id);
    const segment = this.segments.get(id);
    if (step.does === 'begin') this.incarnation = String(step.incarnation);
    else if (step.does === 'create' && segment === undefined)
      this.segments.set(id, {
        ...newSegmentFields(step, payload),
        end: Number(step.base),
        sealed: false,
        taken: undefined,
      });
    else if (step.does === 'publish' && segment === undefined)
      this.segments.set(id, {
        ...newSegmentFields(step, payload),
        // `ingest` wrote the entries as a flat array of numbers
        entries: unflattenEntries(step.entries as readonly number[]),
        end: Number(step.end),
        sealed: true,
        taken: { uid: String(step.uid), bytes: Number(step.bytes), crc: Number(step.crc) },
      });
    else if (segment === undefined) return;
    else if (step.does === 'append' && !segment.sealed && segment.end === step.base) {
      let at = position;
      for (const part of parts) {
        segment.entries.push(...entriesOf(part, at));
        at += part.length;
      }
      segment.end = segment.entries.at(-1)?.[1] ?? segment.end;
    } else if (step.does === 'seal') segment.sealed = true;
    else if (step.does === 'recover') {
      segment.epoch = Math.max(segment.epoch, Number(step.epoch));
      segment.sealed = true;
    } else if (step.does === 'delete') {
      segment.gone = true;
      this.segments.delete(id);
    }
  }
}

function newSegmentFields(
  step: Step,
  state: Uint8Array,
): Pick<Segment, 'id' | 'base' | 'epoch' | 'state' | 'entries' | 'gone'> {
  const { id, base, epoch } = step;
  return { id: String(id), base: Number(base), epoch: Number(epoch), state: state.slice(), entries: [], gone: false };
}

function entriesOf(bytes: Uint8Array, position: number): Entry[] {
  const found: Entry[] = [];
  forEachBatch(bytes, (header, at) =>
    found.push([header.baseOffset, nextOffset(header), position + at, header.bytes, header.maxTimestamp]),
  );
  return found;
}

function unflattenEntries(flat: readonly number[]): Entry[] {
  // five numbers per entry
  return Array.from({ length: flat.length / 5 }, (_, i) => flat.slice(i * 5, i * 5 + 5) as unknown as Entry);
}

function fencedError(message: string, where: string): StorageError {
  return new StorageError('FENCED', message, { where, outcome: 'none' });
}

function existsError(where: string): StorageError {
  return new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where });
}
