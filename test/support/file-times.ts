/** Appends the wall and CPU time of each test file, imports included, to the file that ROBUST_TEST_TIMES names. */
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { afterAll, expect } from 'vitest';

const STAT = '/proc/self/stat';
const TICKS_PER_SECOND = 100;

export function recordFileTimes(): void {
  const output = process.env.ROBUST_TEST_TIMES;
  if (output === undefined || !existsSync(STAT)) return;
  const file = relative(process.cwd(), expect.getState().testPath ?? '');
  const began = { wall: process.uptime(), cpu: cpuSeconds() };
  afterAll(() => {
    const times = [process.uptime() - began.wall, cpuSeconds() - began.cpu].map((time) => Number(time.toFixed(1)));
    appendFileSync(output, `${JSON.stringify([file, times])}\n`);
  });
}

/** The time of this process and of the children that it has waited for: fields 14 to 17 in proc_pid_stat(5). */
function cpuSeconds(): number {
  const stat = readFileSync(STAT, 'utf8');
  const fromThird = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fromThird.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}
