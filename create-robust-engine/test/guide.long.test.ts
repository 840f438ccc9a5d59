import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ROOT } from '../../test/support/root.ts';

/**
 * Tests docs/reference/plug-ins/writing-an-engine.md: its code files must type-check and run, and each of its commands
 * is either run here or listed in `COMMANDS_RUN_ELSEWHERE`.
 */
const GUIDE = readFileSync(join(ROOT, 'docs/reference/plug-ins/writing-an-engine.md'), 'utf8');

interface Block {
  readonly language: string;
  readonly name: string;
  readonly text: string;
}

const blocks: Block[] = [...GUIDE.matchAll(/^```(\w+)(?: (\S+))?\n([\s\S]*?)^```$/gm)].map(
  ([, language = '', name = '', text = '']) => ({ language, name, text }),
);

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'robust-guide-'));
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const options = JSON.parse(readFileSync(join(ROOT, 'create-robust-engine/template/tsconfig.json'), 'utf8'));
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ ...options, include: ['*.ts', 'src', 'test'] }));
  copyFileSync(join(ROOT, 'conformance/examples/tiny.ts'), join(folder, 'tiny.ts'));
  for (const name of ['src', 'test']) mkdirSync(join(folder, name));
  for (const { name, text } of blocks) if (name !== '') writeFileSync(join(folder, name), text);
});
afterAll(() => rmSync(folder, { recursive: true }));

/**
 * Commands that are run by the suites `packed` and `installs` or bench/storage/engine.long.test.ts, or only when
 * a package is published.
 */
const COMMANDS_RUN_ELSEWHERE = [
  /^cd robust-engine-my-engine$/,
  /^npm install$/,
  /^npm run conformance$/,
  /^npx create-robust-engine my-engine --kind key-value$/,
  /^npm pack --dry-run$/,
  /^npm publish$/,
  /^npm run bench -- engine /,
];

const commands = blocks.filter(({ language }) => language === 'sh').flatMap(({ text }) => text.trim().split('\n'));

const FULL_SUITE_COMMAND = 'npx --no-install robust-conformance ./tiny.ts';

function reportInGuide(): string {
  return blocks.find(({ text }) => text.startsWith('tiny 0.1.0'))?.text ?? '';
}

/** Returns the report's rows of passed, failed and unclaimed counts, without the check ids. */
function countsOf(report: string): string[] {
  return report.match(/(?<=^ {2})(passed|failed|not claimed) .*?(?=( \(SHARD-.*)?$)/gm) ?? [];
}

describe('docs/reference/plug-ins/writing-an-engine.md', { timeout: 180_000 }, () => {
  it('gives every code block a file name, so that it can be checked', () => {
    expect(blocks.filter(({ language, name }) => /^(ts|yaml)$/.test(language) && name === '')).toEqual([]);
    expect(blocks.filter(({ language }) => !/^(ts|yaml|sh|text)$/.test(language))).toEqual([]);
  });

  it('opens with the engine that its quick start generates', () => {
    expect(blocks[0]?.text).toBe(
      readFileSync(join(ROOT, 'create-robust-engine/template-key-value/src/index.ts'), 'utf8'),
    );
  });

  it("type-checks with the template's settings", () => {
    execFileSync(process.execPath, [join(ROOT, 'node_modules/.bin/tsc'), '-p', folder], { stdio: 'inherit' });
  });

  it.each(commands.filter((command) => !COMMANDS_RUN_ELSEWHERE.some((known) => known.test(command))))(
    '%s',
    (command) => {
      const { NODE_TEST_CONTEXT: _, VITEST: __, ...env } = process.env;
      const [program, ...commandArgs] = command.replace(' \\\n', '').replace(' --no-install', '').split(' ');
      const bin = join(ROOT, 'conformance/bin/robust-conformance.js');
      const start = { npx: commandArgs.shift() === 'robust-conformance' ? [bin] : undefined, node: ['--test'] }[
        program ?? ''
      ];
      expect(start, `no test runs the command: ${command}`).toBeDefined();
      // the first command already runs the whole suite; the --markdown command only needs to exercise the output format
      const filterArgs = commandArgs.includes('--markdown') ? ['--only', 'SHARD-001'] : [];
      const args = ['--disable-warning=ExperimentalWarning', ...(start ?? []), ...commandArgs, ...filterArgs];
      const out = execFileSync(process.execPath, args, {
        cwd: folder,
        encoding: 'utf8',
        env: { ...env, ROBUST_CONFORMANCE_EFFORT: '0.05' },
        stdio: ['ignore', 'pipe', 'ignore'],
      });
      // the counts must match the report shown in the guide
      if (command === FULL_SUITE_COMMAND) for (const row of countsOf(reportInGuide())) expect(out).toContain(row);
      expect(out).toMatch(/All MUST (of this run )?passed|No MUST failed|fail 0|conformance 0\.1: partial, 1 passed/);
    },
  );

  it('shows the conformance report of its smallest engine', () => {
    expect(commands).toContain(FULL_SUITE_COMMAND);
    const report = reportInGuide();
    expect(countsOf(report)).toHaveLength(3);
    expect(report).toContain('durability            none claimed; shown: n/a: it promises no durability');
  });
});
