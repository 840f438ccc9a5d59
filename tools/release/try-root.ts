// Installs the root package like a user without a clone: from the `npm pack` tarball and from a git URL, each into an
// empty folder. Part of try-packed.ts.
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { COMMIT } from '../../server/src/commit.ts';
import { npmInstall } from './npm-install.ts';

/** Longer than other install timeouts, because there are 150 packages and a git URL must be built first. */
const INSTALL_TIMEOUT_MS = 600_000;
const EXCLUDED = ['.git', 'node_modules', 'dist', 'built', 'packed', 'data', '.cache'];
const ROOT = join(import.meta.dirname, '../..');

export interface RootInstall {
  /** Must not exist yet. */
  readonly folder: string;
  readonly env: NodeJS.ProcessEnv;
  /** With `git`, npm first installs this repository's development dependencies, which takes two minutes. */
  readonly from: 'tarball' | 'git';
  /** The Node on the `PATH` of `env` is too old to import the package. */
  readonly isOldNode: boolean;
}

interface Source {
  /** The argument for `npm install`. */
  readonly specifier: string;
  readonly commit: string | undefined;
}

export function tryRootInstall({ folder, env, from, isOldNode }: RootInstall): boolean {
  const began = performance.now();
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), '{ "private": true, "type": "module" }');
  cpSync(join(ROOT, 'test/packed/root'), folder, { recursive: true });
  const description = `npm install of ${from === 'git' ? 'a git URL' : 'the tarball of npm pack'}, then npx robust-server start`;
  try {
    const { specifier, commit = '' } = from === 'git' ? createGitRepository(`${folder}-repository`) : packRoot(folder);
    npmInstall(folder, env, [specifier], INSTALL_TIMEOUT_MS);
    // the Node that was installed with the package
    runProgram(join(folder, 'node_modules/node/bin/node'), 'program.mjs', folder, { ...env, EXPECTED_COMMIT: commit });
    if (isOldNode) runProgram('node', 'old-node.mjs', folder, env);
  } catch (error) {
    console.log(`not ok ${description}\n${error instanceof Error ? error.message : error}`);
    return false;
  }
  console.log(`ok     ${description} (${Math.round((performance.now() - began) / 1000)} s)`);
  return true;
}

function runProgram(node: string, file: string, cwd: string, env: NodeJS.ProcessEnv): void {
  const { status, error, stdout, stderr } = spawnSync(node, [file], { cwd, env, encoding: 'utf8', timeout: 120_000 });
  if (status !== 0) throw new Error(`${file}: ${error?.message ?? status}\n${stdout}${stderr}`);
}

/**
 * Creates a fresh git repository from the working tree, so that the test also works without `.git` or in a checkout
 * owned by another user.
 */
function createGitRepository(folder: string): Source {
  const isLeftOut = (path: string): boolean => EXCLUDED.includes(basename(path));
  cpSync(ROOT, folder, { recursive: true, filter: (path) => path === ROOT || !isLeftOut(path) });
  if (spawnSync('git', ['--version']).status !== 0)
    execFileSync(join(ROOT, 'tools/install/apt-install.sh'), ['an installation from git', 'git'], { stdio: 'inherit' });
  const git = (...args: string[]): unknown => execFileSync('git', args, { cwd: folder, stdio: 'pipe' });
  git('init', '--quiet');
  git('add', '--all');
  git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '--quiet', '--message', 'all');
  return { specifier: `git+file://${folder}`, commit: `${git('rev-parse', 'HEAD')}`.trim() };
}

function packRoot(folder: string): Source {
  const args = ['pack', '--silent', '--pack-destination', folder];
  const file = execFileSync('npm', args, { cwd: ROOT, encoding: 'utf8' }).trim().split('\n').at(-1) ?? '';
  return { specifier: join(folder, file), commit: COMMIT };
}
