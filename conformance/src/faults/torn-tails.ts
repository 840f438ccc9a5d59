import { join } from 'node:path';
import { type Random, systemClock } from '@robustmq/core';
import {
  type DiskImage,
  RecordedDisk,
  SECTOR_BYTES,
  SeededRandom,
  SparseBytes,
  type UnsyncedWrite,
} from '@robustmq/core/internal/testing';
import { inParallel } from './in-parallel.ts';
import { causeOf, inspectDisk } from './inspection.ts';
import { ReplayProgress } from './progress.ts';
import type { Recording } from './recording.ts';
import { shuffled } from './shuffled.ts';
import { significantPositions } from './significant-positions.ts';
import { keepEverything } from './survivors.ts';
import { type CallProgress, verify } from './verify.ts';
import type { RecordedEngine } from './with-recording.ts';
import { digestImage } from './write-image.ts';

/** The disk at the last moment when writes of the final append were in flight and not yet synced. */
export interface TornTail {
  /** The disk without the tail. */
  readonly rest: DiskImage;
  /** The unsynced writes that form the tail, in the order in which they started. */
  readonly writes: readonly UnsyncedWrite[];
  readonly known: CallProgress;
  readonly commits: number;
}

/** @returns undefined if no write is ever unsynced while an append is pending */
export function lastTail({ root, events, acts }: Recording): TornTail | undefined {
  const model = new RecordedDisk(root);
  const progress = new ReplayProgress(acts);
  let tail: TornTail | undefined;
  let appending = 0;
  let begunAt = 0;
  for (const event of events) {
    if (event.kind !== 'mark' && appending > 0) {
      const writes = model.unsynced().filter(({ op }) => op >= begunAt);
      if (writes.length > 0) {
        const ops = new Set(writes.map(({ op }) => op));
        const rest = model.left({ ...keepEverything.survives, sector: (op) => !ops.has(op) });
        tail = { rest, writes, known: progress.known(), commits: progress.commits };
      }
    }
    model.apply(event);
    const before = appending;
    progress.apply(event);
    appending = progress.pendingCalls('append');
    if (before === 0 && appending > 0) begunAt = progress.steps;
  }
  return tail;
}

/** One way of damaging the tail. */
export interface Damage {
  readonly name: string;
  damage(image: DiskImage): void;
}

/** Truncates the tail at each byte, and corrupts each byte. A long run of zeros is padding and counts as one byte. */
export function truncationsAndCorruptions({ writes }: TornTail, random: Random): Damage[] {
  const tail = Buffer.concat(writes.map(({ bytes }) => bytes ?? NOTHING));
  const places = significantPositions(tail);
  const cuts = places.map((at) => ({
    name: `the last group truncated after ${at} of ${tail.length} bytes`,
    damage: (image: DiskImage) => {
      let left = at;
      for (const write of writes) {
        const length = write.bytes === undefined ? write.length : Math.min(left, write.length);
        applyWrite(image, write, 0, length);
        if (write.bytes !== undefined) left -= length;
        if (left === 0) return;
      }
    },
  }));
  const corruptions = places.map((at) => {
    const mask = 1 + Math.floor(random.next() * 255);
    return {
      name: `byte ${at} of ${tail.length} of the last group changed by 0x${mask.toString(16)}`,
      damage: (image: DiskImage) => {
        let from = 0;
        for (const write of writes) {
          applyWrite(image, write, 0, write.length);
          const length = write.bytes?.length ?? 0;
          if (at >= from && at < from + length) xorByte(image, write.path, write.position + at - from, mask);
          from += length;
        }
      },
    };
  });
  return [...cuts, ...corruptions];
}

const NOTHING = new Uint8Array(0);

const MAX_SECTORS_FOR_ALL_SUBSETS = 7;

/**
 * Sectors reach the disk in any order, so any subset of the tail may be there. The other sectors hold their old
 * contents or noise.
 */
export function sectorSubsets({ writes }: TornTail, random: Random, count: number): Damage[] {
  const sectors = writes.flatMap((write) => {
    const first = Math.floor(write.position / SECTOR_BYTES);
    const end = write.position + write.length;
    return write.bytes === undefined
      ? []
      : Array.from({ length: Math.ceil(end / SECTOR_BYTES) - first }, (_, i) => ({ write, sector: first + i }));
  });
  const subsets: boolean[][] = [];
  if (sectors.length <= MAX_SECTORS_FOR_ALL_SUBSETS)
    for (let bits = 0; bits < 2 ** sectors.length; bits++) subsets.push(sectors.map((_, i) => ((bits >> i) & 1) === 1));
  else for (let i = 0; i < count; i++) subsets.push(sectors.map(() => random.next() < 0.5));
  return subsets.flatMap((there) =>
    [false, true].map((noise) => ({
      name: `sectors ${there.flatMap((is, i) => (is ? [i] : [])).join(', ') || 'none'} of ${there.length} of the last group, ${noise ? 'noise' : 'what was there before'} in the others`,
      damage: (image: DiskImage) => {
        for (const [i, { write, sector }] of sectors.entries()) {
          const from = Math.max(write.position, sector * SECTOR_BYTES);
          const to = Math.min(write.position + write.length, (sector + 1) * SECTOR_BYTES);
          if (there[i]) applyWrite(image, write, from - write.position, to - from);
          else if (noise) fileOf(image, write.path).write(from, to - from, seededRandomBytes(to - from, i));
        }
      },
    })),
  );
}

export interface TestDamagesOptions extends RecordedEngine {
  /** What the last append wrote. */
  readonly tail: TornTail;
  readonly random: Random;
  readonly forMs: number;
}

/** Tests as many of the damages as time allows, in random order. @throws if the engine mishandles one of them */
export async function testDamages(
  damages: readonly Damage[],
  options: TestDamagesOptions,
): Promise<{ readonly tried: number; readonly of: number }> {
  const { workshop, recording, tail, dir, random, forMs } = options;
  const ids = [...new Set(recording.acts.map(({ id }) => id))];
  const seenBefore = new Set<string>();
  const until = systemClock.monotonic() + forMs;
  let tried = 0;
  await inParallel(shuffled(damages, random), async ({ name, damage }, number) => {
    if (systemClock.monotonic() > until) return;
    const image = { directories: tail.rest.directories, files: new Map(tail.rest.files) };
    damage(image);
    const digest = digestImage(image);
    tried++;
    if (seenBefore.has(digest)) return;
    seenBefore.add(digest);
    const meta = await recording.meta.after(tail.commits);
    const seen = await inspectDisk({ workshop, image, meta, dir: join(dir, `torn-${number}`), ids });
    const problem = verify(recording.acts, tail.known, seen);
    if (problem !== undefined) throw new Error(`${name}: ${problem}`, causeOf(seen, problem));
  });
  return { tried, of: damages.length };
}

function applyWrite(image: DiskImage, write: UnsyncedWrite, from: number, length: number): void {
  if (length === 0) return;
  fileOf(image, write.path).write(write.position + from, length, write.bytes?.subarray(from, from + length));
}

export function xorByte(image: DiskImage, path: string, position: number, mask: number): void {
  const file = fileOf(image, path);
  file.write(position, 1, Buffer.from([(file.read(position, 1)[0] ?? 0) ^ mask]));
}

/** Replaces the file in the image with a private copy and returns it. */
function fileOf(image: DiskImage, path: string): SparseBytes {
  const file = new SparseBytes(image.files.get(path));
  image.files.set(path, file);
  return file;
}

function seededRandomBytes(length: number, seed: number): Buffer {
  const random = new SeededRandom(seed + 1);
  return Buffer.from(Array.from({ length }, () => Math.floor(random.next() * 256)));
}
