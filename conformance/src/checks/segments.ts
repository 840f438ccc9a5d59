import { EventEmitter, once } from 'node:events';
import {
  type IngestOptions,
  nextOffset,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
} from '@robustmq/core';
import { checkBatch } from '@robustmq/core/internal/batch';
import { type BatchOptions, batch, bodyOf, logOf, readAll } from '../batches.ts';
import type { EngineTrial } from '../check.ts';
import { assertHolds } from '../expect.ts';

export interface OpenOptions {
  readonly id?: string;
  readonly base?: number;
  readonly epoch?: number;
  readonly state?: Uint8Array;
}

export function open(engine: StorageEngine, options: OpenOptions = {}): Promise<SegmentWriter> {
  const { id = 's-1', base = 0, epoch = 1, state = new Uint8Array(0) } = options;
  return engine.create(id, { base, epoch, config: {}, state });
}

/** Appends `count` single-record batches. @returns the bodies that a reader must find */
export async function fill(writer: SegmentWriter, count: number, options: BatchOptions = {}): Promise<Buffer[]> {
  const from = writer.offsets().end;
  const made = singleRecordBatches(count, { ...options, base: from });
  await Promise.all(made.map((bytes, i) => writer.append([bytes], { base: from + i })));
  return made.map(bodyOf);
}

/** Single-record batches at consecutive offsets. */
export function singleRecordBatches(count: number, options: BatchOptions = {}): Uint8Array[] {
  const { base = 0 } = options;
  return Array.from({ length: count }, (_, i) => batch({ tag: `f${base + i}`, ...options, base: base + i }));
}

/**
 * Creates a segment from these batches, by appending them or, if the engine does not support appends, by ingesting
 * them.
 * @returns the segment's writer, or a reader if it was ingested
 */
export async function storeSegment(
  { engine, definition }: Pick<EngineTrial, 'engine' | 'definition'>,
  made: readonly Uint8Array[],
  options: OpenOptions = {},
): Promise<SegmentReader & Partial<Pick<SegmentWriter, 'append' | 'seal'>>> {
  const { id = 's-1', base = 0, epoch = 1, state = new Uint8Array(0) } = options;
  if (definition.capabilities.append) {
    const writer = await open(engine, options);
    const appends: Promise<unknown>[] = [];
    let next = base;
    for (const bytes of made) {
      appends.push(writer.append([bytes], { base: next }));
      next = nextOffset(checkBatch(bytes));
    }
    await Promise.all(appends);
    return writer;
  }
  const end = made.reduce((_, bytes) => nextOffset(checkBatch(bytes)), base);
  await engine.ingest(id, { base, end, epoch, state, uid: id }, chunks(...made));
  return await engine.openReader(id);
}

/**
 * Creates a segment from these batches and runs `verify` on its writer, if there is one, and on a reader of the sealed
 * segment.
 */
export async function verifyWriterAndReader(
  trial: Pick<EngineTrial, 'engine' | 'definition'>,
  made: readonly Uint8Array[],
  verify: (reader: SegmentReader) => Promise<void>,
  options: OpenOptions = {},
): Promise<void> {
  const first = await storeSegment(trial, made, options);
  await verify(first);
  if (first.seal !== undefined) {
    await first.seal();
    const reader = await trial.engine.openReader(options.id ?? 's-1');
    await verify(reader);
    await reader.close();
  }
  await first.close();
}

/** Asserts that the segment is sealed and holds exactly these bodies, starting at offset `base`. */
export async function assertReads(
  engine: StorageEngine,
  id: string,
  bodies: readonly Buffer[],
  base = 0,
): Promise<void> {
  const reader = await engine.openReader(id);
  assertHolds(await readAll(logOf(reader)), base, bodies);
  await reader.close();
}

export async function* chunks(...given: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* given;
}

/** A source for `ingest` that waits for `resume` between its two parts. `reached` resolves when it begins to wait. */
export function pausedChunks(
  before: readonly Uint8Array[],
  after: readonly Uint8Array[],
): { source: AsyncGenerator<Uint8Array>; reached: Promise<unknown>; resume(): void } {
  const events = new EventEmitter();
  const resumed = once(events, 'resume');
  async function* source(): AsyncGenerator<Uint8Array> {
    yield* before;
    events.emit('reached');
    await resumed;
    yield* after;
  }
  return { source: source(), reached: once(events, 'reached'), resume: () => events.emit('resume') };
}

export function ingestOptions(end: number, uid = 'u'): IngestOptions {
  return { base: 0, end, epoch: 1, state: new Uint8Array(0), uid };
}
