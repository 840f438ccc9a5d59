/** times.json has the wall and CPU seconds of steps and test files. What has never been measured has no row. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export type Seconds = readonly [wall: number, cpu: number];
export type Rows = Readonly<Record<string, Seconds>>;
type Section = 'ci' | 'all' | 'files';

const FILE = join(import.meta.dirname, 'times.json');
const times: Record<Section, Rows> = JSON.parse(readFileSync(FILE, 'utf8'));

export function recorded(section: Section): Rows {
  return times[section];
}

/** Adds or replaces rows, and removes those of files that no longer exist. */
export function record(section: Section, added: Rows): void {
  times[section] = { ...times[section], ...added };
  const exists = ([file]: readonly [string, Seconds]): boolean => existsSync(join(import.meta.dirname, '../..', file));
  times.files = Object.fromEntries(Object.entries(times.files).filter(exists));
  const sections = Object.entries(times).map(([name, rows]) => {
    const lines = Object.entries(rows).map(([key, row]) => `    ${JSON.stringify(key)}: [${row.join(', ')}]`);
    return `  "${name}": {\n${lines.sort().join(',\n')}\n  }`;
  });
  writeFileSync(FILE, `{\n${sections.join(',\n')}\n}\n`);
}
