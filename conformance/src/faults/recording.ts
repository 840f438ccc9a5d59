import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeFileSystem, type StorageEngine } from '@robustmq/core';
import {
  type DiskImage,
  FaultPlan,
  faultyFileSystem,
  RecordedDisk,
  type RecordedEvent,
  RecordedLog,
  recordedFileSystem,
} from '@robustmq/core/internal/testing';
import type { EngineFactory } from '../check.ts';
import { CallRecorder, type EngineCall } from './acts.ts';
import { RecordedMeta } from './recorded-meta.ts';
import { keepEverything } from './survivors.ts';

/** One run of an engine: all its file operations and all calls made on it, in a single order. */
export interface Recording {
  readonly root: string;
  readonly events: readonly RecordedEvent[];
  readonly acts: readonly EngineCall[];
  readonly meta: RecordedMeta;
}

/** Runs successive instances of the engine on one disk. */
export interface Stage {
  readonly actor: CallRecorder;
  /** Opens the next instance. The previous one must have been closed, or abandoned as if by kill -9. */
  start(): Promise<StorageEngine>;
  close(): Promise<void>;
  abandon(): Promise<void>;
}

/** @returns undefined if the engine does not do all its I/O through `ctx.fs`, since its disk cannot be rebuilt then */
export async function record(
  workshop: EngineFactory,
  dir: string,
  workload: (stage: Stage) => Promise<void>,
): Promise<Recording | undefined> {
  const recording = await recordAll(workshop, dir, workload);
  const disk = finalImage(recording);
  return disk.files.size > 0 && (await matchesDirectory(recording, disk)) ? recording : undefined;
}

/** @returns true if, after `workload`, the directory holds something that was not written through `ctx.fs` */
export async function bypassesCtxFs(
  workshop: EngineFactory,
  dir: string,
  workload: (stage: Stage) => Promise<void>,
): Promise<boolean> {
  const recording = await recordAll(workshop, dir, workload);
  return !(await matchesDirectory(recording, finalImage(recording)));
}

async function recordAll(
  workshop: EngineFactory,
  dir: string,
  workload: (stage: Stage) => Promise<void>,
): Promise<Recording> {
  const log = new RecordedLog();
  const meta = new RecordedMeta(log);
  const root = join(dir, 'instance');
  const recorded = recordedFileSystem(nodeFileSystem, log);
  const abandoned: { close(): Promise<void> }[] = [];
  let running: { close(): Promise<void>; abandon(): Promise<void> } | undefined;
  const actor = new CallRecorder(log);
  const stage: Stage = {
    actor,
    start: async () => {
      const plan = new FaultPlan();
      const { instance, unlock } = await workshop.open({ dir: root, meta, fs: faultyFileSystem(recorded, plan) });
      running = {
        close: async () => {
          await instance.close();
          await unlock();
        },
        abandon: async () => {
          await plan.cut();
          abandoned.push(instance);
          await unlock();
        },
      };
      actor.use(instance.engine);
      return instance.engine;
    },
    close: async () => {
      const closing = running;
      running = undefined;
      await closing?.close();
    },
    abandon: async () => {
      await running?.abandon();
      running = undefined;
    },
  };
  try {
    await workload(stage);
  } finally {
    await stage.close().catch(() => {});
    // only to release threads and descriptors
    for (const instance of abandoned) await instance.close().catch(() => {});
  }
  return { root, events: log.events(), acts: actor.acts, meta };
}

export function finalImage({ root, events }: Recording): DiskImage {
  const disk = new RecordedDisk(root);
  for (const event of events) disk.apply(event);
  return disk.left(keepEverything.survives);
}

/** Whether the directory matches the recording, apart from the lock. */
async function matchesDirectory({ root }: Recording, { files }: DiskImage): Promise<boolean> {
  const found = (await readdir(root, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(root.length + 1))
    .filter((path) => !path.startsWith('LOCK.level'));
  if (found.length !== files.size) return false;
  for (const path of found) {
    const bytes = files.get(path.replaceAll('\\', '/'));
    if (bytes === undefined || !bytes.read(0, bytes.size).equals(await readFile(join(root, path)))) return false;
  }
  return true;
}
