import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { disableReaperIfUnavailable, testImage } from '../support/servers/docker-images.ts';
import { POSTGRES_ENGINE } from '../support/servers/postgres.ts';

const POSTGRES_IMAGE = await testImage('postgres', process.env.POSTGRES_IMAGE ?? 'postgres:15');

test('the PostgreSQL example conforms on a container', { timeout: 15 * 60_000 }, async () => {
  await disableReaperIfUnavailable();
  const { NODE_TEST_CONTEXT: _, VITEST: __, ...env } = process.env;
  const { stdout } = await promisify(execFile)(process.execPath, ['--test', '--test-reporter=tap'], {
    cwd: POSTGRES_ENGINE,
    env: { ...env, POSTGRES_IMAGE, ROBUST_CONFORMANCE_EFFORT: '0.05' },
    maxBuffer: 16 * 1024 * 1024,
  });
  expect(stdout).toMatch(/^# fail 0$/m);
  expect(stdout).toMatch(/^ +ok \d+ - SHARD-303/m);
});
