/**
 * `npm test` runs the quick tests. `npm test -- NAME [flags]` runs one suite, or the steps of `test:all` that depend
 * on a package. `npm test -- help` lists the names. `npm test -- PATH... [flags]` runs the tests in these files,
 * with vitest's flags.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { missingReferences } from '../test/support/reference-files.ts';
import { install } from './install/install.ts';
import { PACKAGES, type Part, SUITES } from './suites/parts.ts';

const ROOT = join(import.meta.dirname, '..');

const args = process.argv.slice(2);
const [first, ...rest] = (args[0] ?? '-').startsWith('-') ? ['quick', ...args] : args;
if (first === 'quick') for (const line of missingReferences()) console.log(line);
if (Object.hasOwn(SUITES, first)) process.exitCode = await run(SUITES[first], rest);
else if (Object.hasOwn(PACKAGES, first)) process.exitCode = await run({ run: 'node tools/ci.ts' }, args);
else if (existsSync(join(ROOT, first))) process.exitCode = await run({ run: "vitest run --project '*'" }, args);
else process.exitCode = list(first);

async function run(part: Omit<Part, 'what'>, flags: readonly string[]): Promise<number> {
  // A step of tools/ci.ts has installed what it needs, which may be less than the whole suite does.
  if (process.env.ROBUST_TEST_INSTALLED !== first) install(...(part.needs ?? []));
  const env = { ...process.env, PATH: `${join(ROOT, 'node_modules/.bin')}${delimiter}${process.env.PATH}` };
  const child = spawn('sh', ['-c', `${part.run} "$@"`, 'sh', ...flags], { cwd: ROOT, env, stdio: 'inherit' });
  const [code] = await once(child, 'close');
  return code ?? 1;
}

function list(name: string): number {
  if (name !== 'help') console.error(`There is no suite, package or file "${name}".\n`);
  const rows = Object.entries(SUITES).map(([each, { what }]) => `  ${each.padEnd(18)}${what}`);
  console.log(`npm test                      the quick tests
npm test -- PATH... [flags]   the tests in these files, with vitest's flags
npm test -- PACKAGE [flags]   the steps of test:all that depend on a package, with its flags, such as --minutes 10:
  ${Object.keys(PACKAGES).join(' ')}
npm test -- SUITE [flags]     one suite:
${rows.join('\n')}`);
  return name === 'help' ? 0 : 2;
}
