import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The lines of a release's `surface.txt`, such as `route GET /livez`, `verb topic ls` and `flag topic ls --json`. */
export function surfaceOf(release: string): Set<string> {
  return new Set(readFileSync(join(import.meta.dirname, '../../released', release, 'surface.txt'), 'utf8').split('\n'));
}

/** The routes, and the commands that have `--json`. */
export function waysOf(surface: ReadonlySet<string>): string[] {
  const printsJson = (line: string): boolean => surface.has(`flag ${line.slice('verb '.length)} --json`);
  return [...surface].filter((line) => line.startsWith('route ') || (line.startsWith('verb ') && printsJson(line)));
}
