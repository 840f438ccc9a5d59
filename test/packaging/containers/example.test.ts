import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runNode } from '../../../conformance/test/cli/process.ts';
import { disableReaperIfUnavailable, PUBLISHED_MINIO, testImage } from '../../support/servers/docker-images.ts';

const MINIO_IMAGE = await testImage('minio', PUBLISHED_MINIO);
const EXAMPLE = join(import.meta.dirname, '../../../examples/conformance-in-a-container');
/**
 * A sample of each kind of check: engine and shard, with restarts, failing steps and kill -9. The full set runs against
 * a container elsewhere.
 */
const SAMPLE_CHECKS = ['001', '012', '040', '100', '152', '210', '240'];

test('examples/conformance-in-a-container tests an engine against a server in a container', async () => {
  await disableReaperIfUnavailable();
  const words = ['--test', '--test-reporter=tap', `--test-name-pattern=SHARD-(${SAMPLE_CHECKS.join('|')}) `];
  const { code, stdout } = await runNode(words, { cwd: EXAMPLE, env: { MINIO_IMAGE } });
  expect(code, stdout).toBe(0);
  expect(stdout).toMatch(/^# fail 0$/m);
  const passed = new Set(stdout.match(/(?<=^ +ok \d+ - SHARD-)\d+/gm));
  expect([...passed].sort()).toEqual(SAMPLE_CHECKS);
});
