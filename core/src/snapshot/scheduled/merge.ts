/**
 * Merges small chunks as they age. Every 4th snapshot rewrites the packs of level 0, every 16th also those of level 1,
 * and so on. All shards follow the same rhythm, so whole packs become unused.
 */
import { fileOf, type SnapshotFolder } from '../folder.ts';
import type { Chunk, SavedSegment } from '../format.ts';
import { type CheckStore, LARGE_BYTES, type PackWriter } from './packs.ts';

export const DAY_MS = 86_400_000;
/** From this level on, days are counted instead of snapshots. */
export const DAILY_LEVEL = 5;
const FAN_IN = 4;
const MAX_DAILY_STEPS = 3;

export interface MergeOptions {
  readonly folder: SnapshotFolder;
  readonly writer: PackWriter;
  /** The packs to empty. */
  readonly packs: ReadonlySet<string>;
  readonly damaged: Set<string>;
  readonly checkStore: CheckStore;
}

/** Packs below this level are due. @param before the time of the previous snapshot */
export function dueLevel(sequence: number, wall: number, before: number): number {
  const day = Math.floor(wall / DAY_MS);
  if (day !== Math.floor(before / DAY_MS)) return DAILY_LEVEL + trailingZeros(day, MAX_DAILY_STEPS);
  return trailingZeros(sequence, DAILY_LEVEL - 1);
}

export async function mergeChunks(segment: SavedSegment, options: MergeOptions): Promise<SavedSegment> {
  const { folder, writer, packs, damaged, checkStore } = options;
  if (!segment.chunks.some((chunk) => packs.has(fileOf(chunk)))) return segment;
  const chunks: Chunk[] = [];
  const parts: Uint8Array[] = [];
  let [bytes, end] = [0, 0];
  const store = async (): Promise<void> => {
    if (bytes > 0) chunks.push({ ...(await writer.put(Buffer.concat(parts.splice(0)))), end });
    bytes = 0;
  };
  const read = (chunk: Chunk): Promise<Uint8Array | undefined> =>
    folder.blob(chunk).catch(() => checkStore().then(() => void damaged.add(fileOf(chunk))));
  for (const chunk of segment.chunks) {
    const part = packs.has(fileOf(chunk)) && !damaged.has(fileOf(chunk)) ? await read(chunk) : undefined;
    if (part === undefined || bytes >= LARGE_BYTES) await store();
    if (part === undefined) chunks.push(chunk);
    else {
      parts.push(part);
      bytes += part.length;
      end = chunk.end;
    }
  }
  await store();
  return { ...segment, chunks };
}

function trailingZeros(number: number, max: number): number {
  let zeros = 0;
  while (zeros < max && number % FAN_IN ** (zeros + 1) === 0) zeros++;
  return zeros;
}
