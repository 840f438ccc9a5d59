import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../tools/docs/docs.ts';

test.each([
  ['22.18.0', 'server/src/cli.ts', /Node 24.0 or newer/],
  ['22.9.0', 'built/server/dist/cli.js', /Node 22.18 or newer/],
  ['22.18.0', 'built/server/dist/cli.js', /^runs/],
])("with the machine's Node %s and %s the launcher says %s", (version, cli, expectedOutput) => {
  const root = mkdtempSync(join(tmpdir(), 'robust-launcher-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  cpSync(join(ROOT, 'bin'), join(root, 'bin'), { recursive: true });
  mkdirSync(dirname(join(root, cli)), { recursive: true });
  writeFileSync(join(root, cli), 'console.log("runs");');
  const versionStub = join(root, 'version.cjs');
  writeFileSync(versionStub, `Object.defineProperty(process.versions, 'node', { value: '${version}' });`);
  const env = { PATH: `${dirname(process.execPath)}:${process.env.PATH}`, NODE_OPTIONS: `--require ${versionStub}` };
  const { stdout, stderr } = spawnSync(join(root, 'bin/robust-server'), { env, encoding: 'utf8' });
  expect(stdout + stderr).toMatch(expectedOutput);
});

test('the launcher finds its files through a chain of symbolic links, without readlink -f', () => {
  const home = mkdtempSync(join(tmpdir(), 'robust launcher '));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const at = (path: string): string => {
    mkdirSync(dirname(join(home, path)), { recursive: true });
    return join(home, path);
  };
  cpSync(join(ROOT, 'bin'), at('lib/robustmq/bin'), { recursive: true });
  writeFileSync(at('lib/robustmq/server/src/cli.ts'), 'console.log("runs");');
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
    const file = argv[3] === '-c' ? process.getBuiltinModule('fs').readFileSync(argv[4], 'utf8') : undefined;
    console.log(JSON.stringify({ pid, flags, tuning, args: argv.slice(2), file, hasChannel: 'send' in process }));`;

  /** Runs a shell command in a folder with both launchers, where the server only reports how it was started. */
  function launch(command: string, { env, stdio }: SpawnSyncOptions = {}) {
    const cwd = mkdtempSync(join(tmpdir(), 'robust launcher '));
    onTestFinished(() => rmSync(cwd, { recursive: true }));
    for (const path of ['bin', 'server/bin', 'server/package.json'])
      cpSync(join(ROOT, path), join(cwd, path), { recursive: true });
    mkdirSync(join(cwd, 'server/src'));
    writeFileSync(join(cwd, 'server/src/cli.ts'), REPORT);
    const PATH = `${dirname(process.execPath)}:${process.env.PATH}`;
    const child = spawnSync('bash', ['--norc', '-c', `exec ${command}`], { cwd, env: { PATH, ...env }, stdio });
    expect(`${child.stderr}`).toBe('');
    const { pid, ...report } = JSON.parse(`${child.stdout}`);
    expect(pid, 'signals must reach the server').toBe(child.pid);
    return report;
  }

  test.each([{}, { MALLOC_ARENA_MAX: '7', UV_THREADPOOL_SIZE: '3' }])('is tuned like the launcher, given %j', (env) => {
    const packaged = launch(`node ${PACKAGED} start 'a b'`, { env });
    expect(packaged).toEqual(launch("bin/robust-server start 'a b'", { env }));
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

  test("keeps a process manager's channel open", () => {
    const options: SpawnSyncOptions = { env: { NODE_CHANNEL_FD: '3' }, stdio: ['pipe', 'pipe', 'pipe', 'pipe'] };
    expect(launch(`node ${PACKAGED} start`, options).hasChannel).toBe(true);
  });
});
