import { join } from 'node:path';
import { type Random, systemClock } from '@robustmq/core';
import type { DiskImage, SparseBytes } from '@robustmq/core/internal/testing';
import { inParallel } from './in-parallel.ts';
import { causeOf, type Inspection, inspectDisk } from './inspection.ts';
import { ReplayProgress } from './progress.ts';
import { finalImage, type Recording } from './recording.ts';
import { significantPositions } from './significant-positions.ts';
import { xorByte } from './torn-tails.ts';
import { type CallProgress, verifyDamage } from './verify.ts';
import type { RecordedEngine } from './with-recording.ts';

export interface FlipOptions extends RecordedEngine {
  readonly random: Random;
  readonly forMs: number;
  /**
   * If true, losing the last append of a segment does not count as silent loss. No later write shows that it was
   * synced, so the engine cannot distinguish damage to it from a torn write.
   */
  readonly lastIsUnproven: boolean;
}

interface Flip {
  readonly path: string;
  readonly at: number;
  readonly bit: number;
}

/**
 * Flips one bit in each byte, one at a time, in every file that the engine left. To save time, files whose names
 * suggest different segments are damaged in the same trial; if it fails, each flip is retried alone.
 * @throws an error that names the problem and the flip that caused it
 */
export async function flipEverywhere(options: FlipOptions): Promise<{ readonly tried: number; readonly of: number }> {
  const { workshop, recording, dir, random, forMs } = options;
  const { image, known, commits } = finalState(recording, options.lastIsUnproven);
  const ids = [...new Set(recording.acts.map(({ id }) => id))];
  const phase = random.next();
  const queues = new Map(
    [...image.files].map(([path, bytes], i) => [path, flipsOf(path, bytes, phase + i / 7, random)]),
  );
  const of = [...queues.values()].reduce((sum, flips) => sum + flips.length, 0);
  // a flip in one of these files may stop the engine from opening, which would hide the effect of other flips
  const alone = new Set<string>();
  let inspections = 0;
  let tried = 0;
  const inspectWith = async (flips: readonly Flip[]): Promise<Inspection> => {
    const meta = await recording.meta.after(commits);
    const place = join(dir, `flip-${inspections++}`);
    return await inspectDisk({ workshop, image: flipped(image, flips), meta, dir: place, ids });
  };
  const tryAll = async (flips: readonly Flip[]): Promise<void> => {
    const seen = await inspectWith(flips);
    const problem = verifyDamage(recording.acts, known, seen);
    if (flips.length > 1 && (problem !== undefined || seen.refused !== undefined)) {
      for (const flip of flips) await tryAll([flip]);
      return;
    }
    const [first] = flips;
    if (problem !== undefined && first !== undefined)
      throw new Error(
        `bit ${first.bit} of byte ${first.at} of ${first.path} flipped: ${problem}`,
        causeOf(seen, problem),
      );
    if (seen.refused !== undefined && first !== undefined) alone.add(first.path);
    tried += flips.length;
  };
  const until = systemClock.monotonic() + forMs;
  const rounds = function* (): Generator<Flip[]> {
    while ([...queues.values()].some((flips) => flips.length > 0) && systemClock.monotonic() < until)
      yield* nextFlipGroups(queues, alone);
  };
  await inParallel(rounds(), tryAll);
  return { tried, of };
}

/**
 * Takes one flip from each file and groups them into as few inspections as possible. Files of the same segment go into
 * separate groups.
 */
function* nextFlipGroups(queues: ReadonlyMap<string, Flip[]>, alone: ReadonlySet<string>): Generator<Flip[]> {
  const together: Map<string, Flip>[] = [];
  for (const [path, queue] of queues) {
    const flip = queue.pop();
    if (flip === undefined) continue;
    if (alone.has(path)) {
      yield [flip];
      continue;
    }
    const name = path.split('/').at(-1) ?? path;
    const stem = name.slice(0, name.includes('.') ? name.indexOf('.') : name.length);
    const place = together.find((flips) => !flips.has(stem));
    if (place === undefined) together.push(new Map([[stem, flip]]));
    else place.set(stem, flip);
  }
  for (const flips of together) yield [...flips.values()];
}

function finalState(
  recording: Recording,
  lastIsUnproven: boolean,
): { readonly image: DiskImage; readonly known: CallProgress; readonly commits: number } {
  const { events, acts } = recording;
  const progress = new ReplayProgress(acts);
  for (const event of events) progress.apply(event);
  const { begun, done } = progress.known();
  const proven = new Set(done);
  if (lastIsUnproven)
    for (const id of new Set(acts.map((act) => act.id))) {
      const last = acts.findLast((act) => act.id === id && act.does === 'append');
      if (last !== undefined) proven.delete(last);
    }
  return { image: finalImage(recording), known: { begun, done: proven }, commits: progress.commits };
}

/** Spreads positions so that neighbours in the list are far apart in the file. */
const GOLDEN_RATIO = 0.618_033_988_75;

/**
 * Flips for all significant bytes, in an order that covers the whole file early. Similar files and different seeds
 * start at different positions.
 */
function flipsOf(path: string, bytes: SparseBytes, phase: number, random: Random): Flip[] {
  const key = (i: number): number => (i * GOLDEN_RATIO + phase) % 1;
  return significantPositions(bytes.read(0, bytes.size))
    .map((at, i) => ({ flip: { path, at, bit: Math.floor(random.next() * 8) }, key: key(i) }))
    .sort((a, b) => a.key - b.key)
    .map(({ flip }) => flip);
}

function flipped(image: DiskImage, flips: readonly Flip[]): DiskImage {
  const damaged = { ...image, files: new Map(image.files) };
  for (const { path, at, bit } of flips) xorByte(damaged, path, at, 1 << bit);
  return damaged;
}
