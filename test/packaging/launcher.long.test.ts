import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../tools/docs/docs.ts';

/** Creates a clone or an installed package whose server is this program. */
function stage(root: string, kind: 'clone' | 'package', program = 'console.log("runs");'): void {
  const [server, cli] = kind === 'clone' ? ['server', 'src/cli.ts'] : ['built/server', 'dist/cli.js'];
  cpSync(join(ROOT, 'bin'), join(root, 'bin'), { recursive: true });
  cpSync(join(ROOT, 'server/bin'), join(root, server, 'bin'), { recursive: true });
  const manifest = join(root, server, 'package.json');
  if (kind === 'clone') cpSync(join(ROOT, 'server/package.json'), manifest);
  else writeFileSync(manifest, '{ "type": "module", "exports": { ".": "./dist/index.js" } }');
  write(join(root, server, cli), program);
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o755 });
}

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'robust launcher '));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

function outputIn(cwd: string, NODE_OPTIONS = ''): string {
  const env = { PATH: `${dirname(process.execPath)}:${process.env.PATH}`, NODE_OPTIONS };
  const { stdout, stderr } = spawnSync('bin/robust-server', { cwd, env, encoding: 'utf8' });
  return stdout + stderr;
}

test.each([
  ['24.20.0', 'clone', /Node 26 or newer/],
  ['25.9.0', 'package', /Node 26 or newer/],
  ['26.0.0', 'package', /^runs/],
] as const)("with the machine's Node %s, the launcher of a %s says %s", (version, kind, expectedOutput) => {
  const root = temporaryFolder();
  stage(root, kind);
  write(join(root, 'version.cjs'), `Object.defineProperty(process.versions, 'node', { value: '${version}' });`);
  expect(outputIn(root, '--require ./version.cjs')).toMatch(expectedOutput);
});

test.each([
  ['prefers the Node from npm', 'node_modules/node/bin/node', '#!/bin/sh\necho from npm', 'from npm\n'],
  ['ignores a Node that cannot run here', 'node_modules/node/bin/node', '#!/missing/loader.so', 'runs\n'],
  ["ignores a clone's old build", 'server/dist/cli.js', 'console.log("old");', 'runs\n'],
])('the launcher %s', (_, path, text, expectedOutput) => {
  const root = temporaryFolder();
  stage(root, 'clone');
  write(join(root, path), text);
  expect(outputIn(root)).toBe(expectedOutput);
});

test('the launcher finds its files through a chain of symbolic links, without readlink -f', () => {
  const home = temporaryFolder();
  const at = (path: string): string => {
    mkdirSync(dirname(join(home, path)), { recursive: true });
    return join(home, path);
  };
  stage(at('lib/robustmq'), 'clone');
  symlinkSync('../robustmq/bin/robust-server', at('lib/.bin/robust-server'));
  symlinkSync(at('lib/.bin'), at('linked/folder'));
  symlinkSync(at('linked/folder/robust-server'), at('command'));
  const readlink = `#!/bin/sh\n[ "$1" != -f ] || exit 1\nPATH='${process.env.PATH}' exec readlink "$@"\n`;
  writeFileSync(at('stubs/readlink'), readlink, { mode: 0o755 });
  const env = { PATH: `${at('stubs')}:${dirname(process.execPath)}:${process.env.PATH}` };
  const { stdout, stderr } = spawnSync(at('command'), { env, encoding: 'utf8' });
  expect(stdout + stderr).toBe('runs\n');
});

describe("the npm package's command, which the image also runs", () => {
  const PACKAGED = 'server/bin/robust-server.js';
  const REPORT = `
    const { pid, execArgv: flags, argv, env } = process;
    const tuning = Object.fromEntries(Object.entries(env).filter(([name]) => /^(MALLOC|GLIBC|UV)_/.test(name)));
    const source = argv[3] === '-c' ? argv[4] : env.INHERITED && Number(env.INHERITED);
    const file = source && process.getBuiltinModule('fs').readFileSync(source, 'utf8');
    console.log(JSON.stringify({ pid, flags, tuning, args: argv.slice(2), file, hasChannel: 'send' in process }));`;

  /** Runs a shell command in a clone whose server only reports how it was started. */
  function launch(command: string, { env, stdio }: SpawnSyncOptions = {}) {
    const cwd = temporaryFolder();
    stage(cwd, 'clone', REPORT);
    const PATH = `${dirname(process.execPath)}:${process.env.PATH}`;
    const child = spawnSync('bash', ['--norc', '-c', `exec ${command}`], { cwd, env: { PATH, ...env }, stdio });
    expect(`${child.stderr}`).toBe('');
    const { pid, ...report } = JSON.parse(`${child.stdout}`);
    expect(pid, 'signals must reach the server').toBe(child.pid);
    return report;
  }

  test.each([{}, { MALLOC_ARENA_MAX: '7', UV_THREADPOOL_SIZE: '3' }])('is tuned like a clone, given %j', (env) => {
    const packaged = launch(`node ${PACKAGED} start 'a b'`, { env });
    expect(packaged).toEqual(launch("bin/robust-server start 'a b'", { env }));
    expect(packaged.flags).toContain('--max-semi-space-size=16');
    expect(packaged.tuning).toMatchObject({ MALLOC_ARENA_MAX: '2', ...env });
  });

  test("does not override the user's own flags", () => {
    const env = { NODE_OPTIONS: '--max_semi_space_size=64' };
    const { flags } = launch(`node --heap-growing-percent=10 ${PACKAGED} start`, { env });
    expect(flags.filter((flag) => /semi|growing/.test(flag))).toEqual(['--heap-growing-percent=10']);
  });

  test('keeps an inherited file open', () => {
    expect(launch(`node ${PACKAGED} start -c /dev/fd/3 3<<<text`).file).toBe('text\n');
  });

  test.each([
    ['file', 9, '<server/package.json'],
    ['pipe', 3, '< <(cat server/package.json)'],
  ])('keeps an inherited %s open that no argument names', (_, fd, redirection) => {
    expect(launch(`env INHERITED=${fd} node ${PACKAGED} start ${fd}${redirection}`).file).toContain('@robustmq/server');
  });

  test("keeps a process manager's channel open", () => {
    const options: SpawnSyncOptions = { env: { NODE_CHANNEL_FD: '3' }, stdio: ['pipe', 'pipe', 'pipe', 'pipe'] };
    expect(launch(`node ${PACKAGED} start`, options).hasChannel).toBe(true);
  });

  test.each([
    ['', 'start -c /dev/fd/3 3<<<text', { file: 'text\n' }],
    ['ROBUST_CONFIG=/dev/fd/3', 'start', {}],
    ['INHERITED=9', 'cluster join 9<<<text', { file: 'text\n' }],
    ['NODE_CHANNEL_FD=3', 'start', { hasChannel: true }],
  ])('is still tuned through the shell script: %s %s', (variable, args, inherited) => {
    const env = { NODE_OPTIONS: '--max-semi-space-size=64' };
    const { flags, tuning } = launch('bin/robust-server start', { env });
    const report = launch(`env ${variable} bin/robust-server ${args}`, { env, stdio: Array(4).fill('pipe') });
    expect(report).toMatchObject({ flags, tuning, ...inherited });
  });
});
