import { readFileSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

/** SHA-1 or SHA-256. */
const HASH = /^([0-9a-f]{40}|[0-9a-f]{64})$/;

/** The commit that this server was packed from, or that its clone had checked out at startup. */
export const COMMIT: string | undefined = commitOf(dirname(import.meta.dirname));

/**
 * Reads a few small files instead of running git, which may be missing and would slow the start.
 * @param packageFolder the folder of `@robustmq/server`
 * @returns undefined if the commit is unknown, as in a source archive
 */
export function commitOf(packageFolder: string): string | undefined {
  try {
    const found = manifestIn(packageFolder).gitHead ?? headOfClone(dirname(packageFolder));
    return typeof found === 'string' && HASH.test(found) ? found : undefined;
  } catch {
    // a node must start even if these files are missing, unreadable or damaged
    return undefined;
  }
}

function manifestIn(folder: string): Readonly<Record<string, unknown>> {
  return JSON.parse(textOf(folder, 'package.json'));
}

/** Never searches above `root`, because a repository there belongs to the user's own project. */
function headOfClone(root: string): string | undefined {
  if (manifestIn(root).name !== 'robustmq') return undefined;
  // in a linked worktree or a submodule, `.git` is a file that names the real directory
  const isLinked = statSync(join(root, '.git')).isFile();
  const own = resolve(root, isLinked ? textOf(root, '.git').replace(/^gitdir: /, '') : '.git');
  const head = textOf(own, 'HEAD');
  if (!head.startsWith('ref: ')) return head;
  const ref = head.slice('ref: '.length);
  const common = resolve(own, optionalTextOf(own, 'commondir') ?? '.');
  return optionalTextOf(common, ref) ?? packedRef(common, ref);
}

function packedRef(gitDirectory: string, ref: string): string | undefined {
  const lines = textOf(gitDirectory, 'packed-refs').split('\n');
  return lines.find((line) => line.endsWith(` ${ref}`))?.split(' ')[0];
}

/** Only a missing file counts as absent. An unreadable ref must not fall back to its older, packed value. */
function optionalTextOf(folder: string, name: string): string | undefined {
  return statSync(join(folder, name), { throwIfNoEntry: false }) && textOf(folder, name);
}

function textOf(folder: string, name: string): string {
  return readFileSync(join(folder, name), 'utf8').trim();
}
