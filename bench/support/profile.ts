/**
 * `--profile` for the `node` and `cluster` benchmarks: shows where our nodes spend CPU time, and their disk traffic.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { usageOf } from './usage.ts';

const TOP_FUNCTIONS = 6;

/** Enables profiling in nodes started after this call. */
export function allowProfiles(): void {
  const folder = mkdtempSync(join(tmpdir(), 'robust-profiles-'));
  process.on('exit', () => rmSync(folder, { recursive: true }));
  process.env.ROBUST_BENCH_PROFILES = folder;
  process.env.NODE_OPTIONS = `--import ${join(import.meta.dirname, 'profiler.ts')}`;
}

export async function printProfile(pids: readonly number[], work: () => Promise<unknown>): Promise<void> {
  await Promise.all(pids.map(toggle));
  const began = performance.now();
  const rateOf = (read: (pid: number) => number): (() => number) => {
    const sum = (): number => pids.reduce((total, pid) => total + read(pid), 0);
    const before = sum();
    return () => (1000 * (sum() - before)) / (performance.now() - began);
  };
  // machine-wide, because per-process write counters count each large page in the page cache in full
  const disk = (name: string) =>
    rateOf(() => (1024 * Number(new RegExp(`^${name} (\\d+)`, 'm').exec(proc('vmstat'))?.[1])) / 1e6 / pids.length);
  const rates = {
    cores: rateOf((pid) => usageOf(pid).seconds),
    'cores in main threads': rateOf((pid) => usageOf(pid).mainThreadSeconds),
    'MB/s written to the disk': disk('pgpgout'),
    'MB/s read from the disk': disk('pgpgin'),
  };
  await work();
  console.log(
    `  profile: ${Object.entries(rates)
      .map(([unit, rate]) => `${rate().toFixed(2)} ${unit}`)
      .join(', ')}`,
  );
  const hits = new Map<string, number>();
  for (const { profile } of await Promise.all(pids.map(toggle)))
    for (const { callFrame, hitCount = 0 } of profile.nodes) {
      const name = `${callFrame.functionName} ${basename(callFrame.url)}`.trim();
      if (name !== '(idle)') hits.set(name, (hits.get(name) ?? 0) + hitCount);
    }
  const all = [...hits.values()].reduce((sum, count) => sum + count, 0);
  const largest = [...hits]
    .sort((a, b) => b[1] - a[1])
    .filter(([name], at) => at < TOP_FUNCTIONS || name === '(garbage collector)');
  console.log(
    `  main threads: ${largest.map(([name, count]) => `${name} ${Math.round((100 * count) / all)} %`).join(', ')}`,
  );
}

function proc(file: string): string {
  return readFileSync(`/proc/${file}`, 'latin1');
}

async function toggle(pid: number): Promise<Profiler.StopReturnType> {
  const file = join(process.env.ROBUST_BENCH_PROFILES ?? '.', `${pid}`);
  rmSync(file, { force: true });
  process.kill(pid, 'SIGWINCH');
  // signal 0 throws if the process has exited
  while (!existsSync(file) && process.kill(pid, 0)) await sleep(10);
  return JSON.parse(readFileSync(file, 'utf8'));
}
