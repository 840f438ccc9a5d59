import { fileURLToPath } from 'node:url';
import { conformance } from '@robustmq/conformance';
import memory from '@robustmq/engine-memory';
import { describe, expect, it } from 'vitest';
import { runNode } from './cli/process.ts';

describe('with vitest', () => {
  conformance({ describe, it, engine: memory, effort: 0.05 });
});

// cli/cli.long.test.ts covers the command line
it('the suite runs under node:test, which reports each check as a separate test', { timeout: 120_000 }, async () => {
  const file = fileURLToPath(new URL('node-test/memory.ts', import.meta.url));
  const { code, stdout } = await runNode(['--test', '--test-reporter=tap', file]);
  expect(code, stdout).toBe(0);
  expect(Number(/^# pass (\d+)$/m.exec(stdout)?.[1])).toBeGreaterThan(90);
  expect(stdout).toMatch(/ok \d+ - SHARD-001 MUST /);
});
