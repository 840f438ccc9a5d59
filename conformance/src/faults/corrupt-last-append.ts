import { join } from 'node:path';
import { type Random, systemClock } from '@robustmq/core';
import { RecordedDisk, SparseBytes } from '@robustmq/core/testing';
import type { EngineFactory } from '../check.ts';
import { inParallel } from './in-parallel.ts';
import { causeOf, inspectDisk } from './inspection.ts';
import { ReplayProgress } from './progress.ts';
import type { Recording } from './recording.ts';
import { shuffled } from './shuffled.ts';
import { significantPositions } from './significant-positions.ts';
import { keepEverything } from './survivors.ts';
import type { TornTail } from './torn-tails.ts';
import { verifyDamage } from './verify.ts';

export interface CorruptLastAppendOptions {
  readonly workshop: EngineFactory;
  readonly recording: Recording;
  /** What the last append wrote. */
  readonly tail: TornTail;
  readonly dir: string;
  readonly random: Random;
  readonly forMs: number;
}

/**
 * Corrupts the bytes that the last append wrote, one at a time, on the disk as it was a while after that append.
 * @throws if the engine mishandles the corruption
 */
export async function corruptLastAppend(options: CorruptLastAppendOptions): Promise<void> {
  const { workshop, recording, tail, dir, random, forMs } = options;
  const { root, events, acts } = recording;
  const model = new RecordedDisk(root);
  const progress = new ReplayProgress(acts);
  for (const event of events) {
    model.apply(event);
    progress.apply(event);
  }
  const image = model.left(keepEverything.survives);
  const ids = [...new Set(acts.map(({ id }) => id))];
  const places = tail.writes.flatMap(({ path, position, bytes }) =>
    bytes === undefined
      ? []
      : significantPositions(bytes).map((at) => ({
          path,
          at: position + at,
          mask: 1 + Math.floor(random.next() * 255),
        })),
  );
  const until = systemClock.monotonic() + forMs;
  await inParallel(shuffled(places, random), async ({ path, at, mask }, number) => {
    if (number > 0 && systemClock.monotonic() > until) return;
    const file = new SparseBytes(image.files.get(path));
    file.write(at, 1, Buffer.from([(file.read(at, 1)[0] ?? 0) ^ mask]));
    const damaged = { directories: image.directories, files: new Map(image.files).set(path, file) };
    const meta = await recording.meta.after(progress.commits);
    const seen = await inspectDisk({
      workshop,
      image: damaged,
      meta,
      dir: join(dir, `last-${number}`),
      ids,
      twice: false,
    });
    const problem = verifyDamage(acts, progress.known(), seen);
    if (problem !== undefined)
      throw new Error(`byte ${at} of ${path} changed by 0x${mask.toString(16)}: ${problem}`, causeOf(seen, problem));
  });
}
