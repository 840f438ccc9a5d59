import type { EngineDefinition } from '@robustmq/core';
import engine from '@robustmq/engine-memory';
import { expect, test } from 'vitest';
import { checks } from '../src/promises.ts';
import { runCheck, timeoutOf } from '../src/run-check.ts';

test('a check whose engine never opens fails instead of waiting for ever', async () => {
  const check = checks.find(({ id, subject }) => id === 'SHARD-001' && subject === 'log');
  if (check === undefined) throw new Error('the log check SHARD-001 does not exist');
  const stage = { kind: 'engine', open: () => new Promise<never>(() => {}) } as const;
  // the suite ignores the config type
  const ran = runCheck({ ...check, timeoutMs: 10 }, engine as EngineDefinition, stage);
  await expect(ran).rejects.toThrow(/SHARD-001 MUST .*open did not end within 10 ms/);
});

test.each(['SHARD-077', 'SHARD-082'])('%s has time for a slow store, and an option can only extend it', (id) => {
  const check = checks.find((one) => one.id === id);
  const limits = [undefined, 1000, 300_000].map((timeoutMs) => timeoutOf(check, { timeoutMs, effort: 1 }));
  expect(limits).toEqual([120_000, 120_000, 300_000]);
});
