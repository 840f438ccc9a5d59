import { openWorld } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import localFile from '@robustmq/engine-local-file';
import { expect, test } from 'vitest';
import { checks } from '../../src/promises.ts';
import { runCheck } from '../../src/run-check.ts';
import hasty from './hasty-engine.ts';

const check = checks.find(({ id }) => id === 'SHARD-240');
if (check === undefined) throw new Error('the check SHARD-240 does not exist');
const correctEngine = localFile as unknown as EngineDefinition; // opened with a config that matches its schema
const module = import.meta.resolve('./hasty-engine.ts');

test('an engine that acknowledges before writing is caught losing data on a kill', async () => {
  const stage = { kind: 'engine', open: () => openWorld(hasty, { config: {}, module }) } as const;
  await expect(runCheck(check, hasty, stage, { effort: 0.25 })).rejects.toThrow(/SHARD-240 MUST .*lost/s);
}, 60_000);

test('without a module to import, the check is reported as not run instead of passing', async () => {
  const facts: unknown[] = [];
  const stage = { kind: 'engine', open: () => openWorld(correctEngine, { config: {} }) } as const;
  expect(await runCheck(check, correctEngine, stage, { onFacts: (fact) => facts.push(fact) })).toBe(false);
  expect(facts).toEqual([{ kills: 'n/a' }]);
}, 60_000);

test('a process that exits by itself is a failure, reported with its last output', async () => {
  const missingModule = new URL('./no-such-engine.ts', import.meta.url).href;
  const stage = {
    kind: 'engine',
    open: () => openWorld(correctEngine, { config: {}, module: missingModule }),
  } as const;
  await expect(runCheck(check, correctEngine, stage)).rejects.toThrow(/ended by itself.*no-such-engine/s);
}, 60_000);
