import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const TIMEOUT_MS = 300_000;

/**
 * The parts of the compatibility check against release 015ad3f6. Each uses 40 ports starting at `firstPort`, so that
 * all can run at once. `freePort` returns only lower ports.
 */
const PARTS = [
  { part: 'cluster', firstPort: 25_100, promise: 'the data of three nodes opens intact' },
  { part: 'single', firstPort: 25_140, promise: 'the data of a single node opens intact' },
  { part: 'snapshot', firstPort: 25_180, promise: 'a snapshot is restored intact' },
  {
    part: 'surface',
    firstPort: 25_220,
    promise: 'no export, command, flag, setting, route or metric has been removed',
  },
];

test.concurrent.for(PARTS)(
  '015ad3f6 $part: $promise',
  { timeout: TIMEOUT_MS },
  async ({ part, firstPort }, { expect, signal }) => {
    // On a timeout the check gets SIGTERM, and stops its nodes.
    const check = spawn(join(import.meta.dirname, '015ad3f6/check'), [part], {
      cwd: ROOT,
      env: { ...process.env, FIRST_PORT: `${firstPort}` },
      stdio: ['ignore', 'pipe', 'pipe'],
      signal,
    });
    const [stdout, stderr, [code]] = await Promise.all([text(check.stdout), text(check.stderr), once(check, 'close')]);
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toMatch(/^[1-9]\d* passed, 0 failed$/m);
  },
);
