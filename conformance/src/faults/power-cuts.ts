import { join } from 'node:path';
import { systemClock } from '@robustmq/core';
import { type DiskImage, type RecordedCall, RecordedDisk, type RecordedEvent } from '@robustmq/core/internal/testing';
import type { EngineFactory } from '../check.ts';
import { inParallel } from './in-parallel.ts';
import { causeOf, inspectDisk } from './inspection.ts';
import { ReplayProgress } from './progress.ts';
import type { Recording } from './recording.ts';
import {
  everyOtherSector,
  keepDirectoryEntries,
  keepEverything,
  keepFileData,
  keepNewestWrite,
  keepOnlySynced,
  keepRandomParts,
  type PowerCut,
} from './survivors.ts';
import { type CallProgress, verify } from './verify.ts';
import { digestImage } from './write-image.ts';

export interface PowerCutsOptions {
  readonly seed: number;
  /** Number of random disk states to generate at each power-cut point. */
  readonly choices: number;
  /** Time budget for the optional disk images, such as the random ones. */
  readonly forMs: number;
  /** Time budget for the required images. An engine that is slow to open is not tested at every point. */
  readonly atMostMs: number;
  /** Directory for the disk images. */
  readonly dir: string;
}

export interface PowerCutsResult {
  /**
   * The points before and after each I/O step. Each is tested with all, none and parts of the unsynced data surviving.
   */
  readonly points: { readonly tried: number; readonly of: number };
  /** Distinct disk images inspected, out of all that were generated. */
  readonly disks: { readonly tried: number; readonly of: number };
}

/**
 * Cuts the power at every step of a recording and inspects what the engine recovers. Identical disk images are
 * inspected once and verified against what was acknowledged at each point that produces them.
 * @throws an error that names the problem and the point
 */
export async function cutEverywhere(
  workshop: EngineFactory,
  recording: Recording,
  options: PowerCutsOptions,
): Promise<PowerCutsResult> {
  const { points, disks } = allDisks(recording, options);
  const ids = [...new Set(recording.acts.map(({ id }) => id))];
  const began = systemClock.monotonic();
  const missed = new Set<string>();
  let tried = 0;
  await inParallel(disks, async (disk, number) => {
    if (systemClock.monotonic() - began > (disk.required ? options.atMostMs : options.forMs)) {
      for (const { where, plain } of disk.points) if (plain) missed.add(where);
      return;
    }
    const meta = await recording.meta.after(disk.commits);
    const dir = join(options.dir, `cut-${number}`);
    const seen = await inspectDisk({ workshop, image: disk.image, meta, dir, ids, twice: number % REOPEN_EVERY === 0 });
    for (const { known, cut, where } of disk.points.toSorted((a, b) => Number(b.plain) - Number(a.plain))) {
      const problem = verify(recording.acts, known, seen);
      if (problem !== undefined)
        throw new Error(`power cut ${where}, leaving ${cut.name}: ${problem}`, causeOf(seen, problem));
    }
    tried++;
  });
  return { points: { tried: points - missed.size, of: points }, disks: { tried, of: disks.length } };
}

/** Every nth disk image is opened a second time after recovery. */
const REOPEN_EVERY = 4;

interface Disk {
  readonly image: DiskImage;
  /** Number of Meta commits. */
  readonly commits: number;
  readonly points: {
    readonly known: CallProgress;
    readonly cut: PowerCut;
    readonly where: string;
    readonly plain: boolean;
  }[];
  required: boolean;
}

function allDisks(
  recording: Recording,
  options: PowerCutsOptions,
): { readonly points: number; readonly disks: Disk[] } {
  const disks = new Map<string, Disk>();
  const model = new RecordedDisk(recording.root);
  const progress = new ReplayProgress(recording.acts);
  let points = 0;
  const cutHere = (where: string): void => {
    points++;
    const newest = model.unsynced().at(-1)?.op;
    const cuts: [PowerCut, boolean][] = [
      [keepEverything, true],
      [keepOnlySynced, true],
      [keepDirectoryEntries, true],
      [keepFileData, true],
      ...(newest === undefined ? [] : [[keepNewestWrite(newest), true] as [PowerCut, boolean]]),
      [everyOtherSector(0), false],
      [everyOtherSector(1), false],
    ];
    for (let i = 0; i < options.choices; i++)
      cuts.push([keepRandomParts((options.seed * 1000 + points) * 100 + i), false]);
    for (const [cut, required] of cuts) {
      const image = model.left(cut.survives);
      const key = `${progress.commits} ${digestImage(image)}`;
      const disk = disks.get(key) ?? { image, commits: progress.commits, points: [], required };
      disk.required ||= required;
      disk.points.push({ known: progress.known(), cut, where, plain: required });
      disks.set(key, disk);
    }
  };
  let step = 0;
  for (const event of recording.events) {
    if (event.kind === 'begin') step++;
    // a mark does not change the disk; it only records a call's progress or a Meta commit, so it needs no power cut of
    // its own
    if (event.kind !== 'mark')
      cutHere(`${event.kind === 'begin' ? 'before' : 'in'} I/O step ${step} (${nameOf(event, recording)})`);
    model.apply(event);
    progress.apply(event);
  }
  cutHere('at the end');
  return { points, disks: [...disks.values()].sort((a, b) => Number(b.required) - Number(a.required)) };
}

/** Describes a step for failure messages: which operation on which file. */
function nameOf(event: RecordedEvent, { events, root }: Recording): string {
  if (event.kind === 'mark') return '';
  const callOf = (op: number): RecordedCall | undefined => {
    const found = events.find((one) => one.kind === 'begin' && one.op === op);
    return found?.kind === 'begin' ? found.call : undefined;
  };
  const call = callOf(event.op);
  if (call === undefined) return 'unknown';
  let path = 'path' in call ? call.path : 'to' in call ? call.to : '';
  if ('file' in call) {
    const opened = callOf(call.file);
    if (opened?.does === 'open') path = opened.path;
  }
  const at = call.does === 'write' ? ` of ${call.length} bytes at ${call.position}` : '';
  return `${call.does}${at}, ${path.startsWith(root) ? path.slice(root.length + 1) || 'its directory' : path}`;
}
