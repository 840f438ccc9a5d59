/** times.json has the wall and CPU seconds of each step and test file. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './inputs.ts';
import { nameOf, type Step } from './plans.ts';
import type { StepResult } from './run-step.ts';

type Times = Record<'ci' | 'all' | 'files', Record<string, readonly [wall: number, cpu: number]>>;

const FILE = join(import.meta.dirname, 'times.json');
const times: Times = JSON.parse(readFileSync(FILE, 'utf8'));

/** A step of `test:all` that was never measured is assumed to take a fifth of its limit. */
export function expectedSeconds(step: Step): number {
  return times.all[nameOf(step)]?.[0] ?? (step.minutes * 60) / 5;
}

export function recordTimes(plan: 'ci' | 'all', { name, seconds, cpuSeconds, fileTimes }: StepResult): void {
  times[plan][name] = [seconds, cpuSeconds];
  Object.assign(times.files, Object.fromEntries(fileTimes));
  for (const file of Object.keys(times.files)) if (!existsSync(join(ROOT, file))) delete times.files[file];
  const sections = Object.entries(times).map(([section, rows]) => {
    const lines = Object.entries(rows).map(([name, row]) => `    ${JSON.stringify(name)}: [${row.join(', ')}]`);
    return `  "${section}": {\n${lines.sort().join(',\n')}\n  }`;
  });
  writeFileSync(FILE, `{\n${sections.join(',\n')}\n}\n`);
}
