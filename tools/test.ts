/**
 * `npm test` runs the quick tests. `npm test -- NAME [flags]` runs one suite, or the checks for a change to one
 * package. `npm test -- help` lists the names. `npm test -- PATH... [flags]` runs the tests in these files, with
 * vitest's flags.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { install } from './install/install.ts';
import { PACKAGES, type Part, SUITES } from './suites/parts.ts';

const ROOT = join(import.meta.dirname, '..');

const args = process.argv.slice(2);
const [first, ...rest] = (args[0] ?? '-').startsWith('-') ? ['quick', ...args] : args;
if (Object.hasOwn(SUITES, first)) process.exitCode = await run(SUITES[first], rest);
else if (Object.hasOwn(PACKAGES, first) && rest.length === 0) process.exitCode = await run(PACKAGES[first]);
else if (existsSync(join(ROOT, first))) process.exitCode = await run({ run: "vitest run --project '*'" }, args);
else process.exitCode = list(first, rest);

async function run(part: Omit<Part, 'what'>, flags: readonly string[] = []): Promise<number> {
  install(...(part.needs ?? []));
  const env = { ...process.env, PATH: `${join(ROOT, 'node_modules/.bin')}${delimiter}${process.env.PATH}` };
  const child = spawn('sh', ['-c', `${part.run} "$@"`, 'sh', ...flags], { cwd: ROOT, env, stdio: 'inherit' });
  const [code] = await once(child, 'close');
  return code ?? 1;
}

function list(name: string, flags: readonly string[]): number {
  if (Object.hasOwn(PACKAGES, name))
    console.error(`${name} runs several programs, so it does not accept ${flags.join(' ')}\n`);
  else if (name !== 'help') console.error(`There is no suite, package or file "${name}".\n`);
  const rows = (parts: typeof PACKAGES): string =>
    Object.entries(parts)
      .map(([each, { what }]) => `  ${each.padEnd(18)}${what}`)
      .join('\n');
  console.log(`npm test                      the quick tests
npm test -- PATH... [flags]   the tests in these files, with vitest's flags
npm test -- PACKAGE           the checks for a change to one package:
${rows(PACKAGES)}
npm test -- SUITE [flags]     one suite:
${rows(SUITES)}`);
  return name === 'help' ? 0 : 2;
}
