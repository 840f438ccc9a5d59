import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  forEachBatch,
  isStorageError,
  type Meta,
  type Recovered,
  type SegmentId,
  type SegmentReader,
  type StorageCode,
  type StorageEngine,
} from '@robustmq/core';
import type { DiskImage } from '@robustmq/core/internal/testing';
import { parseBatches, type Stored } from '../batches.ts';
import type { EngineFactory } from '../check.ts';
import { Inconclusive } from '../check.ts';
import { withDeadline } from '../deadline.ts';
import { writeImage } from './write-image.ts';

/** What an engine reports when it is opened on a disk image. */
export interface Inspection {
  /** Set if the engine failed to open. */
  readonly refused?: FailedCall;
  readonly listed: readonly SegmentId[];
  readonly segments: ReadonlyMap<SegmentId, InspectedSegment>;
}

export interface InspectedSegment {
  /** What a reader returns before any recovery. */
  readonly sealed: Content | FailedCall;
  readonly inLowEpoch: End | FailedCall;
  readonly recovered: End | FailedCall;
  readonly again: End | FailedCall;
  readonly after: Content | FailedCall;
  /** What a reader returns after one more restart. */
  readonly later?: Content | FailedCall;
}

export interface Content {
  readonly base: number;
  readonly end: number;
  readonly state: Uint8Array;
  readonly batches: readonly Stored[];
  /** Set if a lookup by offset or timestamp disagrees with a sequential read. */
  readonly indexMismatch: string | undefined;
}

export type End = Recovered;

export class FailedCall {
  readonly code: StorageCode | 'no StorageError' | 'no end';
  readonly message: string;
  readonly error: unknown;

  constructor(error: unknown) {
    this.error = error;
    this.code = isStorageError(error) ? error.code : error instanceof Inconclusive ? 'no end' : 'no StorageError';
    this.message = `${this.code} (${error instanceof Error ? error.message : String(error)})`;
  }

  is(...codes: readonly string[]): boolean {
    return codes.includes(this.code);
  }
}

/** Returns the engine's error as the cause if that error is the problem, so that its stack trace is shown. */
export function causeOf(seen: Inspection, problem: string): { readonly cause?: unknown } {
  const shown = [seen.refused, ...[...seen.segments.values()].flatMap((segment) => Object.values(segment))];
  const refusal = shown.find((one) => one instanceof FailedCall && problem.includes(one.message));
  return refusal instanceof FailedCall ? { cause: refusal.error } : {};
}

export interface InspectOptions {
  readonly workshop: EngineFactory;
  readonly image: DiskImage;
  readonly meta: Meta;
  /** Must not exist yet. */
  readonly dir: string;
  readonly ids: readonly SegmentId[];
  /** Inspects again after another restart. */
  readonly twice?: boolean;
}

export const LOW_EPOCH = 1;
const HIGH_EPOCH = 1000;
/** A call that takes this long is considered hung. */
const HANG_TIMEOUT_MS = 20_000;

/** Opens an engine on a copy of the disk image, reads everything and closes it. */
export async function inspectDisk(options: InspectOptions): Promise<Inspection> {
  try {
    return await openAndInspect(options);
  } finally {
    // there are hundreds of these directories
    await rm(options.dir, { recursive: true, force: true });
  }
}

async function openAndInspect(options: InspectOptions): Promise<Inspection> {
  const { workshop, image, meta, dir, ids, twice } = options;
  await writeImage(image, join(dir, 'instance'));
  const first = await withOpenEngine(workshop, dir, meta, async (engine): Promise<Omit<Inspection, 'refused'>> => {
    const segments = new Map<SegmentId, InspectedSegment>();
    for (const id of ids) segments.set(id, await inspectSegment(engine, id));
    return { listed: await engine.list({ prefix: '', limit: 1000 }), segments };
  });
  if (first instanceof FailedCall) return { refused: first, listed: [], segments: new Map() };
  if (!twice) return first;
  const second = await withOpenEngine(workshop, dir, meta, async (engine) => {
    const later = new Map<SegmentId, InspectedSegment>();
    for (const [id, seen] of first.segments) later.set(id, { ...seen, later: await read(engine, id) });
    return later;
  });
  if (second instanceof FailedCall) return { refused: second, listed: [], segments: new Map() };
  return { ...first, segments: second };
}

async function withOpenEngine<T>(
  workshop: EngineFactory,
  dir: string,
  meta: Meta,
  use: (engine: StorageEngine) => Promise<T>,
): Promise<T | FailedCall> {
  try {
    const { instance, unlock } = await withHangTimeout(workshop.open({ dir: join(dir, 'instance'), meta }));
    try {
      return await use(instance.engine);
    } finally {
      await withHangTimeout(instance.close());
      await unlock();
    }
  } catch (error) {
    return new FailedCall(error);
  }
}

async function inspectSegment(engine: StorageEngine, id: SegmentId): Promise<InspectedSegment> {
  const sealed = await read(engine, id);
  const inLowEpoch = await recover(engine, id, LOW_EPOCH);
  const recovered = await recover(engine, id, HIGH_EPOCH);
  const again = await recover(engine, id, HIGH_EPOCH);
  return { sealed, inLowEpoch, recovered, again, after: await read(engine, id) };
}

async function recover(engine: StorageEngine, id: SegmentId, epoch: number): Promise<End | FailedCall> {
  try {
    return await withHangTimeout(engine.recover(id, { epoch }));
  } catch (error) {
    return new FailedCall(error);
  }
}

async function read(engine: StorageEngine, id: SegmentId): Promise<Content | FailedCall> {
  try {
    const reader = await withHangTimeout(engine.openReader(id));
    try {
      return await withHangTimeout(contentOf(reader));
    } finally {
      await reader.close();
    }
  } catch (error) {
    return new FailedCall(error);
  }
}

async function contentOf(reader: SegmentReader): Promise<Content> {
  const { base, end } = reader.offsets();
  const batches: Stored[] = [];
  const times: number[] = [];
  for (let from = base; from < end;) {
    const { bytes, next } = await reader.read(from, { maxBytes: READ_BYTES });
    batches.push(...parseBatches(bytes));
    forEachBatch(bytes, ({ maxTimestamp }) => times.push(maxTimestamp));
    if (next <= from) break;
    from = next;
  }
  const state = Uint8Array.from(await reader.state());
  return { base, end, batches, state, indexMismatch: await indexMismatch(reader, batches, times) };
}

/** Looks up the first, middle and last batch by offset and by timestamp, and describes any mismatch. */
async function indexMismatch(
  reader: SegmentReader,
  batches: readonly Stored[],
  times: readonly number[],
): Promise<string | undefined> {
  for (const at of new Set([0, batches.length >> 1, batches.length - 1])) {
    const batch = batches[at];
    const time = times[at];
    if (batch === undefined || time === undefined) continue;
    const [found] = parseBatches((await reader.read(batch.base, { maxBytes: 1 })).bytes);
    if (found?.base !== batch.base || !found.body.equals(batch.body))
      return `a read at offset ${batch.base} does not return the batch that a sequential read finds there`;
    const wanted = batches[times.findIndex((other) => other >= time)]?.base;
    const offset = await reader.offsetForTimestamp(time);
    if (offset !== wanted) return `time ${time} leads to offset ${offset}, expected ${wanted}`;
  }
  return undefined;
}

const READ_BYTES = 64 * 1024;

function withHangTimeout<T>(work: Promise<T>): Promise<T> {
  return withDeadline(work, HANG_TIMEOUT_MS, (ms) => `a call did not end within ${ms} ms`);
}
