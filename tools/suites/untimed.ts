/** Finds the steps and long test files that have no row in times.json. */
import { filesOf } from './inputs.ts';
import { nameOf, type Step } from './plans.ts';
import { recorded } from './times.ts';

/** A batch that fails or is stopped records nothing, so batches are small. */
const FILES_PER_BATCH = 8;

export function isUntimed(step: Step): boolean {
  return recorded('all')[nameOf(step)] === undefined;
}

/** The long files of these steps that have no time. They need nothing installed, so CI could run them. */
export function untimedFiles(steps: readonly Step[]): readonly string[] {
  return steps
    .filter(({ suite }) => suite === 'long')
    .flatMap(filesOf)
    .filter((file) => recorded('files')[file] === undefined);
}

/** Steps that run the files as CI would: alone, with the default number of random cases. */
export function batchesOf(files: readonly string[]): readonly Step[] {
  return Array.from({ length: Math.ceil(files.length / FILES_PER_BATCH) }, (_, at) => ({
    suite: 'long',
    label: `untimed-files-${at + 1}`,
    files: files.slice(at * FILES_PER_BATCH, (at + 1) * FILES_PER_BATCH),
    alone: true,
    minutes: 40,
  }));
}
