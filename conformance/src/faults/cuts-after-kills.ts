import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFileSystem, systemClock } from '@robustmq/core';
import {
  type RecordedCall,
  RecordedDisk,
  type RecordedEvent,
  RecordedLog,
  recordedFileSystem,
  SeededRandom,
  VirtualClock,
} from '@robustmq/core/internal/testing';
import type { EngineFactory } from '../check.ts';
import { describeCause } from '../faults-io/ledger.ts';
import { pause } from '../resources.ts';
import { CallRecorder, type EngineCall } from './acts.ts';
import { inParallel } from './in-parallel.ts';
import { causeOf, inspectDisk } from './inspection.ts';
import { ReplayProgress } from './progress.ts';
import type { RecordedMeta } from './recorded-meta.ts';
import type { Recording } from './recording.ts';
import { shuffled } from './shuffled.ts';
import { keepDirectoryEntries, keepEverything, keepFileData, keepOnlySynced } from './survivors.ts';
import { type CallProgress, verify } from './verify.ts';
import { consecutiveBatches } from './workloads.ts';
import { digestImage, writeImage } from './write-image.ts';

export interface CutsAfterKillsOptions {
  readonly seed: number;
  /** Time budget. Kills that do not fit in it are skipped. */
  readonly forMs: number;
  /** Whether the engine supports appends. */
  readonly appends: boolean;
  /** Directory for the disk images. */
  readonly dir: string;
}

/** A point at which the process is killed. */
interface Kill {
  /** Number of recorded events before the kill. */
  readonly after: number;
  readonly known: CallProgress;
  readonly commits: number;
  /** Number of unsynced directory entries. Kills with more are tried first. */
  readonly names: number;
}

/** How long the next process stays idle, on an accelerated clock. */
const IDLE_MS = 10_000;
const TICK_MS = 5;
/** The segment that the next process writes. */
const SUCCESSOR_SEGMENT_ID = 'next';
const LATER_EPOCH = 7;
const POWER_CUTS = [keepOnlySynced, keepDirectoryEntries, keepFileData];

/**
 * Kills the process at points of a recording where something was unsynced but still held by the kernel. The next
 * process sees all of it as done. It alternately stays idle or recovers and writes, and is then closed. Finally the
 * power is cut, which loses whatever neither process synced.
 * @returns the kills tried, out of all points with something unsynced
 * @throws an error that names the problem and the point
 */
export async function cutAfterKills(
  workshop: EngineFactory,
  recording: Recording,
  { seed, forMs, appends, dir }: CutsAfterKillsOptions,
): Promise<{ readonly tried: number; readonly of: number }> {
  // try kills with unsynced directory entries first: there are fewer of them, and syncing them is more often forgotten
  const kills = shuffled(killsOf(recording), new SeededRandom(seed)).toSorted((a, b) => b.names - a.names);
  const ids = [...new Set(recording.acts.map(({ id }) => id)), SUCCESSOR_SEGMENT_ID];
  const until = systemClock.monotonic() + forMs;
  let tried = 0;
  await inParallel(kills, async (kill, number) => {
    if (number > 0 && systemClock.monotonic() >= until) return;
    const inspectedDigests = new Set<string>();
    const works = appends && number % 2 === 1;
    const successor = await runSuccessor(workshop, recording, kill, { dir: join(dir, `kill-${number}`), works }).catch(
      (error) => {
        throw new Error(`killed after ${kill.after} events, then started and closed: ${describeCause(error)}`, {
          cause: error,
        });
      },
    );
    for (const cut of POWER_CUTS) {
      const image = successor.disk.left(cut.survives);
      const digest = digestImage(image);
      if (inspectedDigests.has(digest)) continue;
      inspectedDigests.add(digest);
      const meta = await successor.meta.after(successor.meta.commits);
      const seen = await inspectDisk({
        workshop,
        image,
        meta,
        dir: join(dir, `kill-${number}-${inspectedDigests.size}`),
        ids,
      });
      const problem = verify(successor.acts, successor.known, seen);
      if (problem !== undefined)
        throw new Error(
          `killed after ${kill.after} events, started${works ? ', recovered, written to' : ''} and closed, then a power cut leaving ${cut.name}: ${problem}`,
          causeOf(seen, problem),
        );
    }
    tried++;
  });
  return { tried, of: kills.length };
}

function killsOf(recording: Recording): Kill[] {
  const kills: Kill[] = [];
  const model = new RecordedDisk(recording.root);
  const progress = new ReplayProgress(recording.acts);
  for (const [i, event] of recording.events.entries()) {
    model.apply(event);
    progress.apply(event);
    // kill just before the next I/O step, so that calls acknowledged until then count too
    const next = recording.events[i + 1];
    if (next !== undefined && next.kind !== 'begin') continue;
    const names = model.unsyncedNames();
    if (names === 0 && model.unsynced().length === 0) continue;
    kills.push({ after: i + 1, known: progress.known(), commits: progress.commits, names });
  }
  return kills;
}

interface SuccessorRun {
  /** Models what a power cut may leave after this process. */
  readonly disk: RecordedDisk;
  readonly meta: RecordedMeta;
  /** Includes the calls of the killed process. */
  readonly acts: readonly EngineCall[];
  readonly known: CallProgress;
}

/** Runs the next process once on what the killed one left. */
async function runSuccessor(
  workshop: EngineFactory,
  recording: Recording,
  kill: Kill,
  { dir, works }: { readonly dir: string; readonly works: boolean },
): Promise<SuccessorRun> {
  const disk = new RecordedDisk(recording.root);
  for (const event of recording.events.slice(0, kill.after)) disk.apply(event);
  const root = join(dir, 'instance');
  await writeImage(disk.left(keepEverything.survives), root);
  // start numbering above the first recording, which has fewer calls than events
  const log = new RecordedLog(undefined, recording.events.length);
  const meta = await recording.meta.continueFrom(kill.commits, log);
  const fs = recordedFileSystem(nodeFileSystem, log);
  const actor = new CallRecorder(log);
  try {
    await withFastClock(async (clock) => {
      const { instance, unlock } = await workshop.open({ dir: root, meta, fs, clock });
      actor.use(instance.engine);
      if (works) await recoverAndWrite(actor, recording.acts, kill.known);
      const until = clock.monotonic() + IDLE_MS;
      while (clock.monotonic() < until) await pause(TICK_MS);
      await instance.close();
      await unlock();
    });
  } finally {
    // there are hundreds of these directories
    await rm(dir, { recursive: true, force: true });
  }
  const progress = new ReplayProgress(actor.acts);
  for (const event of log.events()) {
    disk.apply(withMovedPaths(event, root, recording.root));
    progress.apply(event);
  }
  const { begun, done } = progress.known();
  const known = {
    begun: new Set([...kill.known.begun, ...begun]),
    done: new Set([...kill.known.done, ...done]),
  };
  return { disk, meta, acts: [...recording.acts, ...actor.acts], known };
}

/** Recovers segments that may be open and writes to a new one, as core does. */
async function recoverAndWrite(
  actor: CallRecorder,
  acts: readonly EngineCall[],
  { begun, done }: CallProgress,
): Promise<void> {
  const deleted = new Set([...begun].filter(({ does }) => does === 'delete').map(({ id }) => id));
  for (const act of acts)
    if (act.does === 'create' && done.has(act) && !deleted.has(act.id)) await actor.recover(act.id, LATER_EPOCH);
  const writer = await actor.create(SUCCESSOR_SEGMENT_ID, { base: 0, epoch: LATER_EPOCH });
  await actor.append(SUCCESSOR_SEGMENT_ID, writer, consecutiveBatches(SUCCESSOR_SEGMENT_ID, 0, 2, 100));
}

/**
 * Runs with a clock that is a hundred times as fast: work that is due after seconds of idleness happens, yet I/O does
 * not appear to take hours.
 */
async function withFastClock(run: (clock: VirtualClock) => Promise<void>): Promise<void> {
  const clock = new VirtualClock();
  let isOver = false;
  const ticks = async (): Promise<void> => {
    while (!isOver) {
      await pause(TICK_MS);
      await clock.advance(100 * TICK_MS);
    }
  };
  const ticking = ticks();
  try {
    await run(clock);
  } finally {
    isOver = true;
    await ticking;
  }
}

/** Rewrites the event's paths to another directory. */
function withMovedPaths(event: RecordedEvent, from: string, to: string): RecordedEvent {
  if (event.kind !== 'begin') return event;
  const place = (path: string): string => (path.startsWith(from) ? `${to}${path.slice(from.length)}` : path);
  const { call } = event;
  const at = (): RecordedCall => {
    if ('path' in call) return { ...call, path: place(call.path) };
    if ('from' in call) return { ...call, from: place(call.from), to: place(call.to) };
    return call;
  };
  return { ...event, call: at() };
}
