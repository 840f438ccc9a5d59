/** The entry point of the {@link PieceThread}'s worker. */
import { closeSync, openSync, write, writeSync } from 'node:fs';
import { promisify } from 'node:util';
import { workerData } from 'node:worker_threads';
import { type JobRequest, onRequest, respond } from '@robustmq/core/internal/job-worker';
import { ALIGNMENT, alignedBuffer, isRefusal, openUncached } from './aligned.ts';

/** Bytes of the log buffer, and their place in an existing file. */
export interface Piece {
  readonly path: string;
  readonly position: number;
  /** Pairs of a first address and an end. */
  readonly ranges: Float64Array<ArrayBuffer>;
  readonly bypassesCache: boolean;
}

/** The bytes that went through the page cache. Undefined if the piece was not written whole. */
export type Outcome = number | undefined;

/** One write can wait for the disk while the next is gathered. */
const CONCURRENT_WRITES = 3;

const { memory, maxPieceBytes }: { memory: SharedArrayBuffer; maxPieceBytes: number } = workerData;
const source = Buffer.from(memory);
const writeAsync = promisify(write);
const stages = Array.from({ length: CONCURRENT_WRITES }, () => alignedBuffer(maxPieceBytes + ALIGNMENT));
const waiting: JobRequest<Piece>[] = [];

onRequest(async (request: JobRequest<Piece>) => {
  waiting.push(request);
  const stage = stages.pop();
  if (stage === undefined) return;
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift())
    respond<Outcome>({ id: next.id, result: await writePiece(next.job, stage).catch(() => undefined) });
  stages.push(stage);
});

/** Only whole sectors can bypass the cache, so the piece's first and last bytes go through it. */
async function writePiece({ path, position, ranges, bypassesCache }: Piece, stage: Buffer): Promise<Outcome> {
  // the stage mirrors the file from the start of a sector
  const start = position % ALIGNMENT;
  const origin = position - start;
  let end = start;
  for (let at = 0; at < ranges.length; at += 2) end += source.copy(stage, end, ranges[at], ranges[at + 1]);
  const fd = openSync(path, 'r+');
  try {
    const writeCached = (from: number, to: number): void => {
      for (let at = from; at < to;) at += writeSync(fd, stage, at, to - at, origin + at);
    };
    const firstWhole = Math.min(end, Math.ceil(start / ALIGNMENT) * ALIGNMENT);
    const sectors = stage.subarray(firstWhole, end - (end % ALIGNMENT));
    writeCached(start, firstWhole);
    const uncached = bypassesCache ? await writeUncached(path, sectors, origin + firstWhole) : 0;
    writeCached(firstWhole + uncached, end);
    return end - start - uncached;
  } finally {
    closeSync(fd);
  }
}

/** @returns how many of the bytes were written */
async function writeUncached(path: string, bytes: Buffer, position: number): Promise<number> {
  const fd = openUncached(path);
  if (fd === undefined) return 0;
  try {
    return (await writeAsync(fd, bytes, 0, bytes.length, position)).bytesWritten;
  } catch (error) {
    if (isRefusal(error)) return 0;
    throw error;
  } finally {
    closeSync(fd);
  }
}
