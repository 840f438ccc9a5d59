import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runNode } from '../../../conformance/test/cli/process.ts';
import { ROOT } from '../../support/root.ts';
import { disableReaperIfUnavailable, testImage } from '../../support/servers/docker-images.ts';

test.each([
  ['postgres', 'POSTGRES_IMAGE', 'postgres:15'],
  ['valkey', 'VALKEY_IMAGE', 'valkey/valkey:9'],
])('the %s example conforms on a container', { timeout: 25 * 60_000 }, async (name, variable, published) => {
  await disableReaperIfUnavailable();
  const { code, stdout } = await runNode(['--test', '--test-reporter=tap'], {
    cwd: join(ROOT, `examples/robust-engine-${name}`),
    env: { [variable]: await testImage(name, process.env[variable] ?? published) },
  });
  expect(code, stdout).toBe(0);
  expect(stdout).toMatch(/^# fail 0$/m);
  expect(stdout).toMatch(/^ +ok \d+ - SHARD-303/m);
});
