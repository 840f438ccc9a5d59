import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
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
