import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { BUILD_DIR } from './program.ts';

const run = promisify(execFile);

// The Java programs need no such test: javac checks them with -Xlint and -Werror.
test('the Go programs are formatted and vetted', async () => {
  const cwd = join(import.meta.dirname, 'go');
  expect((await run('gofmt', ['-l', '.'], { cwd })).stdout).toBe('');
  await run('go', ['vet', '.'], { cwd });
});

test('the Python programs are formatted and linted', async () => {
  const cwd = join(import.meta.dirname, 'python');
  const ruff = join(BUILD_DIR, 'python/bin/ruff');
  await run(ruff, ['format', '--no-cache', '--check'], { cwd });
  await run(ruff, ['check', '--no-cache'], { cwd });
});
