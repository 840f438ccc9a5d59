import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { commitOf } from '../../src/commit.ts';

const PACKED = '0123456789abcdef0123456789abcdef01234567';

let work: string;

beforeEach(() => {
  work = mkdtempSync(join(tmpdir(), 'robust-commit-'));
});

afterEach(() => rmSync(work, { recursive: true }));

/** Ignores the caller's environment, which names another repository while a git hook runs. */
function git(...words: string[]): string {
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  const env = { PATH: process.env.PATH };
  return execFileSync('git', [...author, ...words], { cwd: work, env, encoding: 'utf8', stdio: 'pipe' }).trim();
}

function writeManifest(folder: string, manifest: object): string {
  mkdirSync(join(work, folder), { recursive: true });
  writeFileSync(join(work, folder, 'package.json'), JSON.stringify(manifest));
  return join(work, folder);
}

/** @returns the server's folder */
function writeSources(root: string, name = 'robustmq'): string {
  writeManifest(root, { name });
  return writeManifest(join(root, 'server'), {});
}

function commitAll(): string {
  git('init');
  git('add', '--all');
  git('commit', '--allow-empty', '--message', 'all');
  return git('rev-parse', 'HEAD');
}

test('a clone reports its commit on a branch, with packed refs, and when detached', () => {
  const server = writeSources('.');
  const first = commitAll();
  expect(commitOf(server)).toBe(first);
  git('pack-refs', '--all');
  expect(commitOf(server)).toBe(first);
  const second = commitAll();
  expect(commitOf(server)).toBe(second);
  git('checkout', '--detach', first);
  expect(commitOf(server)).toBe(first);
});

test('a linked worktree reports its own commit', () => {
  writeSources('.');
  const first = commitAll();
  git('worktree', 'add', 'linked');
  git('commit', '--allow-empty', '--message', 'later');
  expect(commitOf(join(work, 'linked/server'))).toBe(first);
});

test("a copy inside a user's repository never reports that repository's commit", () => {
  const copies = [
    writeSources('.', 'shop'),
    writeSources('vendor/robustmq'),
    writeManifest('node_modules/@robustmq/server', {}),
  ];
  const packed = writeManifest('package', { gitHead: PACKED });
  commitAll();
  expect(copies.map(commitOf)).toEqual([undefined, undefined, undefined]);
  expect(commitOf(packed)).toBe(PACKED);
});

test('a repository without commits, or with a damaged HEAD, has no commit', () => {
  const server = writeSources('.');
  git('init');
  expect(commitOf(server)).toBeUndefined();
  writeFileSync(join(work, '.git/HEAD'), 'damaged');
  expect(commitOf(server)).toBeUndefined();
});
