import { spawnSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { KINDS } from '../../../create-robust-engine/src/kinds.ts';
import { writeEngine } from '../../../create-robust-engine/src/write-engine.ts';
import { condaProgram } from '../../../tools/install/install.ts';

const folder = mkdtempSync(join(tmpdir(), 'robust-workflows-'));
afterAll(() => rmSync(folder, { recursive: true }));

function lint(cwd: string, pattern = '.github/workflows/*') {
  const files = globSync(pattern, { cwd });
  expect(files).not.toEqual([]);
  const flags = ['-shellcheck', condaProgram('actionlint', 'shellcheck')];
  const { status, stdout, stderr } = spawnSync(condaProgram('actionlint'), [...flags, ...files], { cwd });
  return { status, output: `${stdout}${stderr}` };
}

test("actionlint accepts this repository's workflows", () => {
  expect(lint('.')).toEqual({ status: 0, output: '' });
});

test.each(KINDS)('actionlint accepts the workflow of a generated $name engine', (kind) => {
  writeEngine('example', kind, join(folder, kind.name), undefined);
  expect(lint(join(folder, kind.name))).toEqual({ status: 0, output: '' });
});

// actionlint silently skips scripts if it cannot find ShellCheck
test('an unquoted variable in a script is reported', () => {
  const text = readFileSync('.github/workflows/release.yml', 'utf8');
  writeFileSync(join(folder, 'broken.yml'), text.replace('publish "$file"', 'publish $file'));
  expect(lint(folder, 'broken.yml')).toEqual({ status: 1, output: expect.stringContaining('SC2086') });
});

test('every action is pinned to a commit', () => {
  const files = globSync(['.', 'create-robust-engine/template', 'examples/*'].map((at) => `${at}/.github/workflows/*`));
  const uses = files.flatMap((file) => readFileSync(file, 'utf8').match(/uses: .*/g));
  expect(uses.filter((line) => !/@[0-9a-f]{40} # v[\d.]+$/.test(line))).toEqual([]);
});

test('the release needs no stored secret, and only a job without a checkout can publish to npm', () => {
  const text = readFileSync('.github/workflows/release.yml', 'utf8');
  const { jobs } = parse(text);
  expect(Object.keys(jobs).filter((name) => jobs[name].permissions?.['id-token'] === 'write')).toEqual(['npm']);
  expect(JSON.stringify(jobs.npm)).not.toContain('checkout');
  expect(text).not.toContain('secrets.');
});
