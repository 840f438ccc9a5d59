import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Figures, Method, SideResult } from '../../support/comparison.ts';

export interface Measured {
  readonly what: string;
  /** From `machineFacts`. */
  readonly machine: string;
  readonly method: Method;
  /** RobustMQ comes first. The names of the others include their versions. */
  readonly sides: readonly SideResult[];
  /** The latency of the disk's own synced writes, measured after a paced workload. */
  readonly disk?: Figures | undefined;
}

export interface SavedResult extends Measured {
  readonly date: string;
  readonly commit: string;
  readonly java: string;
}

/** By the name of the workload. */
export type Results = Readonly<Record<string, SavedResult>>;

export const RESULTS_FILE: string = join(import.meta.dirname, 'results.json');

export function readResults(file: string = RESULTS_FILE): Results {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {};
}

/** Replaces one workload's result, and keeps the others. */
export function saveResult(file: string, workload: string, measured: Measured): void {
  const result: SavedResult = {
    date: new Date().toISOString().slice(0, 10),
    commit: firstLineOf('git', 'rev-parse', '--short', 'HEAD'),
    java: firstLineOf('java', '--version').split(' ', 2).join(' '),
    ...measured,
  };
  const rounded = (_: string, value: unknown): unknown =>
    typeof value === 'number' ? Number(value.toPrecision(4)) : value;
  writeFileSync(file, `${JSON.stringify({ ...readResults(file), [workload]: result }, rounded, 2)}\n`);
}

/** Empty if the program is not installed. */
export function firstLineOf(program: string, ...args: string[]): string {
  // Debian installs mosquitto in /usr/sbin
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };
  return spawnSync(program, args, { encoding: 'utf8', env }).stdout?.split('\n')[0] ?? '';
}
