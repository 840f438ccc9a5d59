/** Releases up to 0.1.3 resolved most relative paths against the working directory, so a node's data may be there. */
import { existsSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Draft, dotted, type Path, valueIssue } from '../draft.ts';
import type { ConfigIssue } from '../issue.ts';

/** These were never relative to the working directory. */
const ALWAYS_IN_FILE: readonly string[] = ['data', 'snapshots.dir', 'tables.dir'];

/** @returns an issue if the setting's data is in the working directory, and not next to the configuration file */
export function leftBehind(
  draft: Draft,
  path: Path,
  written: string,
  { from, cwd }: Readonly<Record<'from' | 'cwd', string>>,
): ConfigIssue[] {
  if (ALWAYS_IN_FILE.includes(dotted(path))) return [];
  const [now, before] = [resolve(from, written), resolve(cwd, written)];
  const found = existsSync(before) ? contentOf(before) : 'nothing';
  if (found === 'nothing' || contentOf(now) !== 'nothing') return [];
  // a node that has never run has no data in any folder
  if (found === 'entries' && contentOf(resolve(cwd, String(draft.get(['data']) ?? '.'))) === 'nothing') return [];
  const message = `a relative path is relative to this file, and ${now} is missing or empty, but the working directory has ${before}`;
  const hint = `Earlier releases used that one: write its whole path, or move it. If it is not this node's, write ${now}`;
  return [valueIssue(draft, path, message, hint)];
}

/** What cannot be listed counts as a file, so that a user without access is not told that it is missing. */
function contentOf(path: string): 'nothing' | 'entries' | 'file' {
  try {
    return readdirSync(path).some((name) => name !== 'lost+found') ? 'entries' : 'nothing';
  } catch (error) {
    // the error type of node:fs
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'nothing' : 'file';
  }
}
