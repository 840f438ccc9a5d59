import { expect, test } from 'vitest';
import { runNode } from '../../../conformance/test/cli/process.ts';
import { disableReaperIfUnavailable, testImage } from '../../support/servers/docker-images.ts';
import { POSTGRES_ENGINE } from '../../support/servers/postgres.ts';

const POSTGRES_IMAGE = await testImage('postgres', process.env.POSTGRES_IMAGE ?? 'postgres:15');

test('the PostgreSQL example conforms on a container', { timeout: 15 * 60_000 }, async () => {
  await disableReaperIfUnavailable();
  const { code, stdout } = await runNode(['--test', '--test-reporter=tap'], {
    cwd: POSTGRES_ENGINE,
    env: { POSTGRES_IMAGE },
  });
  expect(code, stdout).toBe(0);
  expect(stdout).toMatch(/^# fail 0$/m);
  expect(stdout).toMatch(/^ +ok \d+ - SHARD-303/m);
});
